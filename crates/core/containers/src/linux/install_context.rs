//! What an installation gets from its machine, and for a borrower from its share.

use super::{LinuxError, LinuxState, linux_box::Confinement};
use crate::sandbox::DiskWatch;
use concurrency::lock;
use futures::future;
use protocol::NoResult;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, Weak},
};
use tokio::{runtime::Handle, sync::watch};

/// Its functions block.
pub(super) struct InstallContext<'a> {
    pub(super) state: &'a LinuxState,
    /// The installation ends when this has no receivers. Those of the node's owner go on.
    pub(super) waiting: Option<Arc<watch::Sender<()>>>,
    pub(super) on_progress: &'a dyn Fn(u16),
}

/// The tasks that wait for each environment, by its name.
#[derive(Default)]
pub(super) struct WaitingTasks(Mutex<HashMap<String, Weak<watch::Sender<()>>>>);

impl WaitingTasks {
    /// The task waits as long as it keeps the receiver.
    pub(super) fn join(&self, name: String) -> (Arc<watch::Sender<()>>, watch::Receiver<()>) {
        let mut all = lock(&self.0);
        all.retain(|_, sender| sender.strong_count() > 0);
        let known = all.entry(name).or_default();
        // An installation that all tasks have left may be ending already.
        let sender = known.upgrade().filter(|sender| !sender.is_closed()).unwrap_or_default();
        *known = Arc::downgrade(&sender);
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl InstallContext<'_> {
    /// Drops `work` when no task waits for the installation any more.
    pub(super) fn wait_for<T>(&self, work: impl Future<Output = T>) -> Result<T, LinuxError> {
        let abandoned = async {
            match &self.waiting {
                Some(waiting) => waiting.closed().await,
                None => future::pending().await,
            }
        };
        Handle::current().block_on(async {
            tokio::select! {
                biased;
                () = abandoned => Err(LinuxError::Stopped(NoResult::Cancelled)),
                done = work => Ok(done),
            }
        })
    }

    /// A borrower's installation waits for one core of the share.
    pub(super) fn confinement(
        &self,
        disk: Option<Arc<DiskWatch>>,
    ) -> Result<Confinement, LinuxError> {
        let lease =
            self.state.allowance.as_ref().map(|share| self.wait_for(share.lease_for_task(1)));
        Ok(Confinement {
            isolation: self.state.isolation,
            lease: lease.transpose()?,
            disk,
            cores: Vec::new(),
        })
    }
}
