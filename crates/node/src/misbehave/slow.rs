//! A worker that delays its commitments.

use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{NoResult, port::Answer};
use std::time::Duration;

/// The delay: other workers are done by then, and no lease has expired.
const DELAY: Duration = Duration::from_secs(5);

pub(super) struct Slow;

impl FaultInjection for Slow {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            let honest = executor.outcome(replica).await?;
            tokio::time::sleep(DELAY).await;
            Ok(honest)
        })
    }
}
