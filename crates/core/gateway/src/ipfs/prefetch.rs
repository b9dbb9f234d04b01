//! Fetches blocks from the node, a few ahead of the one that the response needs next.

use super::http_error::HttpError;
use api::NodeApi;
use axum::{body::Bytes, http::StatusCode};
use objects::Cid;
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};
use tokio::task::JoinSet;

/// The number of blocks that are fetched at the same time, and at most held in memory.
pub(crate) const PREFETCH_BLOCKS: usize = 8;

type Fetched = Result<Bytes, HttpError>;

/// Fetches blocks from the node, each with a time limit of its own.
#[derive(Clone)]
pub(crate) struct BlockSource {
    pub(crate) api: Arc<dyn NodeApi>,
    pub(crate) limit: Duration,
}

impl BlockSource {
    /// Fetches one block. The caller must check it against its CID.
    pub(super) async fn block(&self, cid: Cid) -> Fetched {
        match tokio::time::timeout(self.limit, self.api.blob(cid)).await {
            Ok(fetched) => fetched.map_err(HttpError::from),
            Err(_) => Err(HttpError::timeout(format!("{cid} did not arrive in time"))),
        }
    }
}

/// Fetches the blocks of a traversal in its order. Fetches go on while the client reads, so a slow
/// client does not use up their time limit. Dropping the prefetcher cancels them.
pub(crate) struct Prefetcher {
    source: BlockSource,
    in_flight: HashSet<Cid>,
    running: JoinSet<(Cid, Fetched)>,
    ready: HashMap<Cid, Fetched>,
}

impl Prefetcher {
    pub(crate) fn new(source: BlockSource) -> Self {
        let (in_flight, ready) = (HashSet::new(), HashMap::new());
        Self { source, in_flight, running: JoinSet::new(), ready }
    }

    /// Returns the first of the wanted blocks, and starts to fetch the following ones.
    pub(crate) async fn first(&mut self, wanted: &[Cid]) -> Fetched {
        let window = &wanted[..wanted.len().min(PREFETCH_BLOCKS)];
        let Some(first) = window.first().copied() else {
            return Err(HttpError::bad_request("nothing is wanted"));
        };
        // Drops blocks that the traversal no longer wants, because it has met them before.
        self.ready.retain(|cid, _| window.contains(cid));
        for cid in window.iter().copied() {
            if self.running.len() + self.ready.len() < PREFETCH_BLOCKS || cid == first {
                self.start_fetch(cid);
            }
        }
        loop {
            if let Some(fetched) = self.ready.remove(&first) {
                return fetched;
            }
            match self.running.join_next().await {
                Some(Ok((cid, fetched))) => {
                    self.in_flight.remove(&cid);
                    self.ready.insert(cid, fetched);
                }
                Some(Err(error)) => {
                    let message = format!("a fetch ended early: {error}");
                    return Err(HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, message));
                }
                // The block was fetched and dropped in between: fetch it again.
                None => self.start_fetch(first),
            }
        }
    }

    fn start_fetch(&mut self, cid: Cid) {
        if !self.ready.contains_key(&cid) && self.in_flight.insert(cid) {
            let source = self.source.clone();
            self.running.spawn(async move { (cid, source.block(cid).await) });
        }
    }
}
