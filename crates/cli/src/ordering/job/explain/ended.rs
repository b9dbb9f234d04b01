//! Explains finished jobs, and tasks that ended without agreement.

use super::{Explanation, JobFacts, capitalized};
use api::{NodeInfo, ReplicaState, TaskDetail, TaskState};
use client::{
    job::{eligibility, job_progress},
    text,
};
use protocol::{Job, NotAgreed};

impl JobFacts<'_> {
    /// Summarises a job whose receipt is written.
    pub(super) fn finished(&self) -> Explanation {
        let summary = &self.detail.summary;
        let tasks = text::plural(summary.tasks as usize, "task");
        let cancelled = |task: &&TaskDetail| {
            matches!(task.state, TaskState::Unsettled { why: NotAgreed::Cancelled })
        };
        let cancelled = self.detail.tasks.iter().filter(cancelled).count();
        if cancelled > 0 && cancelled == summary.unsettled as usize {
            let text =
                format!("Cancelled: {} of {tasks} final, {cancelled} cancelled.", summary.settled);
            return Explanation::new(text).next(self.get_command());
        }
        let stopped = |task: &&TaskDetail| {
            matches!(task.state, TaskState::Unsettled { why: NotAgreed::OverBudget })
        };
        let stopped = self.detail.tasks.iter().filter(stopped).count();
        if stopped > 0 && stopped == summary.unsettled as usize {
            let text = format!(
                "Finished: {} of {tasks} final, {stopped} stopped by the budget.",
                summary.settled
            );
            return Explanation::new(text).next(self.get_command());
        }
        if summary.unsettled > 0 {
            let has_checkpoints = self.detail.order.payload.has_checkpoints();
            let rest = if has_checkpoints { "unfinished" } else { "not agreed" };
            let text = format!(
                "Finished: {} of {tasks} final, {} {rest}.",
                summary.settled, summary.unsettled
            );
            return Explanation::new(text).next(self.get_command());
        }
        let failed = |task: &&TaskDetail| matches!(task.state, TaskState::Final { end, .. } if !end.is_success());
        let failed = self.detail.tasks.iter().filter(failed).count();
        let ends = match failed {
            0 => "all succeeded".to_string(),
            1 => "1 of them failed".into(),
            more => format!("{more} of them failed"),
        };
        let text = format!("Finished: {} of {tasks} final, and {ends}.", summary.settled);
        Explanation::new(text).next(self.get_command())
    }

    fn get_command(&self) -> String {
        format!("fetch results and receipt with: polity job get {}", self.id())
    }

    /// Why no segment followed a checkpoint.
    fn unfinished(&self, task: &TaskDetail, has_expired: bool) -> Explanation {
        let job = &self.detail.order.payload;
        let allowed = job.terms.checkpoints.map_or(1, |checkpoints| checkpoints.segments);
        let why = if task.segment.unwrap_or(1) >= allowed {
            format!("The job allows {}.", text::plural(allowed as usize, "segment"))
        } else if has_expired {
            "The job has expired.".to_string()
        } else {
            "Its state is unchanged, lost or refuted, the states exceed --state-limit, or the job \
             was cancelled."
                .to_string()
        };
        let next = if job.kind.is_private() {
            "its last state is in .polity/segments of the results".to_string()
        } else {
            format!("to go on from there, run: polity rerun {} --resume", self.id())
        };
        Explanation::new(why).next(next)
    }

    /// Why a task ended without agreement, as far as that is known.
    pub(super) fn unsettled(&self, task: &TaskDetail, why: &NotAgreed) -> Explanation {
        let expires = self.detail.order.payload.expires;
        let ended = self.detail.times.finished.unwrap_or(self.now());
        let why = match why {
            // The ledger refuses every result of an expired job.
            NotAgreed::RefusedByLedger if ended >= expires => &NotAgreed::Expired,
            why => why,
        };
        if *why == NotAgreed::NoCandidates
            && let Some(cause) = self.too_few_lenders()
        {
            return Explanation::new("No result.").and(Some(cause));
        }
        if *why == NotAgreed::Dissent && self.borrows() {
            return Self::did_not_repeat();
        }
        if matches!(why, NotAgreed::NoCandidates | NotAgreed::Poison)
            && let Some(explanation) = self.stopped_everywhere(task)
        {
            return explanation;
        }
        if *why == NotAgreed::Dissent && self.detail.order.payload.kind.is_private() {
            return Explanation::new("Nodes gave different results. The job is private, so no validator can say which is right.".to_string())
.or_next("run it on your own nodes alone: --private without --owner");
        }
        let explanation =
            Explanation::new(format!("{}.", capitalized(job_progress::reason_text(why))));
        match why {
            NotAgreed::Undecided => {
                let id = self.id();
                explanation.and(self.excluded_validators()).or_next(format!(
                    "fetch the receipt with 'polity job get {id}'; to try again, run: polity \
                     rerun {id} --failed"
                ))
            }
            NotAgreed::Dissent | NotAgreed::Refuted => {
                if task.dispute.is_some() {
                    self.dispute(task, true, explanation)
                } else {
                    explanation
                }
            }
            NotAgreed::NoCandidates => {
                let explanation = explanation.and(self.replicas_at_end(task));
                // The nodes that are connected now may not have been connected then.
                if explanation.next.is_some() {
                    explanation
                } else {
                    explanation.and(Some(self.candidates()))
                }
            }
            NotAgreed::Expired => {
                let expired =
                    Explanation::new(format!("It expired at {}.", text::format_time(expires)));
                // On one machine, the nodes have only stopped the task because the job expired.
                let has_other_machines = self.status.distinct != protocol::Distinct::Nodes;
                let replicas = self.replicas_at_end(task).filter(|_| has_other_machines);
                let explanation = explanation.and(Some(expired)).and(replicas);
                explanation.or_next("repeat your command with a longer --timeout")
            }
            NotAgreed::Cancelled => explanation,
            NotAgreed::Unfinished => explanation.and(Some(self.unfinished(task, ended >= expires))),
            // Only the grant of a guest stops a job that has no budget of its own.
            NotAgreed::OverBudget if self.detail.order.payload.terms.budget.is_none() => {
                explanation.or_next(format!(
                    "to run the rest, add a new grant and run: polity rerun {} --failed",
                    self.id()
                ))
            }
            NotAgreed::OverBudget => explanation.or_next(format!(
                "to run the rest, run: polity rerun {} --failed --budget AMOUNT",
                self.id()
            )),
            NotAgreed::Poison => {
                let explanation = explanation.and(self.replicas_at_end(task));
                explanation.or_next(format!(
                    "test the program with this input on your machine; to try again, run: polity \
                     rerun {} --failed",
                    self.id()
                ))
            }
            NotAgreed::RefusedByLedger => explanation.and(self.last_failure(api::Step::Publish)),
            NotAgreed::After(job) => {
                let short = text::short_id(job);
                explanation
                    .and(Some(Explanation::new(format!("It waited for job {short}."))))
                    .or_next(format!("polity job explain {short}"))
            }
        }
    }

    /// Says how many validators' owners the job's terms keep out of a majority.
    fn excluded_validators(&self) -> Option<Explanation> {
        let order = &self.detail.order;
        let submitter = Job::submitter(order);
        let reason = |node: &NodeInfo| eligibility::ineligibility(&order.payload, &submitter, node);
        let validators = || self.nodes.iter().filter(|node| node.validator);
        let excluded = validators().filter(|validator| {
            self.nodes.iter().all(|node| node.owner != validator.owner || reason(node).is_some())
        });
        let reasons: Vec<_> = excluded.filter_map(reason).collect();
        let text = format!(
            "The job's options kept the owners of {} of {} from confirming a result: it may not \
             use nodes {}.",
            reasons.len(),
            text::plural(validators().count(), "validator"),
            reasons.first()?,
        );
        Some(Explanation::new(text).next("run the task again with options that allow more owners"))
    }

    /// The state of the task's replicas when it ended.
    fn replicas_at_end(&self, task: &TaskDetail) -> Option<Explanation> {
        let silent = task.replicas.iter().filter(|replica| replica.state == ReplicaState::Assigned);
        let silent: Vec<_> = silent.map(|replica| replica.node).collect();
        let silent = (!silent.is_empty())
            .then(|| Explanation::new(format!("No answer had come from {}.", self.list(&silent))));
        let awaited = (!task.awaited.is_empty())
            .then(|| Explanation::new(format!("It was waiting for {}.", self.list(&task.awaited))));
        let all = [silent, awaited, self.passed_over(task)];
        all.into_iter().flatten().reduce(|first, then| first.and(Some(then)))
    }
}
