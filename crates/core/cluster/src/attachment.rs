//! Whether this node needs the log, and whether a leader sends it.

use crate::watch;
use concurrency::lock;
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

pub(crate) struct Attachment {
    /// How long the log counts as needed after its last use.
    pub(crate) linger: Duration,
    /// Whether this node had been a worker when this process began.
    pub(crate) was_worker: bool,
    /// True from the time when a worker stops following until a leader sends to it again.
    pub(crate) detached: watch::Sender<bool>,
    /// Signals that the log has become needed, or that this node is no longer detached.
    pub(crate) woken: Notify,
    /// Signals that this node may have become a contender in a takeover.
    pub(crate) contends: Notify,
    usage: Mutex<Usage>,
    leader_heard: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Usage {
    guards: usize,
    needed_until: Option<Instant>,
    /// Whether this node has caught up since the log became needed.
    has_caught_up: bool,
}

impl Usage {
    fn is_needed(&self) -> bool {
        self.guards > 0 || self.needed_until.is_some_and(|until| Instant::now() < until)
    }
}

/// Makes a worker follow the log until `follow_ms` after this is dropped.
#[must_use = "a worker stops following soon after this is dropped"]
pub struct Following(Arc<Attachment>);

impl Drop for Following {
    fn drop(&mut self) {
        let mut usage = lock(&self.0.usage);
        usage.guards -= 1;
        usage.needed_until = Some(Instant::now() + self.0.linger);
    }
}

impl Attachment {
    /// `detached` is the stored value, which only a present or former worker has.
    pub(crate) fn new(linger: Duration, detached: Option<bool>) -> Self {
        Self {
            linger,
            was_worker: detached.is_some(),
            detached: watch::Sender::new(detached == Some(true)),
            woken: Notify::new(),
            contends: Notify::new(),
            usage: Mutex::default(),
            leader_heard: Mutex::default(),
        }
    }

    pub(crate) fn follow(self: &Arc<Self>) -> Following {
        let mut usage = lock(&self.usage);
        if !usage.is_needed() {
            usage.has_caught_up = false;
            self.woken.notify_one();
        }
        usage.guards += 1;
        Following(self.clone())
    }

    pub(crate) fn is_needed(&self) -> bool {
        lock(&self.usage).is_needed()
    }

    pub(crate) fn has_caught_up(&self) -> bool {
        lock(&self.usage).has_caught_up
    }

    pub(crate) fn set_caught_up(&self) {
        lock(&self.usage).has_caught_up = true;
    }

    pub(crate) fn is_detached(&self) -> bool {
        *self.detached.borrow()
    }

    pub(crate) fn record_leader(&self) {
        *lock(&self.leader_heard) = Some(Instant::now());
        if self.detached.send_if_modified(std::mem::take) {
            self.woken.notify_one();
        }
    }

    pub(crate) fn heard_leader_within(&self, time: Duration) -> bool {
        lock(&self.leader_heard).is_some_and(|at| at.elapsed() <= time)
    }
}
