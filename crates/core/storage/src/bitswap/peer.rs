//! The state of one peer: what to send to it, what it waits for, and what was requested from it.

use super::{
    message::{Entry, Kind, Presence},
    name::Name,
};
use objects::Cid;
use protocol::Time;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
};
use tokio::sync::{Notify, Semaphore};

/// What this node requests from a peer about a block.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Request {
    Block,
    /// Only the information whether the peer has the block.
    Have,
    Cancel,
}

/// A block that a peer wants.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Want {
    pub(super) name: Name,
    pub(super) cid: Cid,
    pub(super) kind: Kind,
    pub(super) send_dont_have: bool,
}

/// Maximum number of requests to one peer that are remembered, so that late answers are not an
/// offence.
const MAX_REMEMBERED_REQUESTS: usize = 4096;
/// Maximum number of requests that wait to be sent to one peer. Sessions never come near that
/// number.
const MAX_QUEUED_REQUESTS: usize = 16 << 10;
/// Maximum number of requests in one message.
const MAX_MESSAGE_REQUESTS: usize = 512;
/// Maximum number of presences in one message.
const MAX_MESSAGE_PRESENCES: usize = 2048;
/// Maximum number of blocks that are read for one message.
const MAX_MESSAGE_BLOCKS: usize = 64;

/// The position in the queue: blocks with a higher priority first, then in order of arrival.
type QueuePosition = (Reverse<i32>, u64);

pub(super) struct PeerState {
    /// Requests that will be sent to the peer.
    requests: Vec<(Cid, Request)>,
    /// The last blocks that were requested from the peer, with the number of the request.
    requested: HashMap<Cid, u64>,
    request_order: VecDeque<(u64, Cid)>,
    /// Presences that will be sent to the peer.
    presences: HashMap<Name, bool>,
    /// Blocks that will be sent to the peer.
    blocks: BTreeMap<QueuePosition, Want>,
    positions: HashMap<Name, QueuePosition>,
    /// Wants whose blocks this node does not have, with the time of each want.
    pending: HashMap<Name, (Time, Want)>,
    counter: u64,
    /// Whether there is a writer for the peer.
    pub(super) writing: bool,
    /// Wakes the writer of the peer.
    pub(super) wake: Arc<Notify>,
    /// Number of streams from the peer that are being read.
    pub(super) reading: usize,
    /// Lets only one message of the peer be read at a time.
    pub(super) message_permit: Arc<Semaphore>,
    /// When data last came from the peer.
    pub(super) last_received: Time,
}

/// What goes into the next message to a peer.
#[derive(Default, Debug)]
pub(super) struct Batch {
    pub(super) requests: Vec<(Cid, Request)>,
    pub(super) presences: Vec<Presence>,
    /// Blocks to read from the store. They stay in the queue until they are sent.
    pub(super) blocks: Vec<Want>,
}

impl Batch {
    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.presences.is_empty() && self.blocks.is_empty()
    }
}

impl PeerState {
    pub(super) fn new(now: Time) -> Self {
        Self {
            requests: Vec::new(),
            requested: HashMap::new(),
            request_order: VecDeque::new(),
            presences: HashMap::new(),
            blocks: BTreeMap::new(),
            positions: HashMap::new(),
            pending: HashMap::new(),
            counter: 0,
            writing: false,
            wake: Arc::new(Notify::new()),
            reading: 0,
            message_permit: Arc::new(Semaphore::new(1)),
            last_received: now,
        }
    }

    /// Whether the state of the peer may be removed.
    pub(super) fn is_idle(&self) -> bool {
        !self.writing && self.reading == 0 && !self.has_output()
    }

    /// Whether there is something to send.
    pub(super) fn has_output(&self) -> bool {
        !(self.requests.is_empty() && self.presences.is_empty() && self.blocks.is_empty())
    }

    /// Queues a request. It replaces an unsent one for the same block.
    pub(super) fn request(&mut self, cid: Cid, request: Request) {
        self.requests.retain(|(other, _)| *other != cid);
        if self.requests.len() < MAX_QUEUED_REQUESTS {
            self.requests.push((cid, request));
        }
        if request != Request::Cancel {
            self.counter += 1;
            self.requested.insert(cid, self.counter);
            self.request_order.push_back((self.counter, cid));
            while self.request_order.len() > MAX_REMEMBERED_REQUESTS {
                self.forget_oldest();
            }
        }
    }

    fn forget_oldest(&mut self) {
        if let Some((at, cid)) = self.request_order.pop_front()
            && self.requested.get(&cid) == Some(&at)
        {
            self.requested.remove(&cid);
        }
    }

    /// Whether the block was requested from the peer recently.
    pub(super) fn was_requested(&self, cid: &Cid) -> bool {
        self.requested.contains_key(cid)
    }

    /// Removes all wants of the peer, because it sent a new list or is gone.
    pub(super) fn forget_wants(&mut self) {
        self.presences.clear();
        self.blocks.clear();
        self.positions.clear();
        self.pending.clear();
    }

    /// Removes a want that the peer withdrew.
    pub(super) fn cancel(&mut self, name: &Name) {
        self.presences.remove(name);
        self.pending.remove(name);
        self.unqueue(name);
    }

    fn unqueue(&mut self, name: &Name) {
        if let Some(position) = self.positions.remove(name) {
            self.blocks.remove(&position);
        }
    }

    /// Queues a block that this node has. False if the queue is full.
    pub(super) fn queue(&mut self, want: Want, priority: i32, limit: usize) -> bool {
        self.pending.remove(&want.name);
        if self.positions.contains_key(&want.name) {
            return true;
        }
        if self.positions.len() >= limit {
            return false;
        }
        self.counter += 1;
        let position = (Reverse(priority), self.counter);
        self.positions.insert(want.name.clone(), position);
        self.blocks.insert(position, want);
        true
    }

    /// Remembers a want whose block this node does not have. False if there are too many.
    pub(super) fn add_pending(&mut self, want: Want, now: Time, limit: usize) -> bool {
        if self.pending.len() >= limit && !self.pending.contains_key(&want.name) {
            return false;
        }
        self.pending.insert(want.name.clone(), (now, want));
        true
    }

    /// Queues the answer whether this node has a block. False if there are too many answers.
    pub(super) fn queue_presence(&mut self, name: Name, here: bool, limit: usize) -> bool {
        if self.presences.len() >= limit && !self.presences.contains_key(&name) {
            return false;
        }
        self.presences.insert(name, here);
        true
    }

    /// The wants whose blocks this node did not have. Forgets those from before `since`.
    pub(super) fn pending_wants(&mut self, since: Time) -> Vec<Want> {
        self.pending.retain(|_, (noted, _)| *noted >= since);
        self.pending.values().map(|(_, want)| want.clone()).collect()
    }

    /// Whether the peer still waits for the block.
    pub(super) fn is_pending(&self, name: &Name) -> bool {
        self.pending.contains_key(name)
    }

    /// Queues the answer to a want whose block this node has now.
    pub(super) fn answer_pending(&mut self, want: Want, limit: usize) {
        match want.kind {
            Kind::Block => {
                self.queue(want, 0, limit);
            }
            Kind::Have => {
                self.pending.remove(&want.name);
                self.queue_presence(want.name, true, limit);
            }
        }
    }

    /// Takes the content of the next message.
    pub(super) fn batch(&mut self) -> Batch {
        let requests = self.requests.len().min(MAX_MESSAGE_REQUESTS);
        let names: Vec<_> = self.presences.keys().take(MAX_MESSAGE_PRESENCES).cloned().collect();
        let presences = names.into_iter().map(|name| {
            let here = self.presences.remove(&name).expect("it was listed just now");
            Presence { name, here }
        });
        Batch {
            presences: presences.collect(),
            requests: self.requests.drain(..requests).collect(),
            blocks: self.blocks(),
        }
    }

    /// The next blocks in the queue.
    pub(super) fn blocks(&self) -> Vec<Want> {
        self.blocks.values().take(MAX_MESSAGE_BLOCKS).cloned().collect()
    }

    /// Removes a block from the queue. False if the peer does not want it any more.
    pub(super) fn take(&mut self, name: &Name) -> bool {
        let wanted = self.positions.contains_key(name);
        self.unqueue(name);
        wanted
    }

    /// Takes the requests that were not sent.
    pub(super) fn take_requests(&mut self) -> Vec<(Cid, Request)> {
        std::mem::take(&mut self.requests)
    }
}

/// The want in an entry of a wantlist; `None` if this node cannot have such a block.
pub(super) fn want_of(entry: &Entry) -> Option<Want> {
    let Entry { name, kind, send_dont_have, .. } = entry;
    let cid = name.cid()?;
    Some(Want { name: name.clone(), cid, kind: *kind, send_dont_have: *send_dont_have })
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    fn want(n: u8) -> Want {
        let cid = Cid::of(Codec::Raw, &[n]);
        Want { name: Name::of(&cid), cid, kind: Kind::Block, send_dont_have: true }
    }

    #[test]
    fn blocks_are_sent_by_priority_and_cancelled_ones_never() {
        let mut peer = PeerState::new(Time(0));
        for (n, priority) in [(1, 1), (2, 5), (3, 1), (4, 1)] {
            assert!(peer.queue(want(n), priority, 4));
        }
        assert!(!peer.queue(want(5), 9, 4), "it waits for enough");
        assert!(peer.queue(want(1), 9, 4), "already queued");
        peer.cancel(&want(3).name);
        let names: Vec<_> = peer.batch().blocks;
        assert_eq!(names, [want(2), want(1), want(4)]);
        assert!(peer.take(&want(2).name) && !peer.take(&want(3).name));
        assert_eq!(peer.batch().blocks, [want(1), want(4)]);
    }

    #[test]
    fn pending_wants_are_bounded_and_expire() {
        let mut peer = PeerState::new(Time(0));
        assert!(peer.add_pending(want(1), Time(10), 2) && peer.add_pending(want(2), Time(20), 2));
        assert!(!peer.add_pending(want(3), Time(30), 2));
        assert_eq!(peer.pending_wants(Time(15)), [want(2)]);
        peer.answer_pending(want(2), 2);
        assert!(peer.pending_wants(Time(0)).is_empty());
        assert_eq!(peer.batch().blocks, [want(2)]);
    }

    #[test]
    fn a_later_request_for_a_block_replaces_the_earlier_one() {
        let mut peer = PeerState::new(Time(0));
        let [a, b] = [1, 2].map(|n| want(n).cid);
        peer.request(a, Request::Have);
        peer.request(b, Request::Block);
        peer.request(a, Request::Block);
        peer.request(b, Request::Cancel);
        assert_eq!(peer.batch().requests, [(a, Request::Block), (b, Request::Cancel)]);
        assert!(peer.was_requested(&a) && peer.was_requested(&b), "late blocks are not offences");
        for n in 0..MAX_REMEMBERED_REQUESTS {
            peer.request(Cid::of(Codec::Raw, &n.to_be_bytes()), Request::Block);
        }
        assert!(!peer.was_requested(&a));
    }
}
