//! A worker that stands in for a machine of its own: each task takes a second on one of two cores,
//! but uses no processor.

use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{NoResult, port::Answer};
use std::time::Duration;
use tokio::{sync::Semaphore, time::sleep};

const CORES: usize = 2;
const TASK_TIME: Duration = Duration::from_secs(1);

pub(super) struct Paced(Semaphore);

impl Paced {
    pub(super) fn new() -> Self {
        Self(Semaphore::new(CORES))
    }
}

impl FaultInjection for Paced {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            let core = self.0.acquire().await.expect("nothing closes the semaphore");
            sleep(TASK_TIME).await;
            drop(core);
            executor.outcome(replica).await
        })
    }
}
