//! Stops a background node that has had no jobs and no requests for a while.

use client::data::DataDir;
use cluster::Cluster;
use node_core::Capability;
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
    /// If the cluster stopped, or the data directory cannot be written.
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
        if connected || self.cluster.read(|work| work.jobs().next().is_some()).await? {
            return Ok(true);
        }
        for capability in self.capabilities.iter() {
            if capability.is_busy().await? {
                return Ok(true);
            }
        }
        Ok(false)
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
