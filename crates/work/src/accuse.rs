//! Accusations: a node signed two statements that contradict each other, which proves its fault
//! without a verdict.

use crate::{
    Effect, Work,
    state::{CONTRADICTIONS, CandidateIndex},
    step::StepContext,
};
use protocol::{Contradiction, JobId};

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
            record.contradictions.push(found.clone());
            step.effect(Effect::Accuse(Box::new(found)));
        }
    }
}
