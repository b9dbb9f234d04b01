//! Explains which owners could run a task, and why nodes were passed over.

use super::{Explanation, JobFacts, NAMED, capitalized, private::NOT_NAMED};
use crate::{
    diagnosis::reachability::{self, Reached},
    ordering::job::limit_options::{self, ENDLESS_LOOP_ADVICE},
};
use api::{NodeInfo, ReplicaState, TaskDetail};
use client::text;
use identity::PublicKey;
use protocol::{
    NoResult, Time,
    draw::{Skip, SkipReason},
};
use std::collections::BTreeMap;

/// Whether nodes of a party can be drawn and asked.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Availability {
    Available,
    Disconnected,
    Barred(Time),
}

impl JobFacts<'_> {
    /// Lists the parties that could run a task now, and those that could not.
    pub(super) fn candidates(&self) -> Explanation {
        if let Some(explanation) = self.too_few_lenders() {
            return explanation;
        }
        let all = self.parties();
        let named = |is: &dyn Fn(Availability) -> bool| -> Vec<String> {
            let of = all.values().filter(|(_, availability)| is(*availability));
            let mut names: Vec<_> = of.map(|(name, _)| name.clone()).collect();
            names.sort();
            names
        };
        let available = named(&|availability| availability == Availability::Available);
        let disconnected = named(&|availability| availability == Availability::Disconnected);
        let word = if self.status.distinct == protocol::Distinct::Nodes { "node" } else { "owner" };
        let has = match available.len() {
            0 => "none is connected".to_string(),
            1 => format!("only {} is connected", available[0]),
            count => format!("{count} are connected ({})", text::short_list(&available, NAMED)),
        };
        let required_agreement = capitalized(&self.required_agreement());
        let owners = text::plural(all.len(), word);
        let mut text = format!("{required_agreement}, and of {owners} {has}.");
        let mut next = None;
        if !disconnected.is_empty() {
            text.push_str(&format!(" Not connected: {}.", text::short_list(&disconnected, NAMED)));
            next = Some(
                "start them with 'polity up' on their machines; see which are connected with: \
                 polity node list"
                    .to_string(),
            );
            if let Some(Reached::No(message, advice)) = reachability::of(self.status) {
                text.push_str(&format!(" {message}"));
                next = Some(advice);
            }
        }
        for (name, availability) in all.values() {
            if let Availability::Barred(until) = availability {
                text.push_str(&format!(" {name} gets no tasks until {}.", self.until(*until)));
                next = next.or_else(|| Some("polity ledger sanctions".into()));
            }
        }
        Explanation { text, next }
    }

    /// All parties with their names and availability.
    fn parties(&self) -> BTreeMap<PublicKey, (String, Availability)> {
        let mut all: BTreeMap<PublicKey, (String, Availability)> = BTreeMap::new();
        for node in self.nodes.iter().filter(|info| !self.is_outsider(&info.node)) {
            let availability = match (node.barred_until, node.connected) {
                (Some(until), _) => Availability::Barred(until),
                (None, true) => Availability::Available,
                (None, false) => Availability::Disconnected,
            };
            let entry = all.entry(node.party).or_insert_with(|| (self.owner(node), availability));
            // One available machine makes the whole party available.
            if availability == Availability::Available {
                entry.1 = availability;
            }
        }
        all
    }

    /// The owner's name. With one owner, or without a name, the end of the node's key.
    pub(super) fn owner(&self, node: &NodeInfo) -> String {
        if self.status.distinct == protocol::Distinct::Nodes || node.owner_name.is_empty() {
            return format!("…{}", node.node.short());
        }
        node.owner_name.clone()
    }

    /// The nodes that were passed over, grouped by reason.
    pub(super) fn passed_over(&self, task: &TaskDetail) -> Option<Explanation> {
        let mut reasons: BTreeMap<String, Vec<PublicKey>> = BTreeMap::new();
        for Skip { node, reason } in &task.skipped {
            let text = self.skip_reason(task, node, *reason);
            reasons.entry(text).or_default().push(*node);
        }
        let named =
            |(reason, nodes): (&String, &Vec<PublicKey>)| format!("{}: {reason}", self.list(nodes));
        let parts: Vec<_> = reasons.iter().map(named).collect();
        if parts.is_empty() {
            return None;
        }
        let explanation =
            Explanation::new(format!("These nodes did not run it: {}.", parts.join("; ")));
        let explanation = explanation.and(self.own_sanction(task));
        if explanation.next.is_some() {
            return Some(explanation);
        }
        let advice =
            self.no_results(task).into_iter().find_map(|reason| self.no_result_advice(reason));
        let sanctioned = task.skipped.iter().any(|skip| skip.reason == SkipReason::Sanctioned);
        let sanctions = sanctioned.then(|| "polity ledger sanctions".to_string());
        Some(Explanation { next: advice.or(sanctions), ..explanation })
    }

    /// Explains a task that stopped for the same reason on every node that tried it, if the program
    /// or its limits are to blame, not the nodes.
    pub(super) fn stopped_everywhere(&self, task: &TaskDetail) -> Option<Explanation> {
        let [reason] = self.no_results(task)[..] else { return None };
        let text = match reason {
            _ if self.own_sanction(task).is_some() => return None,
            NoResult::WallTime => {
                let wall = self.duration(self.detail.order.payload.limits.wall_ms);
                format!("Not agreed: it ran longer than its time limit of {wall}.")
            }
            NoResult::StackOverflow => "Not agreed: the program's stack overflowed.".into(),
            _ if self.is_linux() => format!("No result: {}.", self.linux_cause(reason)?.text),
            _ => return None,
        };
        Some(Explanation { text, next: self.no_result_advice(reason) })
    }

    /// The reasons why nodes returned no result for this task. The most informative one comes
    /// first.
    pub(crate) fn no_results(&self, task: &TaskDetail) -> Vec<NoResult> {
        let mut all: Vec<_> =
            task.replicas.iter().filter_map(|replica| replica.no_result).collect();
        all.sort();
        all.dedup();
        all
    }

    /// Why a node was passed over, in words.
    fn skip_reason(&self, task: &TaskDetail, node: &PublicKey, reason: SkipReason) -> String {
        let ended =
            task.replicas.iter().filter(|replica| replica.node == *node && is_over(replica.state));
        let no_result = ended.filter_map(|replica| replica.no_result).next();
        let is_unwelcome = matches!(reason, SkipReason::Refused | SkipReason::Unfit);
        if let Some(problem) = self.offer_problem(node).filter(|_| is_unwelcome) {
            return format!("its owner {problem}");
        }
        if let Some(max) = self.time_ceiling(node).filter(|_| reason == SkipReason::Refused) {
            return format!("it allows at most --time {max}");
        }
        let why = match (no_result, reason) {
            (Some(NoResult::Refused), SkipReason::Refused) if self.own_sanction(task).is_some() => {
                "it refused the job".into()
            }
            (Some(no_result), SkipReason::NoResult | SkipReason::Refused | SkipReason::Busy) => {
                self.no_result_text(no_result)
            }
            (_, SkipReason::Offline) => "not connected".into(),
            (_, SkipReason::Busy) => "busy, or stopped answering".into(),
            (_, SkipReason::Refused) => "refused the job".into(),
            (_, SkipReason::Lost) => "did not answer in time".into(),
            (_, SkipReason::NoResult) => "could not run it".into(),
            (_, SkipReason::Refuted) => "gave a wrong result".into(),
            (_, SkipReason::Sanctioned) => "sanctioned".into(),
            (_, SkipReason::Unfit) if self.is_outsider(node) => NOT_NAMED.into(),
            (_, SkipReason::Unfit) => match self.distrust(node) {
                Some(reason) => self.ineligible_reason(reason),
                None => "does not meet the job's requirements, or takes no tasks now".into(),
            },
        };
        let odd = reason != SkipReason::Offline && no_result != Some(NoResult::OtherEngine);
        match self.node_problem(node).filter(|_| odd) {
            Some(node_problem) => format!("{why} ({node_problem})"),
            None => why,
        }
    }

    /// The time that a node gives to a task, if the job asks for more.
    fn time_ceiling(&self, node: &PublicKey) -> Option<String> {
        let node = self.nodes.iter().find(|info| info.node == *node)?;
        let max_ms = node.profile.as_ref()?.max_task_ms();
        let is_exceeded = node.owner != self.detail.summary.submitter
            && !self.borrows()
            && self.detail.order.payload.limits.wall_ms > max_ms;
        is_exceeded.then(|| client::text::duration_arg(std::time::Duration::from_millis(max_ms)))
    }

    /// Why a node could not run it, in words.
    fn no_result_text(&self, reason: NoResult) -> String {
        if let Some(cause) = self.linux_cause(reason) {
            return cause.text;
        }
        let limits = self.detail.order.payload.limits;
        match reason {
            NoResult::StackOverflow => "the program's stack overflowed".into(),
            NoResult::HostOutOfMemory => "its machine ran out of memory".into(),
            NoResult::WallTime => {
                format!("it took longer than {}", self.duration(limits.wall_ms))
            }
            NoResult::Cancelled => "the node was stopping".into(),
            NoResult::MissingObject => "it could not fetch the program or an input".into(),
            NoResult::BadProgram => "it cannot run this kind of program".into(),
            NoResult::HostFailure => "it lacks disk space or memory, or its store failed".into(),
            NoResult::LentDiskFull | NoResult::DiskFull | NoResult::EnvironmentsFull => {
                reason.to_string()
            }
            NoResult::Busy => "it was too busy".into(),
            NoResult::LowPrice => "its price is higher than the job's".into(),
            NoResult::NoCredit => "your credit with its owner is used up".into(),
            NoResult::Refused => "it refused the job".into(),
            NoResult::OtherEngine => "the job needs a different version of the engine".into(),
        }
    }

    /// Advice for a missing result, if there is any.
    fn no_result_advice(&self, reason: NoResult) -> Option<String> {
        if let Some(cause) = self.linux_cause(reason) {
            return cause.next;
        }
        Some(match reason {
            NoResult::StackOverflow => {
                "change the program so that its calls are nested less deeply".into()
            }
            NoResult::WallTime => {
                let option = limit_options::raised_wall(&self.detail.order.payload.limits)?;
                let command = match self.is_over() && !self.detail.order.payload.kind.is_private() {
                    // The job may be a recorded step, which only 'polity record' can repeat.
                    _ if self.is_linux() => "repeat your command with a higher --time".into(),
                    true => format!("polity rerun {} --failed {option}", self.id()),
                    false => format!("repeat your command with {option}"),
                };
                format!("{ENDLESS_LOOP_ADVICE}; then allow more time: {command}")
            }
            NoResult::HostOutOfMemory => {
                "make the program use less memory, or run it on a larger machine".into()
            }
            NoResult::MissingObject if !self.detail.missing.is_empty() => {
                "submit it again with all its files: repeat your command".into()
            }
            NoResult::BadProgram => {
                "compile it for wasm32-wasip1 or wasm32-wasip2, then repeat your command".into()
            }
            NoResult::DiskFull => {
                "free some space on that machine; see where with: polity doctor".into()
            }
            NoResult::EnvironmentsFull => {
                "free some space on that machine, or restart its node with POLITY_ENVIRONMENTS on \
                 another disk; see the directory there with: polity doctor"
                    .into()
            }
            NoResult::HostFailure => {
                "look for the problem on that machine with: polity doctor".into()
            }
            NoResult::Refused
                if self.nodes.iter().any(|info| self.time_ceiling(&info.node).is_some()) =>
            {
                "give a shorter --time, or ask the owners to raise max_task_ms".into()
            }
            NoResult::Refused if self.is_private() => self.after_refusal(),
            NoResult::Refused => {
                "ask whether its owner has quarantined you, and compare clocks with: polity doctor"
                    .into()
            }
            NoResult::OtherEngine => "compare the versions with: polity doctor".into(),
            NoResult::LowPrice => {
                "raise --price; see a node's price with: polity node describe NODE".into()
            }
            NoResult::NoCredit => {
                "pay, or ask for more credit; see what you owe with: polity account list".into()
            }
            NoResult::MissingObject
            | NoResult::Cancelled
            | NoResult::Busy
            | NoResult::LentDiskFull => return None,
        })
    }

    /// Content of the order that its home has lost.
    pub(super) fn lost_content(&self) -> Option<Explanation> {
        let missing = &self.detail.missing;
        let first = missing.first()?;
        let job = &self.detail.order.payload;
        let what = |cid| match cid {
            cid if cid == job.program => format!("the program {cid}"),
            cid if cid == job.table => format!("the list of tasks {cid}"),
            cid => format!("the input {cid}"),
        };
        let more = missing.len() - 1;
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        Some(
            Explanation::new(format!("This node no longer has {}{more}.", what(*first)))
                .next("submit it again with all its files: repeat your command"),
        )
    }

    /// Formats a list of nodes with their owners.
    pub(super) fn list(&self, nodes: &[PublicKey]) -> String {
        text::short_list(nodes.iter().map(|node| self.names.node(node)), NAMED)
    }
}

/// Whether a replica in this state no longer counts.
fn is_over(state: ReplicaState) -> bool {
    matches!(state, ReplicaState::Lost | ReplicaState::Refuted)
}
