//! A worker that claims a wrong outcome for about a third of its replicas, and rules on disputes in
//! the same way.

use super::lie::{self, Liar};
use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{NoResult, Outcome, port::Answer};

pub(super) struct WrongResult(pub(super) Liar);

impl FaultInjection for WrongResult {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            let honest = executor.outcome(replica).await?;
            if lie::is_chosen(&replica.job, replica.task, self.0.own_seed()) {
                self.0.falsify(honest, self.0.own_seed()).await
            } else {
                Ok(honest)
            }
        })
    }

    fn ruling(&self, honest: Outcome) -> Outcome {
        if lie::is_chosen(&honest.job, honest.task, self.0.own_seed()) {
            lie::wrong(honest, self.0.own_seed()).0
        } else {
            honest
        }
    }
}
