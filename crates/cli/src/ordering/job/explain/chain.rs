//! Explains what a job waits for at the ledger, and whether the ledger makes blocks.

use super::{Explanation, JobFacts, capitalized};
use api::{DisputeState, JobError, NodeInfo, Step, TaskDetail};
use client::text;
use protocol::Certificate;

impl JobFacts<'_> {
    /// A sealed order, or one that was held, waits for the beacon that draws its nodes.
    pub(super) fn waiting_for_draw(&self) -> Explanation {
        if self.detail.order.payload.placement == protocol::Placement::Fast {
            return Explanation::new(
                "It no longer waits for other jobs; its nodes are being drawn at random.",
            );
        }
        let text = match self.detail.ordered {
            None => {
                "Its placement is sealed: once the ledger has the job, nodes are drawn at random."
                    .to_string()
            }
            Some(height) => format!(
                "Its placement is sealed: the ledger recorded the job in block {height}, and block \
                 {} will draw the nodes at random.",
                height.next(),
            ),
        };
        Explanation::new(text).and(Some(self.ledger(Step::Order)))
    }

    /// Enough replicas agree, and the ledger has not accepted the result yet. `how` says how the
    /// program ended.
    pub(super) fn waiting_for_ledger(&self, how: &str) -> Explanation {
        let expires = self.detail.order.payload.expires;
        if self.now() >= expires {
            let expired = text::format_time(expires);
            return Explanation::new(format!(
                "Enough nodes agree ({how}), but the job expired at {expired}, before the ledger \
                 recorded the result."
            ))
            .next("repeat your command with a longer --timeout");
        }
        let offered = self.detail.offered.map(|at| self.ago(at));
        let offered = match offered {
            Some(ago) => format!("it was sent to the validators {ago} ago"),
            None => "it will be sent to the validators with the next results".into(),
        };
        Explanation::new(format!(
            "Enough nodes agree ({how}), but the ledger has not recorded the result yet: \
             {offered}."
        ))
        .and(Some(self.ledger(Step::Publish)))
        .and(self.without_ledger())
    }

    /// How to get the results while validators are missing, if all tasks have ended.
    fn without_ledger(&self) -> Option<Explanation> {
        let has_ended = self.detail.summary.have_all_tasks_ended();
        let is_stalled =
            self.validators(true).count() < Certificate::quorum(self.status.validators as usize);
        (is_stalled && has_ended && !self.detail.order.payload.has_checkpoints()).then(|| {
            Explanation::new(
                "With --wait agreed, 'polity job get' fetches the results now, without a receipt.",
            )
        })
    }

    /// The state of the ledger, for a step that waits for it.
    pub(super) fn ledger(&self, step: Step) -> Explanation {
        let height = self.status.height;
        let age = self.ago(self.status.head_time);
        let seen = self.validators(true).count();
        let all = self.status.validators as usize;
        let quorum = Certificate::quorum(all);
        let last = format!("the last block on this node, {height}, is {age} old");
        if seen < quorum {
            let mut disconnected: Vec<_> = self.validators(false).collect();
            disconnected.sort_by_key(|info| &info.owner_name);
            let disconnected: Vec<_> = disconnected.iter().map(|info| info.node).collect();
            let disconnected = self.list(&disconnected);
            let itself = if self.status.validator { " (itself included)" } else { "" };
            return Explanation::new(format!(
                "The ledger has stalled: a new block needs {quorum} of the {all} validators, and \
                 this node reaches only {seen}{itself}; {last}. Not connected: {disconnected}."
            ))
            .next("start them with 'polity up' on their machines; check them with: polity doctor");
        }
        Explanation::new(format!("{}.", capitalized(&last))).and(self.last_failure(step))
    }

    /// The validators that are connected, or those that are not.
    fn validators(&self, connected: bool) -> impl Iterator<Item = &NodeInfo> {
        self.nodes.iter().filter(move |node| node.validator && node.connected == connected)
    }

    /// Why the last attempt at a step failed, if it did.
    pub(super) fn last_failure(&self, step: Step) -> Option<Explanation> {
        let JobError { at, reason, .. } =
            self.detail.troubles.iter().find(|error| error.step == step)?;
        let ago = self.ago(*at);
        let explanation =
            Explanation::new(format!("The last attempt, {ago} ago, failed: {reason}."));
        Some(explanation.next("polity doctor"))
    }

    /// Every task has ended, and the receipt is being written. A standing order can get more tasks.
    pub(super) fn waiting_for_receipt(&self) -> Explanation {
        if self.detail.summary.open {
            let state = "This standing order is open: its current tasks are final, and the \
                         program that opened it can add more.";
            let short = text::short_id(self.detail.summary.job);
            return Explanation::new(state).next(format!("end it with: polity job close {short}"));
        }
        Explanation::new("Every task has ended, and the receipt is being written.")
            .and(self.last_failure(Step::Receipt))
    }

    /// The owners of the validators compute a task that gets no verdict.
    pub(super) fn waiting_for_majority(&self, task: &TaskDetail) -> Explanation {
        let offline: Vec<_> = self.validators(false).map(|info| info.node).collect();
        let offline = (!offline.is_empty())
            .then(|| Explanation::new(format!("Not connected: {}.", self.list(&offline))));
        let majority = Explanation::new(
            "The owners of the validators now run the task, until most of them have the same result.",
        );
        let next = format!("wait, or end the job with: polity job cancel {}", self.id());
        let explanation = Explanation::new("Nodes gave different results.").next(next);
        self.dispute(task, false, explanation).and(Some(majority)).and(offline)
    }

    /// Appends the state of the dispute about a task. With several tasks (`alone` is false) heights
    /// are left out.
    pub(super) fn dispute(
        &self,
        task: &TaskDetail,
        alone: bool,
        explanation: Explanation,
    ) -> Explanation {
        let open = "polity ledger disputes";
        match &task.dispute {
            None | Some(DisputeState::Filed { refused: None }) => explanation
                .and(Some(Explanation::new(
                    "The ledger has not recorded the dispute about them yet.",
                )))
                .and(Some(self.ledger(Step::Dispute))),
            Some(DisputeState::Filed { refused: Some(reason) }) => explanation.and(Some(
                Explanation::new(format!("The ledger refused the dispute: {reason}.")).next(open),
            )),
            Some(DisputeState::Open { opened, deadline, rulings, quorum, validators }) => {
                let deadline = text::format_time(*deadline);
                let more = Explanation::new(format!(
                    "The validators have been running the task again since block {opened}: \
                     {rulings} of {validators} have a result, and {quorum} must get the same one \
                     by {deadline}."
                ));
                let seen = self.validators(true).count();
                let stall = (seen < *quorum as usize).then(|| self.ledger(Step::Dispute));
                explanation.and(Some(more)).and(stall).or_next(open)
            }
            Some(DisputeState::Decided { height, refuted, .. }) => {
                let at = height.filter(|_| alone).map(|height| format!(" in block {height}"));
                let at = at.unwrap_or_default();
                let refuted = self.list(refuted);
                let more = Explanation::new(format!(
                    "The validators found{at} wrong results from {refuted}."
                ));
                explanation.and(Some(more.next("polity ledger evidence")))
            }
            Some(DisputeState::Undecided { height }) => {
                let at = height.filter(|_| alone).map(|height| format!(" in block {height}"));
                let at = at.unwrap_or_default();
                let more = format!(
                    "The validators could not decide{at} which result is right, so nobody is \
                     sanctioned."
                );
                explanation.and(Some(Explanation::new(more).next(open)))
            }
        }
    }
}
