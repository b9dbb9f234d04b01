//! Accusations: a node signed two statements that contradict each other, which proves its fault
//! without a verdict.

use crate::{
    Effect, Work,
    state::{CONTRADICTIONS, CandidateIndex, JobRecord},
    step::StepContext,
};
use protocol::{AccusedJob, Contradiction, JobId};

impl Work {
    /// Stores a contradiction and accuses its node, once for each node of a job.
    pub(crate) fn accuse(
        &mut self,
        job: JobId,
        candidate: CandidateIndex,
        found: Contradiction,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        if record.accused.len() < CONTRADICTIONS && record.accused.insert(candidate) {
            record.report_contradiction(&found, step);
            record.contradictions.push(found);
        }
    }
}

impl JobRecord {
    /// Sends a contradiction to the ledger, unless the outcomes of this job are never compared. An
    /// honest node that runs such a task again may get another outcome.
    pub(crate) fn report_contradiction(&self, found: &Contradiction, step: &mut StepContext<'_>) {
        if self.order.payload.kind.is_compared() {
            let addition = found.task().and_then(|(_, task)| self.addition_of(task));
            let job = AccusedJob { order: self.order.payload.clone(), addition };
            step.effect(Effect::Accuse(Box::new(found.clone()), Box::new(job)));
        }
    }
}
