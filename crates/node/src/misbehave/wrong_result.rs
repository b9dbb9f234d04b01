//! A worker that claims a wrong outcome for about a third of its replicas, and rules on disputes in
//! the same way.

use super::lie::{self, Liar};
use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{NoResult, Outcome, port::Answer};

pub(super) struct WrongResult {
    pub(super) liar: Liar,
    /// Nodes with the same seed claim the same wrong outcomes, without talking to each other.
    pub(super) seed: Vec<u8>,
}

impl FaultInjection for WrongResult {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            let honest = executor.outcome(replica).await?;
            if lie::is_chosen(&replica.job, replica.task, &self.seed) {
                self.liar.falsify(honest, &self.seed).await
            } else {
                Ok(honest)
            }
        })
    }

    fn ruling(&self, honest: Outcome) -> Outcome {
        if lie::is_chosen(&honest.job, honest.task, &self.seed) {
            lie::wrong(honest, &self.seed).0
        } else {
            honest
        }
    }
}
