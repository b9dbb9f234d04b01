//! Lets jobs use inputs that are in colder tiers. Admission downloads nothing, and a worker that
//! waits for this node's tier is not at fault.

use super::{
    Home,
    workers::{ProbeReply, Replica},
};
use crate::errors::{blob_error, refused};
use api::ApiError;
use concurrency::lock;
use identity::PublicKey;
use objects::{Cid, Codec, FileWalker};
use protocol::{NoResult, port::Blobs};
use std::{collections::BTreeMap, sync::Mutex};
use work::Input;

/// The replicas that executors of this process have given up because of a tier. Probes do not find
/// these, because no message to such an executor is ever lost.
pub(super) type ExcusedReplicas = Mutex<BTreeMap<PublicKey, Vec<Replica>>>;

impl Home {
    /// Whether a file is complete, but has cold leaves. Workers check their sizes.
    pub(super) async fn is_cold_file(&self, root: Cid, limit_bytes: u64) -> Result<bool, ApiError> {
        if self.store.tiering().is_none() {
            return Ok(false);
        }
        if root.codec() != Codec::Raw
            && let Some(bytes) = self.store.get(root).await.map_err(blob_error)?
        {
            FileWalker::new(root, limit_bytes).give(root, bytes).map_err(refused)?;
        }
        let mut walk = self.store.walk(vec![root]);
        let mut is_cold = false;
        while let Some(page) = walk.next_page().await.map_err(blob_error)? {
            if page.iter().any(|block| !block.is_present()) {
                return Ok(false);
            }
            is_cold |= page.iter().any(|block| block.is_cold());
        }
        Ok(is_cold)
    }

    /// Drops a worker's reports of missing inputs while a tier delays them. The next probe finds
    /// those replicas unknown to the worker, and assigns them again.
    pub(super) async fn excuse_missing_inputs(&self, input: &mut Input) {
        if let Input::NoResult { node, job, replicas } = input
            && self.is_delayed(*node).await
        {
            tracing::info!(node = %node.short(), "a worker waits for a tier of this node");
            let missing =
                replicas.extract_if(.., |(.., reason)| *reason == NoResult::MissingObject);
            let excused: Vec<_> = missing.map(|(task, attempt, _)| (*job, task, attempt)).collect();
            if self.is_local(node) {
                lock(&self.excused).entry(*node).or_default().extend(excused);
            }
        }
    }

    /// Whether a worker that answers probes must keep its lease without making progress.
    pub(super) async fn waits_for_tier(&self, node: PublicKey, reply: &ProbeReply) -> bool {
        !matches!(reply, ProbeReply::NoReply) && self.is_delayed(node).await
    }

    async fn is_delayed(&self, node: PublicKey) -> bool {
        match self.store.tiering() {
            Some(tiering) => tiering.delays(node).await,
            None => false,
        }
    }
}
