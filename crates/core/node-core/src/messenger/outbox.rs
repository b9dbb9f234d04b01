//! The messages that wait for one peer.

use super::{
    MessageKind,
    merge::{OutgoingMessage, enqueue},
};
use concurrency::lock;
use std::{collections::VecDeque, sync::Mutex};
use tokio::sync::Notify;

/// Merged messages that wait for another machine, at most. The slots of a worker keep their number
/// far lower, unless a peer asks for answers and never reads them.
const MAX_QUEUED: usize = 4096;

pub(super) struct Outbox {
    /// `None` once the task that sends them has ended.
    messages: Mutex<Option<VecDeque<OutgoingMessage>>>,
    is_local: bool,
    /// A message was queued, or the peer is back.
    pub(super) changed: Notify,
}

impl Outbox {
    pub(super) fn new(is_local: bool) -> Self {
        Self { messages: Mutex::new(Some(VecDeque::new())), is_local, changed: Notify::new() }
    }

    /// Queues a message, or returns it if the outbox is closed.
    pub(super) fn push(&self, message: OutgoingMessage) -> Option<OutgoingMessage> {
        let mut guard = lock(&self.messages);
        let Some(messages) = guard.as_mut() else { return Some(message) };
        enqueue(messages, message);
        if messages.len() > MAX_QUEUED && !self.is_local {
            // The home's probes find out whether it is still needed.
            messages.pop_front();
            tracing::debug!("dropped the oldest message to a peer that does not read");
        }
        drop(guard);
        self.changed.notify_one();
        None
    }

    pub(super) fn pop(&self) -> Option<OutgoingMessage> {
        lock(&self.messages).as_mut()?.pop_front()
    }

    pub(super) fn withdraw_assignments(&self) {
        if let Some(messages) = lock(&self.messages).as_mut() {
            messages.retain(|message| message.kind() != MessageKind::Assign);
        }
    }

    /// Returns whether the outbox is closed now.
    pub(super) fn close_if_empty(&self) -> bool {
        let mut messages = lock(&self.messages);
        messages.take_if(|messages| messages.is_empty());
        messages.is_none()
    }

    /// Drops all messages.
    pub(super) fn close(&self) {
        *lock(&self.messages) = None;
    }

    pub(super) fn is_closed(&self) -> bool {
        lock(&self.messages).is_none()
    }
}
