//! A worker that claims a wrong outcome for every third task, and rules on disputes in the same
//! way.

use super::lie::{self, Liar};
use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{NoResult, Outcome, port::Answer};
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct WrongResult {
    liar: Liar,
    /// Nodes with the same seed claim the same wrong outcomes, without talking to each other.
    seed: Vec<u8>,
    /// Whether the next replica gets a wrong outcome, whatever its task.
    lies_next: AtomicBool,
}

impl WrongResult {
    /// Also lies about its first replica, because the draw may give it none of the chosen tasks.
    pub(super) fn alone(liar: Liar) -> Self {
        Self { seed: liar.own_seed().to_vec(), liar, lies_next: true.into() }
    }

    pub(super) fn colluding(liar: Liar) -> Self {
        Self { seed: b"colluding".to_vec(), liar, lies_next: false.into() }
    }
}

impl FaultInjection for WrongResult {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            let honest = executor.outcome(replica).await?;
            if self.lies_next.swap(false, Ordering::Relaxed) || lie::is_chosen(replica.task) {
                self.liar.falsify(honest, &self.seed).await
            } else {
                Ok(honest)
            }
        })
    }

    fn ruling(&self, honest: Outcome) -> Outcome {
        if lie::is_chosen(honest.task) { lie::wrong(honest, &self.seed).0 } else { honest }
    }
}
