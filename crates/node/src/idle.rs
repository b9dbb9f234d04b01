//! Stops a background node that has had no jobs and no requests for a while.

use api::ApiError;
use client::data::DataDir;
use cluster::Cluster;
use futures::TryFutureExt;
use node_core::{Capability, errors::unavailable};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};
use work::Work;

/// The idle time is divided into this many intervals; usage is checked after each.
const CHECKS: u32 = 10;
/// How long a command may take to connect after it has read this node's address.
const GRACE: Duration = Duration::from_millis(250);

/// Watches whether the node has jobs or gets requests.
pub(crate) struct IdleMonitor {
    pub(crate) data: DataDir,
    pub(crate) addr: SocketAddr,
    pub(crate) cluster: Cluster<Work>,
    pub(crate) capabilities: Arc<[Arc<dyn Capability>]>,
    /// Open connections to the API.
    pub(crate) connections: watch::Receiver<usize>,
}

impl IdleMonitor {
    /// Resolves when the node had neither a job nor a request for `after_ms`; with 0 never. By then
    /// the address of its API is removed from the data directory, so that no command finds the node
    /// any more.
    ///
    /// # Errors
    /// If the API stopped, or the data directory cannot be written.
    pub(crate) async fn wait_until_idle(mut self, after_ms: u64) -> anyhow::Result<()> {
        if after_ms == 0 {
            return std::future::pending().await;
        }
        let after = Duration::from_millis(after_ms);
        let mut last = Instant::now();
        loop {
            tokio::time::sleep(after / CHECKS).await;
            if self.was_used().await? {
                last = Instant::now();
            } else if last.elapsed() >= after && self.withdraw_address().await? {
                return Ok(());
            }
        }
    }

    /// Whether the node got a request since the last check, or has a job or a busy capability.
    async fn was_used(&mut self) -> anyhow::Result<bool> {
        let connected = self.connections.has_changed()? || *self.connections.borrow() > 0;
        self.connections.borrow_and_update();
        // Unboxed, this future exceeds the compiler's recursion limit in programs that embed a node.
        let has_job = Box::pin(self.cluster.read(|work| work.jobs().next().is_some()));
        let has_job = has_job.map_err(unavailable);
        Ok(connected || must_stay(has_job, &self.capabilities).await)
    }

    /// Removes the address of the API from the data directory. If a client connects nevertheless,
    /// it had read the address before: then this puts the address back and gives `false`.
    async fn withdraw_address(&mut self) -> anyhow::Result<bool> {
        self.data.remove_api()?;
        let connected = tokio::time::timeout(GRACE, self.connections.changed()).await;
        if connected.is_ok() {
            if let Some(token) = self.data.token()? {
                self.data.set_api(self.addr, &token)?;
            }
            return Ok(false);
        }
        Ok(true)
    }
}

/// Whether there is work, or may be: a cluster without a leader cannot tell.
async fn must_stay(
    has_job: impl Future<Output = Result<bool, ApiError>>,
    capabilities: &[Arc<dyn Capability>],
) -> bool {
    let has_work = async {
        for capability in capabilities {
            if capability.is_busy().await? {
                return Ok(true);
            }
        }
        has_job.await
    };
    has_work.await.unwrap_or_else(|error| {
        tracing::warn!(%error, "the node keeps running, because it cannot tell whether it has work");
        true
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::{Code, NodeApi, Reply};
    use futures::FutureExt;
    use node_core::{Routes, TaskSet};
    use objects::Cid;
    use std::future::ready;

    struct Answering(Result<bool, ApiError>);

    impl Capability for Answering {
        fn routes(self: Arc<Self>, _: &mut Routes) {}

        fn spawn(self: Arc<Self>, _: &Arc<dyn NodeApi>, _: &mut TaskSet) -> anyhow::Result<()> {
            Ok(())
        }

        fn gc_roots(&self) -> Reply<'_, Vec<Cid>> {
            ready(Ok(Vec::new())).boxed()
        }

        fn is_busy(&self) -> Reply<'_, bool> {
            ready(self.0.clone()).boxed()
        }
    }

    #[tokio::test]
    async fn a_node_ends_only_if_it_knows_that_it_has_no_work() {
        let no_leader = || Err(ApiError::new(Code::Unavailable, "no leader"));
        for (has_job, is_busy, stays) in [
            (Ok(false), Ok(false), false),
            (Ok(true), Ok(false), true),
            (Ok(false), Ok(true), true),
            (no_leader(), Ok(false), true),
            (Ok(false), no_leader(), true),
        ] {
            let case = format!("{has_job:?}, {is_busy:?}");
            let all = [Ok(false), is_busy].map(|it| Arc::new(Answering(it)) as Arc<dyn Capability>);
            assert_eq!(must_stay(ready(has_job), &all).await, stays, "{case}");
        }
    }
}
