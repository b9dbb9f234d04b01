//! Reads and puts on a store that has tiers.

use super::{
    super::{
        Store, prepared_blob::PreparedBlob, reader::GetSome, recent_blobs, shares, writer::Put,
    },
    BlockState, Recalled,
};
use crate::exchange::Serve;
use bytes::Bytes;
use identity::PublicKey;
use objects::Cid;
use protocol::port::{Answer, BlobError, Blobs};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

/// A read recalls this much of the blocks that it names, even if it returns fewer.
const READ_AHEAD_BYTES: u64 = 32 << 20;
/// How long a peer's read waits for a tier. Peers give up after 15 seconds.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a read waits for a node that is starting.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Other puts may take the room that was made for one.
const MAX_PUT_TRIES: usize = 256;

/// For whom a handle of the store acts. Traffic with a tier can cost its owner money.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Recalls cold blocks. New blocks may move to a tier even before anything pins them.
    Owner,
    /// Recalls cold blocks. New blocks move only as part of the owner's content.
    Cache,
    /// Recalls only the blocks that this node may ask for.
    Peer(PublicKey),
    /// Treats cold blocks as missing.
    HotOnly,
}

/// Adds recalls to the gate of an exchange.
pub struct RecallingGate(pub Store, pub Arc<dyn Serve>);

impl Serve for RecallingGate {
    fn may_serve(&self, peer: PublicKey, cid: &Cid) -> bool {
        self.1.may_serve(peer, cid)
    }

    fn ready(&self, peer: PublicKey) -> Answer<'_, ()> {
        self.1.ready(peer)
    }

    fn blobs_for(&self, peer: PublicKey) -> Option<Arc<dyn Blobs>> {
        Some(Arc::new(self.0.with_access(Access::Peer(peer))))
    }
}

impl Store {
    /// Another handle of this store.
    pub fn with_access(&self, access: Access) -> Self {
        Self(self.0.clone(), access)
    }

    pub(in crate::store) fn sees_cold(&self) -> bool {
        self.1 != Access::HotOnly && self.0.shared.cold.is_enabled()
    }

    pub(in crate::store) async fn note_uses(&self, cids: &[Cid], is_own: bool) {
        let shared = &self.0.shared;
        if shared.cold.is_enabled()
            && shared.cold.note_uses(cids, shared.now_ms(), is_own)
            && let Err(error) = self.save_uses().await
        {
            tracing::warn!(%error, "the latest reads of blocks were not recorded");
        }
    }

    /// Writes a put, and waits for room if the store is full.
    pub(in crate::store) async fn write_or_evict(&self, put: Put) -> Result<(), BlobError> {
        let Some(tiering) = self.tiering() else { return self.0.write(put).await };
        for blobs in shares(put.blobs, self.step_bytes() as usize, |blob| blob.bytes.len()) {
            let bytes = blobs.iter().map(PreparedBlob::record_bytes).sum();
            for tries in 1.. {
                let small = recent_blobs::copy_small(blobs.iter().map(|it| (&it.cid, &it.bytes)));
                let Err(error) = self.0.write(Put { blobs: blobs.clone(), small }).await else {
                    break;
                };
                let is_full = matches!(error, BlobError::Quota { .. } | BlobError::Full { .. });
                if !is_full || tries == MAX_PUT_TRIES || !tiering.make_room(bytes).await? {
                    return Err(error);
                }
            }
            let cids: Vec<_> = blobs.iter().map(|blob| blob.cid).collect();
            self.note_uses(&cids, self.1 == Access::Owner).await;
        }
        Ok(())
    }

    /// What one read or put may bring into the store at a time.
    fn step_bytes(&self) -> u64 {
        match self.config().quota_bytes {
            0 => READ_AHEAD_BYTES,
            quota_bytes => READ_AHEAD_BYTES.min(quota_bytes / 8),
        }
    }

    pub(in crate::store) async fn read_some(
        self,
        some: GetSome,
    ) -> Result<Vec<Option<Bytes>>, BlobError> {
        if !self.0.shared.cold.is_enabled() {
            return self.0.read_some(some).await;
        }
        let (cids, limit_bytes) = (some.cids.clone(), some.limit_bytes);
        let mut found = self.0.read_some(some).await?;
        if self.sees_cold() && found.contains(&None) {
            found = self.read_cold(&cids, found, limit_bytes).await?;
        }
        let read = cids.iter().zip(&found).filter(|(_, bytes)| bytes.is_some());
        let read: Vec<_> = read.map(|(cid, _)| *cid).collect();
        self.note_uses(&read, false).await;
        Ok(found)
    }

    /// Fills the gaps in a read from the packs. It fails only if the first block does.
    pub(in crate::store) async fn read_cold(
        &self,
        cids: &[Cid],
        hot: Vec<Option<Bytes>>,
        limit_bytes: usize,
    ) -> Result<Vec<Option<Bytes>>, BlobError> {
        let (mut states, mut cold_bytes) = (Vec::new(), 0);
        for block in self.states(cids.to_vec()).await? {
            cold_bytes += if block.is_cold() { block.size_bytes } else { 0 };
            states.push(block);
            if cold_bytes >= self.step_bytes() {
                break;
            }
        }
        let mut recalls = self.start_recalls(&states).await?;
        let deadline = Instant::now() + PEER_TIMEOUT;
        let (mut found, mut size_bytes) = (Vec::new(), 0);
        for (block, bytes) in states.iter().zip(hot) {
            size_bytes += block.size_bytes as usize;
            if size_bytes > limit_bytes && !found.is_empty() {
                break;
            }
            let recall = recalls.get_mut(&block.cid).and_then(Vec::pop);
            found.push(match (bytes, recall) {
                (Some(bytes), _) => Some(bytes),
                // Another read has recalled it in the meantime.
                (None, None) if block.is_hot() => self.get(block.cid).await?,
                (None, None) => None,
                // The exchange cannot carry a cause. The tier's status has it.
                (None, Some(recall)) if matches!(self.1, Access::Peer(_)) => {
                    timeout_at(deadline, recall).await.ok().and_then(Result::ok)
                }
                (None, Some(recall)) => match recall.await {
                    Err(_) if !found.is_empty() => break,
                    recalled => Some(recalled?),
                },
            });
            if found.last() == Some(&None) {
                size_bytes -= block.size_bytes as usize;
            }
        }
        Ok(found)
    }

    /// One recall for each time that a cold block occurs.
    async fn start_recalls(
        &self,
        blocks: &[BlockState],
    ) -> Result<HashMap<Cid, Vec<Recalled>>, BlobError> {
        let mut cold: Vec<_> = blocks.iter().filter(|block| block.is_cold()).cloned().collect();
        let mut recalls = HashMap::<_, Vec<_>>::new();
        if cold.is_empty() {
            return Ok(recalls);
        }
        let mut attached = self.0.shared.tiering.subscribe();
        let has_started = timeout(START_TIMEOUT, attached.wait_for(Option::is_some)).await.is_ok();
        let tiering = self.tiering().filter(|_| has_started).ok_or_else(|| {
            BlobError::Tier("the content is in a tier, and the node is starting or stopping".into())
        })?;
        if let Access::Peer(peer) = self.1 {
            cold = tiering.permitted(Some(peer), cold).await;
        }
        for (block, recall) in cold.iter().zip(tiering.recall(cold.clone())) {
            recalls.entry(block.cid).or_default().push(recall);
        }
        Ok(recalls)
    }
}
