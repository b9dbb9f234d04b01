//! A node that claims a wrong outcome of its own as executor, auditor and validator.

use super::{Answer, AssignedReplica, Liar, NodeContext, invented};
use ledger::PendingAudit;
use protocol::{JobId, OutcomeDigest, TaskIndex};

pub(super) struct WrongResult;

impl Liar for WrongResult {
    fn answer(&self, context: &NodeContext<'_>, _replica: &AssignedReplica<'_>) -> Answer {
        Answer::Marked(context.key.public().short())
    }

    fn audits(
        &self,
        context: &NodeContext<'_>,
        audit: &PendingAudit,
        _truth: OutcomeDigest,
    ) -> OutcomeDigest {
        invented(audit.job, audit.task, &context.key.public().short())
    }

    fn rulings(
        &self,
        context: &NodeContext<'_>,
        job: JobId,
        task: TaskIndex,
        _truth: Option<OutcomeDigest>,
    ) -> Vec<Option<OutcomeDigest>> {
        vec![Some(invented(job, task, &context.key.public().short()))]
    }
}
