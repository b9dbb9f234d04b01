//! One fetch: decides which peer to ask for which block.

use super::{
    engine::Engine,
    inbox::{Inbox, ReceivedBlock},
    peer::Request,
};
use crate::exchange::{FetchError, Refusal};
use identity::PublicKey;
use objects::{Checked, Cid};
use protocol::{Time, port::StreamError};
use std::{
    collections::{BTreeMap, HashSet, btree_map::Entry},
    sync::Arc,
};

/// Maximum number of peers that are asked at the same time whether they have a block.
const MAX_PROBES: usize = 16;

/// The state of a peer in this fetch.
struct SessionPeer {
    peer: PublicKey,
    /// Whether the peer sent a block or said that it has one.
    useful: bool,
    /// Whether the peer was silent for too long.
    slow: bool,
    /// Why the peer is not asked any more.
    refusal: Option<Refusal>,
    /// Blocks that the peer was asked for and has not answered yet.
    outstanding: usize,
    /// Since when the peer owes the next answer.
    since: Time,
    /// When the peer was last asked again.
    again: Time,
}

/// A block that the fetch wants.
#[derive(Default)]
struct Want {
    /// The peer that was last asked for the block.
    at: Option<PublicKey>,
    /// Peers that say that they have the block.
    have: HashSet<PublicKey>,
    /// Peers that say that they do not have it.
    lack: HashSet<PublicKey>,
    /// All peers that were asked about it.
    requested: HashSet<PublicKey>,
}

/// A fetch. Dropping it cancels all its requests.
pub(super) struct Session {
    engine: Arc<Engine>,
    inbox: Arc<Inbox>,
    peers: Vec<SessionPeer>,
    /// Sorted by CID, so that equal fetches behave the same.
    wants: BTreeMap<Cid, Want>,
}

impl Session {
    pub(super) fn new(engine: Arc<Engine>, from: &[PublicKey]) -> Self {
        let me = engine.streams.me();
        let now = engine.clock.now();
        let mut peers: Vec<SessionPeer> = Vec::new();
        for peer in from {
            if *peer != me && peers.iter().all(|peer_state| peer_state.peer != *peer) {
                peers.push(SessionPeer::new(*peer, now));
            }
        }
        let inbox = engine.register(peers.iter().map(|peer_state| peer_state.peer).collect());
        Self { engine, inbox, peers, wants: BTreeMap::new() }
    }

    /// Number of blocks that are requested.
    pub(super) fn open(&self) -> usize {
        self.wants.len()
    }

    /// Requests a block. One of the next calls of [`Self::next`] returns it.
    pub(super) fn want(&mut self, cid: Cid) {
        if let Entry::Vacant(new) = self.wants.entry(cid) {
            new.insert(Want::default());
            self.engine.add_interest(cid, &self.inbox);
        }
    }

    /// Waits for the next block. The future can be dropped and called again without loss.
    ///
    /// # Errors
    /// [`FetchError::NotFound`] as soon as no peer is left that could have one of the blocks.
    pub(super) async fn next(&mut self) -> Result<Checked, FetchError> {
        loop {
            while let Some(arrived) = self.inbox.next_block() {
                if let Some(found) = self.arrived(arrived) {
                    return Ok(found);
                }
            }
            self.process_events();
            self.check_silent_peers();
            self.assign()?;
            let clock = self.engine.clock.clone();
            let end = clock.until(self.deadline());
            tokio::select! {
                () = self.inbox.wake.notified() => {}
                () = end => {}
            }
        }
    }

    fn arrived(&mut self, arrived: ReceivedBlock) -> Option<Checked> {
        let ReceivedBlock { peer, block } = arrived;
        let cid = block.block().cid;
        let want = self.wants.remove(&cid)?;
        if self.engine.remove_interest(&cid, &self.inbox) {
            for other in want.requested.iter().filter(|other| **other != peer) {
                self.engine.request(*other, cid, Request::Cancel);
            }
        }
        self.reduce_outstanding(want.at);
        let now = self.engine.clock.now();
        if let Some(peer_state) = self.peer_state(&peer) {
            peer_state.useful = true;
            peer_state.slow = false;
            peer_state.since = now;
        }
        Some(block)
    }

    fn process_events(&mut self) {
        let events = self.inbox.take_events();
        let now = self.engine.clock.now();
        if events.closed {
            for peer in self.inbox.clone().peers.iter() {
                self.drop_peer(*peer, Refusal::Unreachable(StreamError::Closed));
            }
        }
        for ((peer, cid), here) in events.presences {
            if let Some(peer_state) = self.peer_state(&peer) {
                peer_state.since = now;
                peer_state.useful |= here;
            }
            let Some(want) = self.wants.get_mut(&cid) else { continue };
            if here {
                want.have.insert(peer);
                continue;
            }
            want.lack.insert(peer);
            want.have.remove(&peer);
            if want.at == Some(peer) {
                let at = want.at.take();
                self.reduce_outstanding(at);
            }
        }
        for (peer, refusal) in events.faults {
            self.drop_peer(peer, refusal);
        }
    }

    /// Stops asking a peer.
    fn drop_peer(&mut self, peer: PublicKey, refusal: Refusal) {
        let Some(peer_state) = self.peer_state(&peer) else { return };
        peer_state.refusal.get_or_insert(refusal);
        peer_state.outstanding = 0;
        for (cid, want) in &mut self.wants {
            if want.requested.remove(&peer) {
                self.engine.request(peer, *cid, Request::Cancel);
            }
            if want.at == Some(peer) {
                want.at = None;
            }
        }
    }

    /// Asks silent peers again, or moves their blocks to other peers, and gives up on peers that
    /// were silent for too long. Asking again is necessary because some peers drop requests that do
    /// not fit their queue.
    fn check_silent_peers(&mut self) {
        let now = self.engine.clock.now();
        let (again_ms, patience_ms) =
            (self.engine.config.fetch_again_ms, self.engine.config.fetch_patience_ms);
        for at in 0..self.peers.len() {
            let peer_state = &self.peers[at];
            if peer_state.outstanding == 0 || peer_state.refusal.is_some() {
                continue;
            }
            let peer = peer_state.peer;
            let silent_ms = now.since_ms(self.last_activity(peer_state));
            if silent_ms >= patience_ms {
                let refusal = Refusal::Broken(format!("nothing arrived for {patience_ms} ms"));
                self.drop_peer(peer, refusal);
            } else if silent_ms >= again_ms && now.since_ms(peer_state.again) >= again_ms {
                self.peers[at].slow = true;
                self.peers[at].again = now;
                self.ask_again(peer);
            }
        }
    }

    fn ask_again(&mut self, peer: PublicKey) {
        let owed: Vec<Cid> =
            self.wants.iter().filter(|(_, want)| want.at == Some(peer)).map(|(c, _)| *c).collect();
        for cid in owed {
            let other = self.best(&self.wants[&cid]).filter(|other| other.peer != peer);
            if other.is_some() {
                // The first request stays valid; the block of either peer is accepted.
                if let Some(want) = self.wants.get_mut(&cid) {
                    want.at = None;
                }
                self.reduce_outstanding(Some(peer));
            } else {
                self.engine.request(peer, cid, Request::Block);
            }
        }
    }

    /// Chooses a peer for each block that is not requested from any.
    fn assign(&mut self) -> Result<(), FetchError> {
        let now = self.engine.clock.now();
        let free: Vec<Cid> =
            self.wants.iter().filter(|(_, want)| want.at.is_none()).map(|(cid, _)| *cid).collect();
        for cid in free {
            let Some(best) = self.best(&self.wants[&cid]) else { return Err(self.not_found(cid)) };
            let (peer, known) = (best.peer, best.rank(&self.wants[&cid]) < Rank::Unknown);
            if !known {
                self.probe(cid, peer);
            }
            let peer_state = self.peer_state(&peer).expect("it was chosen just now");
            if peer_state.outstanding == 0 {
                peer_state.since = now;
                peer_state.again = now;
            }
            peer_state.outstanding += 1;
            if let Some(want) = self.wants.get_mut(&cid) {
                want.at = Some(peer);
                want.requested.insert(peer);
            }
            self.engine.request(peer, cid, Request::Block);
        }
        Ok(())
    }

    /// Asks other peers whether they have the block, because none is known to have it.
    fn probe(&mut self, cid: Cid, but: PublicKey) {
        let Some(want) = self.wants.get_mut(&cid) else { return };
        let others = self.peers.iter().filter(|peer_state| {
            peer_state.refusal.is_none()
                && peer_state.peer != but
                && !want.requested.contains(&peer_state.peer)
        });
        let others: Vec<_> = others.map(|peer_state| peer_state.peer).take(MAX_PROBES).collect();
        for peer in others {
            want.requested.insert(peer);
            self.engine.request(peer, cid, Request::Have);
        }
    }

    /// The best peer for a block: one that has it, or one that sent other blocks, or any other;
    /// among equals the one with the fewest outstanding blocks.
    fn best(&self, want: &Want) -> Option<&SessionPeer> {
        let possible = self.peers.iter().filter(|peer_state| {
            peer_state.refusal.is_none() && !want.lack.contains(&peer_state.peer)
        });
        possible.min_by_key(|peer_state| (peer_state.rank(want), peer_state.outstanding))
    }

    fn not_found(&self, cid: Cid) -> FetchError {
        let tried = self.peers.iter().map(|peer_state| {
            (peer_state.peer, peer_state.refusal.clone().unwrap_or(Refusal::Missing))
        });
        FetchError::NotFound { cid, tried: tried.collect() }
    }

    /// When a peer with outstanding blocks last sent something.
    fn last_activity(&self, peer_state: &SessionPeer) -> Time {
        self.engine
            .last_received(&peer_state.peer)
            .map_or(peer_state.since, |last_received| last_received.max(peer_state.since))
    }

    /// When to check the peers again, even if nothing arrives.
    fn deadline(&self) -> Time {
        let config = &self.engine.config;
        let owing = self.peers.iter().filter(|c| c.outstanding > 0 && c.refusal.is_none());
        let next = owing.map(|peer_state| {
            let sign = self.last_activity(peer_state);
            let again = sign.max(peer_state.again).after_ms(config.fetch_again_ms);
            again.min(sign.after_ms(config.fetch_patience_ms))
        });
        let now = self.engine.clock.now();
        next.min().unwrap_or(now.after_ms(config.fetch_patience_ms)).max(now.after_ms(1))
    }

    fn peer_state(&mut self, peer: &PublicKey) -> Option<&mut SessionPeer> {
        self.peers.iter_mut().find(|peer_state| peer_state.peer == *peer)
    }

    /// Decrements the outstanding blocks of a peer.
    fn reduce_outstanding(&mut self, at: Option<PublicKey>) {
        if let Some(peer_state) = at.and_then(|peer| self.peer_state(&peer)) {
            peer_state.outstanding = peer_state.outstanding.saturating_sub(1);
        }
    }
}

/// How promising a peer is, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Has,
    Useful,
    Unknown,
    Slow,
}

impl SessionPeer {
    fn new(peer: PublicKey, now: Time) -> Self {
        let (useful, slow, refusal, outstanding) = (false, false, None, 0);
        Self { peer, useful, slow, refusal, outstanding, since: now, again: now }
    }

    fn rank(&self, want: &Want) -> Rank {
        match () {
            () if self.slow => Rank::Slow,
            () if want.have.contains(&self.peer) => Rank::Has,
            () if self.useful => Rank::Useful,
            () => Rank::Unknown,
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        for (cid, want) in std::mem::take(&mut self.wants) {
            if self.engine.remove_interest(&cid, &self.inbox) {
                for peer in want.requested {
                    self.engine.request(peer, cid, Request::Cancel);
                }
            }
        }
        self.engine.unregister(&self.inbox);
    }
}
