//! Searches the rest of the roster for content that the connected members lack.

use super::ObjectFetcher;
use crate::{peer_info_cache::OFFLINE_PATIENCE, sources::sources};
use concurrency::lock;
use futures::{FutureExt, StreamExt, stream};
use identity::PublicKey;
use objects::Cid;
use protocol::{durability::KeptObject, port::BlobError};
use storage::{erasure, exchange::FetchError};
use tokio::time::timeout;

const NODES_AT_ONCE: usize = 32;
/// Nodes at which searches succeeded, and which later fetches ask first.
const MAX_FOUND_AT: usize = 8;

impl ObjectFetcher {
    /// The placements of a protected object. The search also ends at a node that gives `block`.
    pub async fn find_shards(
        &self,
        object: Cid,
        block: Option<Cid>,
    ) -> Result<Vec<KeptObject>, erasure::Error> {
        let peers = self.peers();
        if self.shard_manager.find(object, &peers).await?.is_empty() {
            self.search(object, block, &peers).await?;
        }
        // The holders know the latest placement.
        let known = self.shard_manager.find(object, &[]).await?;
        let mut holders: Vec<_> =
            known.into_iter().flat_map(|it| it.placement.payload.slots).collect();
        if holders.iter().any(|node| peers.contains(node) || *node == self.streams.me()) {
            holders.clear();
        }
        let holders = protocol::port::reachable(self.streams.as_ref(), holders).await;
        self.shard_manager.find(object, &Vec::from_iter(holders)).await
    }

    /// Asks the members that are not in `asked`, until one gives `block` or a new manifest of
    /// `object`. Returns whether one did.
    pub(super) async fn search(
        &self,
        object: Cid,
        block: Option<Cid>,
        asked: &[PublicKey],
    ) -> Result<bool, BlobError> {
        // A node without any peer is alone or cut off.
        if asked.is_empty() {
            return Ok(false);
        }
        let mut others: Vec<_> =
            self.chain.ledger().roster().nodes().map(|(node, _)| *node).collect();
        others.retain(|node| !asked.contains(node));
        let others = sources(&self.chain, self.streams.me(), others, &[], usize::MAX);
        let known = self.count_manifests(object, &[]).await?;
        let ask = |node: PublicKey| {
            let objects = self.clone();
            async move { (node, objects.ask(node, object, block, known).await) }.boxed()
        };
        let mut answers = stream::iter(others).map(ask).buffer_unordered(NODES_AT_ONCE).boxed();
        while let Some((node, has_it)) = answers.next().await {
            if has_it? {
                let mut found_at = lock(&self.found_at);
                found_at.retain(|other| *other != node);
                found_at.insert(0, node);
                found_at.truncate(MAX_FOUND_AT);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a node gives `block`, or adds to the `known` manifests of `object`.
    async fn ask(
        &self,
        node: PublicKey,
        object: Cid,
        block: Option<Cid>,
        known: usize,
    ) -> Result<bool, BlobError> {
        let dial = self.streams.connect(node);
        if self.peer_info.has_failed(&node) {
            if timeout(OFFLINE_PATIENCE, dial).await != Ok(true) {
                return Ok(false);
            }
        } else if !dial.await {
            self.peer_info.mark_offline(node);
            return Ok(false);
        }
        if self.count_manifests(object, &[node]).await? > known {
            return Ok(true);
        }
        let Some(block) = block else { return Ok(false) };
        match self.exchange.fetch_all(&[block], &[node]).await {
            Err(FetchError::Store(error)) => Err(error),
            fetched => Ok(fetched.is_ok()),
        }
    }

    async fn count_manifests(&self, object: Cid, ask: &[PublicKey]) -> Result<usize, BlobError> {
        match self.shard_manager.find(object, ask).await {
            Err(erasure::Error::Store(error)) => Err(error),
            found => Ok(found.map_or(0, |found| found.len())),
        }
    }
}
