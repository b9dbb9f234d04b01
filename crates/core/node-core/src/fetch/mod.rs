//! Fetches content that the store lacks: from members, from IPFS peers, or from shards.

mod blocks;
mod graph;
mod search;

pub use blocks::FetchOptions;
pub use graph::ObjectError;

use crate::{
    chain::Chain, errors::store_error, ipfs::Ipfs, peer_info_cache::PeerInfoCache, sources::sources,
};
use api::ApiError;
use bytes::Bytes;
use concurrency::lock;
use identity::PublicKey;
use objects::Cid;
use protocol::port::{Blobs, Streams};
use std::sync::{Arc, Mutex};
use storage::{
    Store,
    erasure::{self, ShardManager, Wanted},
    exchange::{FetchError, Fetcher},
};

const MAX_SOURCES: usize = 32;
/// Protected objects that are searched for a lost block.
const MAX_OBJECTS: usize = 256;

/// Cheap to clone.
#[derive(Clone)]
pub struct ObjectFetcher {
    pub store: Store,
    pub chain: Chain,
    /// Fetches from members.
    pub exchange: Fetcher,
    /// Other machines. Further executors of this process are not among them: they share this store.
    pub streams: Arc<dyn Streams>,
    /// The client for IPFS peers, if the owner enabled it.
    pub ipfs: Option<Ipfs>,
    /// Keeps the shards of protected objects.
    pub shard_manager: ShardManager,
    pub peer_info: PeerInfoCache,
    /// The nodes at which the last searches succeeded.
    pub found_at: Arc<Mutex<Vec<PublicKey>>>,
}

impl ObjectFetcher {
    /// Returns the CIDs of `cids` that the store has, including damaged ones, which may yet be
    /// repaired.
    pub async fn only_stored(
        &self,
        cids: impl IntoIterator<Item = Cid>,
    ) -> Result<Vec<Cid>, ApiError> {
        let cids: Vec<_> = cids.into_iter().collect();
        let is_here = self.store.knows(cids.clone()).await.map_err(store_error)?;
        Ok(cids.into_iter().zip(is_here).filter_map(|(cid, here)| here.then_some(cid)).collect())
    }

    /// Returns a block: from the store, from members, from IPFS peers, or recovered from the shards
    /// of a protected object.
    pub async fn block(&self, cid: Cid) -> Result<Bytes, FetchError> {
        let peers = self.peers();
        let mut fetched = self.exchange.fetch(cid, &peers).await;
        if let (Err(FetchError::NotFound { .. }), Some(ipfs)) = (&fetched, &self.ipfs) {
            fetched = ipfs.fetch(cid).await;
        }
        match &fetched {
            Err(FetchError::NotFound { .. }) => match self.recover_or_search(cid, &peers).await? {
                Some(block) => Ok(block),
                None => fetched,
            },
            _ => fetched,
        }
    }

    /// Gets a block that `peers` lack: from shards, or from any other member.
    async fn recover_or_search(
        &self,
        cid: Cid,
        peers: &[PublicKey],
    ) -> Result<Option<Bytes>, FetchError> {
        let recovered = self.recover_block(cid, peers).await?;
        if recovered.is_some() || !self.search(cid, Some(cid), peers).await? {
            return Ok(recovered);
        }
        let peers = self.peers();
        match self.exchange.fetch(cid, &peers).await {
            Err(FetchError::NotFound { .. }) => self.recover_block(cid, &peers).await,
            fetched => fetched.map(Some),
        }
    }

    /// Recovers a block of a protected object that no peer has any more, if enough shards are left.
    async fn recover_block(
        &self,
        cid: Cid,
        peers: &[PublicKey],
    ) -> Result<Option<Bytes>, FetchError> {
        // The block may be the root of an object that other nodes protected.
        let found_manifests = match self.shard_manager.find(cid, peers).await {
            Ok(found_manifests) => found_manifests.into_iter().map(|one| one.manifest).collect(),
            Err(erasure::Error::Store(error)) => return Err(error.into()),
            Err(_) => Vec::new(),
        };
        let own_manifests =
            self.shard_manager.manifests().into_iter().map(|(manifest, _)| manifest);
        for manifest in found_manifests.into_iter().chain(own_manifests).take(MAX_OBJECTS) {
            match self.shard_manager.recover(manifest, Wanted::Block(cid), peers).await {
                Ok(_) => return Ok(self.store.get(cid).await?),
                Err(erasure::Error::Store(error)) => return Err(error.into()),
                Err(erasure::Error::Unknown(_)) => {}
                Err(error) => {
                    tracing::warn!(%cid, %manifest, %error, "a block cannot be recovered for now")
                }
            }
        }
        Ok(None)
    }

    /// The connected members to ask for blocks.
    fn peers(&self) -> Vec<PublicKey> {
        let (connected, mut first) = (self.streams.peers(), lock(&self.found_at).clone());
        first.retain(|node| connected.contains(node));
        sources(&self.chain, self.streams.me(), connected, &first, MAX_SOURCES)
    }
}
