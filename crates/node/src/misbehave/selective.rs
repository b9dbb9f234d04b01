//! A worker that lies only where no outcomes are compared: in jobs whose tasks run on a single
//! node.

use super::lie::Liar;
use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{NoResult, port::Answer};

pub(super) struct Selective(pub(super) Liar);

impl FaultInjection for Selective {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            let honest = executor.outcome(replica).await?;
            if replica.order.payload.verification.k == 1 {
                self.0.falsify(honest, self.0.own_seed()).await
            } else {
                Ok(honest)
            }
        })
    }
}
