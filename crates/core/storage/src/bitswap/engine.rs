//! The shared state of bitswap, and what happens with each message.

use super::{
    Config,
    inbox::{Inbox, ReceivedBlock},
    message::{Entry, Kind, Message, Payload, Presence},
    name::block_of,
    peer::{PeerState, Request, Want, want_of},
};
use crate::exchange::{Refusal, Serve};
use bytes::Bytes;
use concurrency::lock;
use identity::PublicKey;
use objects::{Checked, Cid};
use protocol::{
    Time,
    port::{Blobs, Clock, Offence, Streams},
};
use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex},
};
use tokio::sync::{Notify, Semaphore};

/// Maximum number of peers that are remembered. When there are more, the idle ones are removed.
const MAX_PEERS: usize = 1024;
/// One unit of the memory budgets, in bytes.
const UNIT_BYTES: usize = 64 << 10;

/// The state that all tasks and fetches of one bitswap instance share.
pub(super) struct Engine {
    pub(super) blobs: Arc<dyn Blobs>,
    pub(super) streams: Arc<dyn Streams>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) gate: Arc<dyn Serve>,
    pub(super) config: Config,
    /// Memory for messages that are being read. Requests are served in order, and each peer has at
    /// most one message at a time, so no peer is starved.
    pub(super) incoming: Arc<Semaphore>,
    /// Memory for messages that are being written, with the same rules.
    pub(super) outgoing: Arc<Semaphore>,
    /// Wakes the service when a peer needs a writer.
    pub(super) to_write: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    peers: HashMap<PublicKey, PeerState>,
    /// Peers that need a writer.
    to_write: Vec<PublicKey>,
    /// The sessions that want each block.
    interested_sessions: HashMap<Cid, Vec<Arc<Inbox>>>,
    sessions: HashMap<u64, Arc<Inbox>>,
    last_session: u64,
    closed: bool,
}

impl Engine {
    pub(super) fn new(
        blobs: Arc<dyn Blobs>,
        streams: Arc<dyn Streams>,
        clock: Arc<dyn Clock>,
        gate: Arc<dyn Serve>,
        config: Config,
    ) -> Self {
        let budget = || Arc::new(Semaphore::new(config.memory_units()));
        let (incoming, outgoing) = (budget(), budget());
        let (to_write, state) = (Notify::new(), Mutex::default());
        Self { blobs, streams, clock, gate, config, incoming, outgoing, to_write, state }
    }

    /// Gives access to the state of a peer, and starts or wakes its writer if there is something to
    /// send. If there are too many peers, an idle one is removed; `None` if none is idle.
    pub(super) fn with_peer<T>(
        &self,
        key: PublicKey,
        work: impl FnOnce(&mut PeerState) -> T,
    ) -> Option<T> {
        let mut state = lock(&self.state);
        let now = self.clock.now();
        if !state.peers.contains_key(&key) {
            if state.closed {
                return None;
            }
            if state.peers.len() >= MAX_PEERS {
                let idle = state.peers.iter().filter(|(_, peer)| peer.is_idle());
                let oldest =
                    idle.min_by_key(|(_, peer)| peer.last_received).map(|(key, _)| *key)?;
                state.peers.remove(&oldest);
            }
            state.peers.insert(key, PeerState::new(now));
        }
        let State { peers, to_write, closed, .. } = &mut *state;
        let peer = peers.get_mut(&key).expect("it was inserted above");
        let result = work(peer);
        if peer.has_output() && !*closed {
            if peer.writing {
                peer.wake.notify_one();
            } else {
                peer.writing = true;
                to_write.push(key);
                self.to_write.notify_one();
            }
        }
        Some(result)
    }

    /// Takes the peers that need a writer.
    pub(super) fn to_write(&self) -> Vec<PublicKey> {
        std::mem::take(&mut lock(&self.state).to_write)
    }

    /// Marks that the writer of a peer ends. False if there is something to send: then it must
    /// continue.
    pub(super) fn stop_writing(&self, key: PublicKey) -> bool {
        let mut state = lock(&self.state);
        let Some(peer) = state.peers.get_mut(&key) else { return true };
        if peer.has_output() {
            return false;
        }
        peer.writing = false;
        true
    }

    /// Tells sessions that a peer could not be reached, so that they ask other peers.
    pub(super) fn peer_failed(
        &self,
        key: PublicKey,
        requests: Vec<(Cid, Request)>,
        refusal: &Refusal,
    ) {
        let mut state = lock(&self.state);
        let mut lost = requests;
        if let Some(peer) = state.peers.get_mut(&key) {
            lost.extend(peer.take_requests());
            peer.forget_wants();
            peer.writing = false;
        }
        let mut notified = HashSet::new();
        for (cid, request) in lost {
            let interested = state.interested_sessions.get(&cid).into_iter().flatten();
            for inbox in
                interested.filter(|inbox| request != Request::Cancel && inbox.peers.contains(&key))
            {
                if notified.insert(inbox.id) {
                    inbox.add(|events| {
                        events.faults.insert(key, refusal.clone());
                    });
                }
            }
        }
    }

    pub(super) fn request(&self, key: PublicKey, cid: Cid, request: Request) {
        if self.with_peer(key, |peer| peer.request(cid, request)).is_none() {
            let busy = Refusal::Broken("too many peers are active".into());
            self.peer_failed(key, vec![(cid, request)], &busy);
        }
    }

    /// The time of the last message from the peer.
    pub(super) fn last_received(&self, key: &PublicKey) -> Option<Time> {
        lock(&self.state).peers.get(key).map(|peer| peer.last_received)
    }

    /// Registers a new session.
    pub(super) fn register(&self, peers: Vec<PublicKey>) -> Arc<Inbox> {
        let mut state = lock(&self.state);
        state.last_session += 1;
        let inbox = Arc::new(Inbox::new(state.last_session, peers));
        if state.closed {
            inbox.add(|events| events.closed = true);
        } else {
            state.sessions.insert(inbox.id, inbox.clone());
        }
        inbox
    }

    /// Removes a session that has ended.
    pub(super) fn unregister(&self, inbox: &Inbox) {
        lock(&self.state).sessions.remove(&inbox.id);
    }

    /// Notes that a session wants a block.
    pub(super) fn add_interest(&self, cid: Cid, inbox: &Arc<Inbox>) {
        lock(&self.state).interested_sessions.entry(cid).or_default().push(inbox.clone());
    }

    /// Notes that a session does not want a block any more. True if no other session wants it.
    pub(super) fn remove_interest(&self, cid: &Cid, inbox: &Inbox) -> bool {
        let mut state = lock(&self.state);
        let Some(interested) = state.interested_sessions.get_mut(cid) else { return true };
        interested.retain(|other| other.id != inbox.id);
        if !interested.is_empty() {
            return false;
        }
        state.interested_sessions.remove(cid);
        true
    }

    /// Ends all sessions. Nothing is sent after that.
    pub(super) fn close(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        for inbox in state.sessions.values() {
            inbox.add(|events| events.closed = true);
        }
        state.sessions.clear();
        state.interested_sessions.clear();
        state.peers.clear();
    }

    /// Processes a message from a peer.
    pub(super) async fn process_message(&self, key: PublicKey, message: Message) {
        self.process_blocks(key, message.blocks);
        self.process_presences(key, message.presences);
        if message.full || !message.wants.is_empty() {
            self.process_wants(key, message.full, message.wants).await;
        }
    }

    /// Passes blocks to the sessions that want them. A block that was not requested from the peer
    /// is an offence. Damaged blocks look the same, because they hash to a different CID.
    fn process_blocks(&self, key: PublicKey, blocks: Vec<Payload>) {
        for Payload { prefix, data } in blocks {
            let fits = data.len() <= self.config.block_bytes;
            let block = block_of(&prefix, detach(&data)).filter(|_| fits);
            let requested = |block: &Checked| {
                self.with_peer(key, |peer| peer.was_requested(&block.block().cid)) == Some(true)
            };
            let Some(block) = block.filter(requested) else {
                self.streams.penalise(key, Offence::BadContent);
                self.report_refusal(key, &Refusal::BadContent);
                continue;
            };
            let interested = lock(&self.state).interested_sessions.remove(&block.block().cid);
            for inbox in interested.unwrap_or_default() {
                let block = block.clone();
                inbox.add(|events| events.blocks.push_back(ReceivedBlock { peer: key, block }));
            }
        }
    }

    /// Reports a refusal to all sessions that use the peer.
    fn report_refusal(&self, key: PublicKey, refusal: &Refusal) {
        let sessions: Vec<_> = lock(&self.state).sessions.values().cloned().collect();
        for inbox in sessions.into_iter().filter(|inbox| inbox.peers.contains(&key)) {
            inbox.add(|events| {
                events.faults.insert(key, refusal.clone());
            });
        }
    }

    fn process_presences(&self, key: PublicKey, presences: Vec<Presence>) {
        for Presence { name, here } in presences {
            let Some(cid) = name.cid() else { continue };
            let state = lock(&self.state);
            let interested = state.interested_sessions.get(&cid).into_iter().flatten();
            for inbox in interested.filter(|inbox| inbox.peers.contains(&key)) {
                inbox.add(|events| {
                    events.presences.insert((key, cid), here);
                });
            }
        }
    }

    /// Removes the wants that a peer cancels, then records its new ones. Busy peers of other
    /// implementations send very long lists in good faith, so the wants with the lowest priorities
    /// are dropped without a penalty.
    async fn process_wants(&self, key: PublicKey, full: bool, entries: Vec<Entry>) {
        let limit = self.config.wants_per_peer;
        let (cancelled, mut wants): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|entry| entry.cancel);
        wants.sort_by_key(|entry| Reverse(entry.priority));
        wants.truncate(limit);
        let mut possible = Vec::new();
        self.with_peer(key, |peer| {
            if full {
                peer.forget_wants();
            }
            cancelled.iter().for_each(|entry| peer.cancel(&entry.name));
            for entry in &wants {
                if let Some(want) = want_of(entry) {
                    possible.push((want, entry.priority));
                } else if entry.send_dont_have {
                    peer.queue_presence(entry.name.clone(), false, limit);
                }
            }
        });
        let here = self.have(key, possible.iter().map(|(want, _)| want.cid)).await;
        let now = self.clock.now();
        let passed_over = self.with_peer(key, |peer| {
            let mut passed_over = 0;
            for ((want, priority), here) in possible.into_iter().zip(here) {
                let noted = match (here, want.kind) {
                    (true, Kind::Block) => peer.queue(want, priority, limit),
                    (true, Kind::Have) => peer.queue_presence(want.name, true, limit),
                    (false, _) => self.answer_missing(peer, want, now),
                };
                passed_over += usize::from(!noted);
            }
            passed_over
        });
        if let Some(passed_over @ 1..) = passed_over {
            tracing::debug!(peer = %key.short(), passed_over, "a peer has too many wants at once");
        }
    }

    /// Remembers a want whose block this node does not have, and answers "don't have" if the peer
    /// asked for that.
    pub(super) fn answer_missing(&self, peer: &mut PeerState, want: Want, now: Time) -> bool {
        let limit = self.config.wants_per_peer;
        let notified = !want.send_dont_have || peer.queue_presence(want.name.clone(), false, limit);
        peer.add_pending(want, now, limit) && notified
    }

    /// Which of these blobs this node has and would send to the peer.
    async fn have(&self, key: PublicKey, cids: impl Iterator<Item = Cid>) -> Vec<bool> {
        let cids: Vec<_> = cids.collect();
        if cids.is_empty() {
            return Vec::new();
        }
        let count = cids.len();
        let may: Vec<_> = cids.iter().map(|cid| self.gate.may_serve(key, cid)).collect();
        let fits = |size: Option<u64>| size.is_some_and(|b| b <= self.config.block_bytes as u64);
        match self.blobs.sizes(cids).await {
            Ok(sizes) => sizes.into_iter().zip(may).map(|(size, may)| may && fits(size)).collect(),
            Err(error) => {
                tracing::warn!(%error, "cannot tell which blobs are in the store");
                vec![false; count]
            }
        }
    }

    /// Checks whether this node now has blocks that peers wait for.
    pub(super) async fn check_pending(&self) {
        let since = Time(self.clock.now().0.saturating_sub(self.config.want_ms));
        let waiting: Vec<_> = {
            let mut state = lock(&self.state);
            let peers = state.peers.iter_mut();
            peers.map(|(key, peer)| (*key, peer.pending_wants(since))).collect()
        };
        for (key, wants) in waiting.into_iter().filter(|(_, wants)| !wants.is_empty()) {
            self.send_available(key, wants).await;
        }
    }

    /// Sends blocks that were just stored to the peers that wait for them.
    pub(super) async fn notify_stored(&self, cids: &[Cid]) {
        let cids: HashSet<_> = cids.iter().copied().collect();
        let waiting: Vec<_> = {
            let mut state = lock(&self.state);
            let peers = state.peers.iter_mut();
            peers.map(|(key, peer)| (*key, peer.pending_wants(Time(0)))).collect()
        };
        for (key, mut wants) in waiting {
            wants.retain(|want| cids.contains(&want.cid));
            if !wants.is_empty() {
                self.send_available(key, wants).await;
            }
        }
    }

    async fn send_available(&self, key: PublicKey, wants: Vec<Want>) {
        let here = self.have(key, wants.iter().map(|want| want.cid)).await;
        let limit = self.config.wants_per_peer;
        self.with_peer(key, |peer| {
            for (want, _) in wants.into_iter().zip(here).filter(|(_, here)| *here) {
                // The peer may have cancelled the want in the meantime.
                if peer.is_pending(&want.name) {
                    peer.answer_pending(want, limit);
                }
            }
        });
    }
}

/// The number of budget units that a message takes.
pub(super) fn units(size_bytes: usize) -> usize {
    size_bytes.div_ceil(UNIT_BYTES).max(1)
}

/// Copies a small block out of its message, so that it does not keep the whole message in memory.
fn detach(data: &Bytes) -> Bytes {
    // A message has either many small blocks or a few large ones, which may stay as they are.
    if data.len() < UNIT_BYTES { Bytes::copy_from_slice(data) } else { data.clone() }
}
