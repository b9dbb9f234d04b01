//! The validators ran a disputed task again and gave their verdict.

use crate::{TaskStatus, Work, state::Ruling, step::StepContext};
use protocol::{JobEvent, JobId, NotAgreed, OutcomeDigest, TaskIndex};

impl Work {
    pub(crate) fn on_ruled(
        &mut self,
        job: JobId,
        task: TaskIndex,
        outcome: Option<OutcomeDigest>,
        step: &mut StepContext<'_>,
    ) {
        if outcome.is_some_and(|found| self.refutes_chain(job, task, found)) {
            return self.end_refuted_chain(self.job_of(job), task, step);
        }
        let job = self.job_of_task(job, task).unwrap_or(job);
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        let waits = match record.status(task) {
            Some(status) => matches!(status, TaskStatus::Waiting | TaskStatus::Running { .. }),
            None => {
                self.counts.foreign += 1;
                return;
            }
        };
        if !waits {
            self.counts.late += 1;
            return;
        }
        if record.rulings.contains_key(&task) {
            self.counts.repeated += 1;
            return;
        }
        let disputed = record.disputes.contains_key(&task);
        match outcome {
            Some(outcome) => {
                // A verdict on another home's dispute is kept too, because replicas may still
                // reveal a different outcome.
                record.rulings.insert(task, Ruling { outcome, claims: Vec::new(), late: false });
                if self.end_dispute(job, task) {
                    self.decide(job, task, outcome, step);
                }
            }
            None if disputed => self.leave_undecided(job, task, step),
            None => self.counts.late += 1,
        }
    }

    /// Hands a task without a verdict to the owners of the validators. Earlier rules end it.
    pub(crate) fn leave_undecided(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) {
        step.event(job, JobEvent::Ruled { task, outcome: None, refuted: Vec::new() });
        if self.validator_owners.is_some() {
            self.begin_contest(job, task, step);
        } else {
            self.unsettle(job, task, NotAgreed::Undecided, step);
        }
    }
}
