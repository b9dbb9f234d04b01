//! A worker that claims the same wrong outcomes as all other colluding nodes, without talking to
//! them.

use super::lie::{self, Liar};
use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{NoResult, Outcome, port::Answer};

/// The seed from which all colluding nodes derive the same wrong outcomes.
const SHARED_SEED: &[u8] = b"colluding";

pub(super) struct Colluding(pub(super) Liar);

impl FaultInjection for Colluding {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            let honest = executor.outcome(replica).await?;
            if lie::is_chosen(&replica.job, replica.task, SHARED_SEED) {
                self.0.falsify(honest, SHARED_SEED).await
            } else {
                Ok(honest)
            }
        })
    }

    fn ruling(&self, honest: Outcome) -> Outcome {
        if lie::is_chosen(&honest.job, honest.task, SHARED_SEED) {
            lie::wrong(honest, SHARED_SEED).0
        } else {
            honest
        }
    }
}
