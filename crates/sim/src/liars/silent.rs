//! A node that accepts tasks and never answers. As a validator it never rules.

use super::{Liar, NodeContext};
use protocol::{JobId, OutcomeDigest, TaskIndex};

pub(super) struct Silent;

impl Liar for Silent {
    fn answers(&self) -> bool {
        false
    }

    fn rulings(
        &self,
        _context: &NodeContext<'_>,
        _job: JobId,
        _task: TaskIndex,
        _truth: Option<OutcomeDigest>,
    ) -> Vec<Option<OutcomeDigest>> {
        Vec::new()
    }
}
