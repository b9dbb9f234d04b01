//! One fetch: asks peers in turn, and the next one as well while the earlier ones are silent.
//!
//! The connection to a dead peer stays open for seconds, and a fetch cannot tell that peer from a
//! slow one. So a request to a silent peer continues beside the next request, and the first answer
//! counts.

use super::{
    FetchError, Fetcher, Refusal,
    arrivals::{Arrivals, Goal},
    claims::CLAIM_LIFETIME,
    detour::Detour,
    peer::{Peer, total_bytes},
    request::{Reply, request},
};
use bytes::Bytes;
use concurrency::{get_mut, lock};
use futures::{FutureExt, StreamExt, future, stream::FuturesUnordered};
use identity::PublicKey;
use objects::Cid;
use protocol::port::StreamError;
use std::{
    collections::HashMap,
    mem,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// Silence after which a session asks one more peer. It doubles each time, so that a session on a
/// slow network soon stops asking twice.
const FIRST_HEDGE_MS: u64 = 200;
/// The same for large blobs, which cost more if they come twice.
const FIRST_BULK_HEDGE_MS: u64 = 2_000;
/// Requests of one session that run at once.
const MAX_REQUESTS: usize = 4;
/// A session also asks one more peer if the others have been slower than this for so long.
const MIN_BYTES_PER_S: u64 = 32_000;
const SLOW_TIME_S: u64 = 10;
/// How long a session waits for blobs that come from another of its peers than the first.
const OTHER_SOURCE_PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A fetch with its list of peers. A peer that fails is not asked again, unless it only lacked a
/// blob. No session waits for a stream or a claim while it holds one, so sessions cannot wait for
/// each other in a circle.
pub(super) struct Session<'a> {
    fetcher: &'a Fetcher,
    peers: Vec<PublicKey>,
    /// The last refusal of each peer.
    refused: HashMap<PublicKey, Refusal>,
    hedge_ms: u64,
    pub(super) is_bulk: bool,
    /// Other peers that may have the blobs. The session takes one, and asks it first until it lacks
    /// a blob.
    pub(super) candidates: Option<&'a Mutex<Vec<PublicKey>>>,
    holder: Option<PublicKey>,
}

impl<'a> Session<'a> {
    pub(super) fn new(fetcher: &'a Fetcher, from: &[PublicKey]) -> Self {
        let me = fetcher.inner.streams.me();
        let mut peers: Vec<PublicKey> = Vec::new();
        for peer in from {
            if *peer != me && !peers.contains(peer) {
                peers.push(*peer);
            }
        }
        let refused = HashMap::new();
        Self {
            fetcher,
            peers,
            refused,
            hedge_ms: FIRST_HEDGE_MS,
            is_bulk: false,
            candidates: None,
            holder: None,
        }
    }

    /// Gets distinct blobs, at most those of one request: from the store, from another fetch that
    /// has claimed them, or from peers.
    pub(super) async fn get(
        &mut self,
        cids: &[Cid],
        goal: Goal<'_>,
    ) -> Result<HashMap<Cid, Bytes>, FetchError> {
        let inner = &*self.fetcher.inner;
        let mut arrivals = Arrivals::new(self.fetcher, goal);
        let source = self.peers.first().copied().unwrap_or_else(|| inner.streams.me());
        let start = Instant::now();
        let mut wants = cids.to_vec();
        let mut failure = None;
        while !wants.is_empty() {
            // Another job's home must not hold this fetch up by sending the same blob slowly.
            let waits_for = |peer: &PublicKey| match self.peers.iter().position(|own| own == peer) {
                Some(0) => true,
                Some(_) => start.elapsed() < OTHER_SOURCE_PATIENCE,
                None => !self.peers.is_empty() && start.elapsed() < CLAIM_LIFETIME,
            };
            let (claim, mut awaited) = inner.claims.claim(&wants, source, waits_for);
            arrivals.look_in_store(&wants).await?;
            let own = arrivals.missing(&claim.cids);
            if !own.is_empty() {
                match claim.renew_during(self.download(&own, &arrivals, start).boxed()).await {
                    Err(FetchError::NotFound { cid, tried }) => {
                        claim.fail(&tried);
                        failure.get_or_insert(FetchError::NotFound { cid, tried });
                    }
                    result => result?,
                }
            }
            drop(claim);
            awaited.retain(|(cid, _)| !arrivals.has(cid));
            if let Some((_, transfer)) = awaited.first() {
                self.refused.extend(transfer.wait().await.iter().cloned());
            }
            wants = awaited.into_iter().map(|(cid, _)| cid).collect();
        }
        match failure {
            Some(error) => Err(arrivals.tier_error.take().map_or(error, FetchError::Store)),
            None => Ok(mem::take(get_mut(&mut arrivals.found))),
        }
    }

    async fn download(
        &mut self,
        wants: &[Cid],
        arrivals: &Arrivals<'_>,
        start: Instant,
    ) -> Result<(), FetchError> {
        let Some(source) = self.peers.first().map(|first| self.fetcher.inner.peer(*first)) else {
            return Err(self.not_found(wants[0]));
        };
        let is_bulk = self.is_bulk;
        while let Some(holder) = self.holder.take().or_else(|| lock(self.candidates?).pop()) {
            let detour = Detour { source: &source, arrivals, is_bulk, is_referral: false };
            detour.ask(holder, wants).await?;
            if arrivals.missing(wants).is_empty() {
                self.holder = Some(holder);
                return Ok(());
            }
        }
        let mut accepts_referrals = self.fetcher.passes_on;
        loop {
            if let Some((source, reply)) =
                self.ask_peers(wants, accepts_referrals, arrivals).await?
            {
                let detour = Detour { source: &source, arrivals, is_bulk, is_referral: true };
                let requests = reply.referrals.iter().map(|(peer, cids)| detour.ask(*peer, cids));
                future::try_join_all(requests.collect::<Vec<_>>()).await?;
                accepts_referrals = false;
                continue;
            }
            let Some(&missing) = arrivals.missing(wants).first() else { return Ok(()) };
            let outage = source.delivered_at().unwrap_or(start).max(start).elapsed();
            if outage >= self.fetcher.patience
                || !self.refused.get(&source.key).is_some_and(is_transient)
            {
                return Err(self.not_found(missing));
            }
            sleep(RETRY_PAUSE).await;
            self.refused.retain(|_, refusal| !is_transient(refusal));
        }
    }

    /// Asks until all blobs are here or all peers have answered. Ends early with a reply that has
    /// referrals.
    async fn ask_peers(
        &mut self,
        wants: &[Cid],
        accepts_referrals: bool,
        arrivals: &Arrivals<'_>,
    ) -> Result<Option<(Arc<Peer>, Reply)>, FetchError> {
        let is_bulk = self.is_bulk;
        let mut unasked = self.peers_to_ask().into_iter();
        let mut requests = FuturesUnordered::new();
        // The peers of the running requests, the oldest first.
        let mut awaited: Vec<Arc<Peer>> = Vec::new();
        let mut asks_next = true;
        let mut asked_at = Instant::now();
        let mut received_bytes = 0;
        while !arrivals.missing(wants).is_empty() {
            if asks_next && let Some(peer) = unasked.next() {
                asked_at = Instant::now();
                received_bytes = 0;
                awaited.push(peer.clone());
                requests.push(async move {
                    let slot = peer.slot(is_bulk).await;
                    let reply = request(slot, wants, accepts_referrals, arrivals).await;
                    (peer, reply)
                });
            }
            let hedge_ms = self.hedge_ms.max(if is_bulk { FIRST_BULK_HEDGE_MS } else { 0 });
            let hedge = match unasked.len() > 0 && awaited.len() < MAX_REQUESTS {
                true => self.fetcher.inner.clock.pause(hedge_ms),
                false => future::pending().boxed(),
            };
            let earlier_bytes = total_bytes(&awaited);
            let (peer, mut reply) = match future::select(requests.next(), hedge).await {
                future::Either::Left((Some((peer, reply)), _)) => (peer, reply?),
                future::Either::Left((None, _)) => break,
                future::Either::Right(_) => {
                    let new_bytes = total_bytes(&awaited) - earlier_bytes;
                    received_bytes += new_bytes;
                    let waited_s = asked_at.elapsed().as_secs();
                    let is_slow =
                        waited_s >= SLOW_TIME_S && received_bytes < waited_s * MIN_BYTES_PER_S;
                    asks_next = new_bytes == 0 || is_slow;
                    self.hedge_ms = hedge_ms.saturating_mul(if asks_next { 2 } else { 1 });
                    continue;
                }
            };
            arrivals.keep(mem::take(&mut reply.blobs)).await?;
            self.refused.insert(peer.key, reply.failure.take().unwrap_or(Refusal::Missing));
            if !reply.referrals.is_empty() {
                return Ok(Some((peer, reply)));
            }
            if arrivals.missing(wants).is_empty() {
                peer.set_avoided(false);
                for silent in awaited.iter().take_while(|other| other.key != peer.key) {
                    silent.set_avoided(true);
                }
            }
            awaited.retain(|other| other.key != peer.key);
            asks_next = true;
        }
        Ok(None)
    }

    /// The peers that have not failed, in the caller's order, but those that were silent lately last.
    fn peers_to_ask(&self) -> Vec<Arc<Peer>> {
        let has_failed = |peer: &PublicKey| self.refused.get(peer).is_some_and(Refusal::is_final);
        let keys = self.peers.iter().filter(|peer| !has_failed(peer));
        let mut peers: Vec<_> = keys.map(|peer| self.fetcher.inner.peer(*peer)).collect();
        peers.sort_by_cached_key(|peer| peer.avoided_until());
        peers
    }

    fn not_found(&self, cid: Cid) -> FetchError {
        let refusal = |peer: &PublicKey| Some((*peer, self.refused.get(peer)?.clone()));
        FetchError::NotFound { cid, tried: self.peers.iter().filter_map(refusal).collect() }
    }
}

/// Whether an outage or overload can be the cause.
fn is_transient(refusal: &Refusal) -> bool {
    use StreamError::{Busy, Timeout, Unreachable};
    matches!(
        refusal,
        Refusal::Broken(_) | Refusal::Unreachable(Unreachable(_) | Busy(_) | Timeout(_))
    )
}
