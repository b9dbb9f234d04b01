//! Gives a running program the chunks of its inputs. A block that was damaged or collected since the
//! task began is fetched again.

use super::task_sources::{Sources, no_result_of};
use crate::private::PrivateStore;
use bytes::Bytes;
use identity::PublicKey;
use objects::Cid;
use protocol::{
    NoResult,
    port::{Answer, InputReader},
};
use std::{fmt, ops::Range, sync::Arc, time::Duration};
use storage::exchange::Fetcher;
use tokio::{runtime::Handle, task::JoinSet};

/// The [`Sources`] of one run, for the engine's thread.
pub(super) struct StoreReader {
    nodes: Arc<[PublicKey]>,
    private: Option<Arc<PrivateStore>>,
    fetcher: Fetcher,
    patience: Duration,
    runtime: Handle,
}

impl StoreReader {
    pub(super) fn new(from: Sources<'_>) -> Self {
        Self {
            nodes: from.nodes.into(),
            private: from.private.cloned(),
            fetcher: from.fetcher.clone(),
            patience: from.patience,
            runtime: Handle::current(),
        }
    }
}

impl InputReader for StoreReader {
    fn read(&self, file: Cid, range: Range<u64>) -> Answer<'static, Result<Bytes, NoResult>> {
        let from = Sources {
            nodes: &self.nodes,
            private: self.private.as_ref(),
            fetcher: &self.fetcher,
            download: None,
            patience: self.patience,
            deadline: None,
        };
        let fetcher = from.fetcher_of(&file);
        let nodes = self.nodes.clone();
        let mut task = JoinSet::new();
        task.spawn_on(async move { fetcher.read_range(file, &nodes, range).await }, &self.runtime);
        Box::pin(async move {
            match task.join_next().await {
                Some(Ok(read)) => read.map_err(|error| no_result_of(file, &error)),
                Some(Err(error)) if error.is_panic() => Err(NoResult::HostFailure),
                _ => Err(NoResult::Cancelled),
            }
        })
    }
}

impl fmt::Debug for StoreReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreReader").finish_non_exhaustive()
    }
}
