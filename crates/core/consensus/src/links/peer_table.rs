//! The other validators, and the state of the connection to each.

use super::{channel_kind::ChannelKind, queue::Queue};
use crate::{Event, convert, convert::Key, engine::message_limits, epochs::Epochs};
use commonware_utils::{channel::ring, ordered::Set, sync::Mutex};
use identity::PublicKey;
use protocol::port::{Offence, Streams};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::{mpsc, watch};

/// One other validator.
pub(super) struct Peer {
    pub(super) key: Key,
    pub(super) name: PublicKey,
    queues: [Queue; ChannelKind::ALL.len()],
    connected: AtomicBool,
    /// Set once, until this node restarts.
    pub(super) blocked: watch::Sender<bool>,
    /// Counts the connections to the validator that were opened.
    pub(super) connects: watch::Sender<u64>,
    /// Counts how often the last connection to the validator ended.
    pub(super) disconnects: watch::Sender<u64>,
}

impl Peer {
    pub(super) fn queue(&self, kind: ChannelKind) -> &Queue {
        &self.queues[kind.index()]
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connected.load(Ordering::Acquire)
    }

    pub(super) fn is_blocked(&self) -> bool {
        *self.blocked.borrow()
    }
}

/// All other validators.
pub(super) struct PeerTable {
    pub(super) streams: Arc<dyn Streams>,
    pub(super) epochs: Epochs,
    peers: BTreeMap<PublicKey, Arc<Peer>>,
    subscribers: Mutex<Vec<ring::Sender<Set<Key>>>>,
    connections: watch::Sender<u64>,
    events: mpsc::Sender<Event>,
}

impl PeerTable {
    pub(super) fn new(
        streams: Arc<dyn Streams>,
        validators: &Set<Key>,
        epochs: Epochs,
        events: mpsc::Sender<Event>,
    ) -> Self {
        let me = streams.me();
        let (small, large) = message_limits(validators.len());
        let peer = |key: &Key| {
            let peer = Peer {
                key: key.clone(),
                name: convert::public(key),
                queues: ChannelKind::ALL.map(|kind| Queue::new(kind.limit(small, large))),
                connected: AtomicBool::new(false),
                blocked: watch::Sender::new(false),
                connects: watch::Sender::new(0),
                disconnects: watch::Sender::new(0),
            };
            (peer.name, Arc::new(peer))
        };
        let peers = validators.iter().map(peer).filter(|(name, _)| *name != me).collect();
        let connections = watch::Sender::new(0);
        Self { streams, epochs, peers, subscribers: Mutex::default(), connections, events }
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = &Arc<Peer>> {
        self.peers.values()
    }

    pub(super) fn find(&self, name: &PublicKey) -> Option<&Arc<Peer>> {
        self.peers.get(name)
    }

    pub(super) fn connections(&self) -> watch::Receiver<u64> {
        self.connections.subscribe()
    }

    /// Reports a node that votes in a later epoch, or may do so. Then this epoch has ended, and the
    /// ledger only has to fetch its last blocks.
    pub(super) fn report_later_epoch(&self, peer: PublicKey) {
        if let Err(error) = self.events.try_send(Event::LaterEpoch(peer)) {
            tracing::debug!(%error, "an event was dropped; the next attempt repeats it");
        }
    }

    /// Marks a peer as connected or not, and drops the frames that wait for it.
    pub(super) fn set_connected(&self, peer: &Peer, connected: bool) {
        for kind in ChannelKind::ALL {
            peer.queue(kind).clear();
        }
        peer.connected.store(connected, Ordering::Release);
        if connected {
            self.connections.send_modify(|count| *count += 1);
        }
    }

    /// Ends all exchange with a peer until this node restarts.
    pub(super) fn block(&self, name: &PublicKey, offence: Offence) {
        self.streams.penalise(*name, offence);
        let Some(peer) = self.find(name) else { return };
        if peer.blocked.send_replace(true) {
            return;
        }
        tracing::warn!(peer = %name.short(), ?offence, "a validator is blocked until this node restarts");
        self.set_connected(peer, false);
        if let Err(error) = self.events.try_send(Event::Blocked(*name)) {
            tracing::warn!(%error, "an event was dropped");
        }
        let blocked = self.blocked();
        self.subscribers.lock().retain(|subscriber| subscriber.send_lossy(blocked.clone()));
    }

    /// Sends the set of blocked peers, now and after each change.
    pub(super) fn subscribe(&self, subscriber: ring::Sender<Set<Key>>) {
        let mut subscribers = self.subscribers.lock();
        if subscriber.send_lossy(self.blocked()) {
            subscribers.push(subscriber);
        }
    }

    fn blocked(&self) -> Set<Key> {
        let blocked = self.peers().filter(|peer| peer.is_blocked());
        Set::from_iter_dedup(blocked.map(|peer| peer.key.clone()))
    }
}
