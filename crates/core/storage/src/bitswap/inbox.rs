//! Collects what peers send to one fetch.

use crate::exchange::Refusal;
use concurrency::lock;
use identity::PublicKey;
use objects::{Checked, Cid};
use std::{
    collections::{HashMap, VecDeque},
    sync::Mutex,
};
use tokio::sync::Notify;

/// A block that a peer sent.
#[derive(Debug)]
pub(super) struct ReceivedBlock {
    pub(super) peer: PublicKey,
    pub(super) block: Checked,
}

/// The inbox of one session. It is bounded, because each wanted block is added once, and only the
/// last presence of each peer and block is kept.
#[derive(Debug)]
pub(super) struct Inbox {
    pub(super) id: u64,
    /// The peers that the session asks.
    pub(super) peers: Vec<PublicKey>,
    events: Mutex<Events>,
    pub(super) wake: Notify,
}

/// Events that the session has not processed yet.
#[derive(Default, Debug)]
pub(super) struct Events {
    pub(super) blocks: VecDeque<ReceivedBlock>,
    pub(super) presences: HashMap<(PublicKey, Cid), bool>,
    pub(super) faults: HashMap<PublicKey, Refusal>,
    pub(super) closed: bool,
}

impl Inbox {
    pub(super) fn new(id: u64, peers: Vec<PublicKey>) -> Self {
        Self { id, peers, events: Mutex::default(), wake: Notify::new() }
    }

    /// Adds events and wakes the session.
    pub(super) fn add(&self, add: impl FnOnce(&mut Events)) {
        add(&mut lock(&self.events));
        self.wake.notify_one();
    }

    pub(super) fn next_block(&self) -> Option<ReceivedBlock> {
        lock(&self.events).blocks.pop_front()
    }

    /// Takes all events except blocks.
    pub(super) fn take_events(&self) -> Events {
        let mut events = lock(&self.events);
        Events {
            blocks: VecDeque::new(),
            presences: std::mem::take(&mut events.presences),
            faults: std::mem::take(&mut events.faults),
            closed: events.closed,
        }
    }
}
