//! The ledger takes an agreed task only from the owners of most validators: a dispute about it has
//! ended undecided, or the validators have changed.

use crate::{Work, step::StepContext};
use identity::Digest;
use protocol::{JobId, TaskIndex};

impl Work {
    pub(crate) fn on_needs_majority(
        &mut self,
        job: JobId,
        tx: Digest,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) {
        if self.withdraw(job, tx, step).contains(&task) && self.reopen(job, &[task], step) == [task]
        {
            self.begin_contest(job, task, step);
        }
    }
}
