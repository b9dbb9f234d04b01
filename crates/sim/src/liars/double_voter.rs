//! A validator that signs two rulings about each disputed task, first a wrong one.

use super::{Liar, NodeContext, invented};
use protocol::{JobId, OutcomeDigest, TaskIndex};

pub(super) struct DoubleVoter;

impl Liar for DoubleVoter {
    fn rulings(
        &self,
        _context: &NodeContext<'_>,
        job: JobId,
        task: TaskIndex,
        truth: Option<OutcomeDigest>,
    ) -> Vec<Option<OutcomeDigest>> {
        vec![Some(invented(job, task, " (by my word)")), truth]
    }
}
