//! One fetch: asks peers in turn, and the next one as well while the earlier ones are silent.
//!
//! The connection to a dead peer stays open for seconds, and a fetch cannot tell that peer from a
//! slow one. So a request to a silent peer continues beside the next request, and the first answer
//! counts.

use super::{
    Refusal,
    fetcher::{FetchError, Inner, read_all},
    request::{OpenStream, Reply, request},
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future, stream::FuturesUnordered};
use identity::PublicKey;
use objects::Cid;
use protocol::port::BlobError;
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// Silence after which a session asks one more peer. It doubles each time, so that a session on a
/// slow network soon stops asking twice.
const FIRST_HEDGE_MS: u64 = 200;
/// Requests of one session that run at once.
const MAX_REQUESTS: usize = 4;

/// A fetch with its list of peers. A peer that fails is not asked again, unless it only lacked a
/// blob. No request waits for a stream while it holds one, so sessions cannot wait for each other
/// in a circle.
pub(super) struct Session {
    inner: Arc<Inner>,
    peers: Vec<PublicKey>,
    /// The stream that completed the previous load.
    open: Option<OpenStream>,
    /// The last refusal of each peer.
    refused: HashMap<PublicKey, Refusal>,
    hedge_ms: u64,
}

impl Session {
    pub(super) fn new(inner: Arc<Inner>, from: &[PublicKey]) -> Self {
        let me = inner.streams.me();
        let mut peers: Vec<PublicKey> = Vec::new();
        for peer in from {
            if *peer != me && !peers.contains(peer) {
                peers.push(*peer);
            }
        }
        Self { inner, peers, open: None, refused: HashMap::new(), hedge_ms: FIRST_HEDGE_MS }
    }

    /// The bytes of distinct blobs, from the store or from peers. Blobs from peers are checked and
    /// stored.
    pub(super) async fn load(&mut self, cids: &[Cid]) -> Result<HashMap<Cid, Bytes>, FetchError> {
        let mut found = HashMap::with_capacity(cids.len());
        let (stored, tier_error) = match read_all(&*self.inner.blobs, cids).await {
            // Peers may have what a tier does not deliver. If not, the tier is the cause.
            Err(error @ BlobError::Tier(_)) => (Vec::new(), Some(error)),
            stored => (stored?, None),
        };
        for (cid, bytes) in cids.iter().zip(stored) {
            if let Some(bytes) = bytes {
                found.insert(*cid, bytes);
            }
        }
        let wants: Vec<_> = cids.iter().filter(|cid| !found.contains_key(cid)).copied().collect();
        if !wants.is_empty() {
            let asked = self.ask_peers(wants, &mut found).boxed().await;
            asked.map_err(|error| tier_error.map_or(error, FetchError::Store))?;
        }
        Ok(found)
    }

    async fn ask_peers(
        &mut self,
        mut wants: Vec<Cid>,
        found: &mut HashMap<Cid, Bytes>,
    ) -> Result<(), FetchError> {
        let (inner, has_received) = (self.inner.clone(), AtomicBool::new(false));
        let mut unasked = self.peers_to_ask().into_iter();
        // The peers of the running requests, the oldest first.
        let (mut requests, mut awaited) = (FuturesUnordered::new(), Vec::new());
        let mut asks_next = true;
        while let Some(cid) = wants.first().copied() {
            if asks_next && let Some(peer) = unasked.next() {
                let open = self.open.take().filter(|open| open.peer() == peer);
                requests.push(request(&inner, peer, open, wants.clone(), &has_received));
                awaited.push(peer);
            }
            let hedge = match unasked.len() > 0 && awaited.len() < MAX_REQUESTS {
                true => inner.clock.pause(self.hedge_ms),
                false => future::pending().boxed(),
            };
            let reply = match future::select(requests.next(), hedge).await {
                future::Either::Left((reply, _)) => reply,
                future::Either::Right(_) => {
                    asks_next = !has_received.swap(false, Ordering::Relaxed);
                    self.hedge_ms = self.hedge_ms.saturating_mul(if asks_next { 2 } else { 1 });
                    continue;
                }
            };
            let Some(Reply { peer, mut blocks, end }) = reply else {
                return Err(self.not_found(cid));
            };
            blocks.retain(|new| !found.contains_key(&new.block().cid));
            found.extend(blocks.iter().map(|new| (new.block().cid, new.block().bytes.clone())));
            wants.retain(|cid| !found.contains_key(cid));
            match end {
                Ok(open) if wants.is_empty() => {
                    self.open = Some(open);
                    inner.record_overtaking(peer, awaited.iter().take_while(|slow| **slow != peer));
                }
                Ok(_) => drop(self.refused.insert(peer, Refusal::Missing)),
                Err(refusal) => drop(self.refused.insert(peer, refusal)),
            }
            awaited.retain(|other| *other != peer);
            if wants.is_empty() {
                requests.clear();
            }
            if !blocks.is_empty() {
                inner.blobs.put_checked(blocks).await?;
            }
            // The bytes of this reply say nothing about the requests that still run.
            has_received.store(false, Ordering::Relaxed);
            asks_next = true;
        }
        Ok(())
    }

    /// The peers that have not failed, in the caller's order, but those that were silent lately last.
    fn peers_to_ask(&self) -> Vec<PublicKey> {
        let has_failed = |peer: &PublicKey| self.refused.get(peer).is_some_and(Refusal::is_final);
        let mut peers: Vec<_> = self.peers.iter().copied().filter(|p| !has_failed(p)).collect();
        self.inner.move_overtaken_last(&mut peers);
        peers
    }

    fn not_found(&self, cid: Cid) -> FetchError {
        let refusal = |peer: &PublicKey| Some((*peer, self.refused.get(peer)?.clone()));
        FetchError::NotFound { cid, tried: self.peers.iter().filter_map(refusal).collect() }
    }
}
