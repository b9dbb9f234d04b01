//! Fetches blocks from a node before the reader needs them.

use crate::failure::Failure;
use api::{ApiError, NodeApi, path};
use bytes::Bytes;
use objects::Cid;
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};
use tokio::task::JoinSet;

/// The maximum number of blocks that are requested in advance.
pub const PREFETCH_BLOCKS: usize = 256;
/// Blocks in one request: as many as fit into one answer, if they are as large as those of the last
/// answer.
const REQUEST_BLOCKS: std::ops::RangeInclusive<usize> = 4..=128;
/// Requests that run at the same time.
const MAX_REQUESTS: usize = 4;
/// Bytes of fetched blocks that the reader has not taken yet. Above this nothing more is requested.
const READY_BYTES: usize = 32 << 20;

/// The CIDs of a request, and the answer.
type Response = (Vec<Cid>, Result<Vec<Bytes>, ApiError>);

/// Fetches blocks in the order in which the reader needs them, and some in advance.
pub struct Prefetcher<N> {
    node: Arc<N>,
    ready: HashMap<Cid, Bytes>,
    ready_bytes: usize,
    /// Separate tasks, so that answers are verified on other threads than the one that writes them
    /// out.
    requests: JoinSet<Response>,
    requested: HashSet<Cid>,
    /// The average size of the blocks of the last answer.
    average_bytes: usize,
    /// Blocks that are in their own CIDs, so that no node has them. Few programs write such CIDs,
    /// and each has at most 128 bytes.
    inline: HashMap<Cid, Bytes>,
    /// The last block, because some files need the same block several times in a row.
    last: Option<(Cid, Bytes)>,
}

impl<N: NodeApi> Prefetcher<N> {
    pub fn new(node: Arc<N>) -> Self {
        Self {
            node,
            ready: HashMap::new(),
            ready_bytes: 0,
            requests: JoinSet::new(),
            requested: HashSet::new(),
            average_bytes: path::BLOBS_BYTES,
            inline: HashMap::new(),
            last: None,
        }
    }

    /// Keeps a block that was in its own CID.
    pub fn keep(&mut self, cid: Cid, bytes: Bytes) {
        self.inline.insert(cid, bytes);
    }

    /// Returns the block `wanted`, and requests the `upcoming` ones in the meantime.
    pub async fn next(&mut self, wanted: Cid, upcoming: &[Cid]) -> Result<Bytes, Failure> {
        if let Some((cid, bytes)) = &self.last
            && *cid == wanted
        {
            return Ok(bytes.clone());
        }
        if let Some(bytes) = self.inline.get(&wanted) {
            return Ok(bytes.clone());
        }
        loop {
            if let Some(bytes) = self.ready.remove(&wanted) {
                self.ready_bytes -= bytes.len();
                self.request_upcoming(upcoming);
                self.last = Some((wanted, bytes.clone()));
                return Ok(bytes);
            }
            if !self.requested.contains(&wanted) {
                self.send_request(vec![wanted]);
            }
            self.request_upcoming(upcoming);
            let Some(response) = self.requests.join_next().await else { continue };
            let (cids, answer) = response.map_err(Failure::internal)?;
            self.receive(wanted, cids, answer)?;
        }
    }

    fn receive(
        &mut self,
        wanted: Cid,
        cids: Vec<Cid>,
        answer: Result<Vec<Bytes>, ApiError>,
    ) -> Result<(), Failure> {
        for cid in &cids {
            self.requested.remove(cid);
        }
        match answer {
            Ok(blocks) => {
                let bytes: usize = blocks.iter().map(Bytes::len).sum();
                self.average_bytes = bytes / blocks.len().max(1);
                for (cid, bytes) in cids.into_iter().zip(blocks) {
                    self.ready_bytes += bytes.len();
                    if let Some(before) = self.ready.insert(cid, bytes) {
                        self.ready_bytes -= before.len();
                    }
                }
                Ok(())
            }
            // A failed request for blocks that are needed later is not a failure yet.
            Err(_) if cids[0] != wanted => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Requests upcoming blocks within the limits above.
    fn request_upcoming(&mut self, upcoming: &[Cid]) {
        let per_request = path::BLOBS_BYTES / self.average_bytes.max(1);
        let per_request = per_request.clamp(*REQUEST_BLOCKS.start(), *REQUEST_BLOCKS.end());
        let new = |cid: &&Cid| {
            !self.ready.contains_key(cid)
                && !self.requested.contains(cid)
                && !self.inline.contains_key(cid)
        };
        let mut new: Vec<_> = upcoming.iter().take(PREFETCH_BLOCKS).filter(new).copied().collect();
        let mut seen = HashSet::new();
        new.retain(|cid| seen.insert(*cid));
        for few in new.chunks(per_request) {
            let has_room = self.requests.len() < MAX_REQUESTS && self.ready_bytes < READY_BYTES;
            // While other requests run, a request is only sent when it is full.
            if !has_room || (few.len() < per_request && !self.requests.is_empty()) {
                return;
            }
            self.send_request(few.to_vec());
        }
    }

    fn send_request(&mut self, cids: Vec<Cid>) {
        self.requested.extend(&cids);
        let node = self.node.clone();
        self.requests.spawn(async move {
            let answer = node.blobs(cids.clone()).await;
            (cids, answer)
        });
    }
}
