//! The messages that a peer has not acknowledged yet: which to send, and when to ask about them.

use super::{
    MAX_UNACKNOWLEDGED, MessageKind, MessageLoss,
    merge::DeliveryWaiters,
    outbox::Outbox,
    wire::{Ack, Header, Version},
};
use identity::canonical;
use std::{collections::VecDeque, io, time::Duration};
use tokio::time::Instant;

/// The window takes no further message once it has this many bytes.
const MAX_BYTES: usize = 4 << 20;
/// The shortest wait for an acknowledgement on a stream that has lost nothing so far.
const RELIABLE_WAIT: Duration = Duration::from_millis(100);
/// The same after a loss.
const LOSSY_WAIT: Duration = Duration::from_millis(1);
const MAX_WAIT: Duration = Duration::from_secs(1);

struct Unacknowledged {
    kind: MessageKind,
    bytes: Vec<u8>,
    waiters: DeliveryWaiters,
    sent_at: Instant,
}

#[derive(Default)]
pub(super) struct Window {
    messages: VecDeque<Unacknowledged>,
    /// How many of `messages` need not be written again.
    sent: usize,
    /// Messages that the peer has handled on this stream.
    handled: u64,
    /// Gaps that the peer has reported on this stream.
    gaps: u64,
    /// Requests for an acknowledgement since the last one that changed anything.
    requests: u32,
    /// Moving average of the time from sending a message to its acknowledgement.
    round_trip: Duration,
}

impl Window {
    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn handled(&self) -> u64 {
        self.handled
    }

    /// Prepares to send all messages again on a new stream.
    pub(super) fn restart(&mut self) {
        *self = Self { messages: std::mem::take(&mut self.messages), ..Self::default() };
    }

    /// Only between two streams, because the other messages get new numbers.
    pub(super) fn withdraw_assignments(&mut self) {
        self.messages.retain(|message| message.kind != MessageKind::Assign);
    }

    pub(super) fn fill(&mut self, outbox: &Outbox, now: Instant) {
        let mut size_bytes: usize = self.messages.iter().map(|one| one.bytes.len()).sum();
        while self.messages.len() < MAX_UNACKNOWLEDGED
            && size_bytes < MAX_BYTES
            && let Some(next) = outbox.pop()
        {
            let (message, waiters) = next.split();
            let (kind, bytes) = (message.kind(), canonical::encode(&message));
            size_bytes += bytes.len();
            self.messages.push_back(Unacknowledged { kind, bytes, waiters, sent_at: now });
        }
    }

    /// The frames of all messages that are new or were lost.
    pub(super) fn frames(&mut self, version: Version, loss: &MessageLoss, now: Instant) -> Vec<u8> {
        let mut frames = Vec::new();
        while self.sent < self.messages.len() {
            let header = self.next_header();
            let message = &mut self.messages[self.sent];
            message.sent_at = now;
            if version == Version::Plain || !loss(message.kind) {
                version.append_frame(&mut frames, header, &message.bytes);
            }
            self.sent += 1;
        }
        frames
    }

    /// The frame that asks for an acknowledgement. The stream keeps the order, so the answer tells
    /// a lost message from a slow peer, and no message is sent twice in vain.
    pub(super) fn ack_request(&mut self) -> Vec<u8> {
        self.requests = self.requests.saturating_add(1);
        let mut frame = Vec::new();
        Version::Numbered.append_frame(&mut frame, self.next_header(), &[]);
        frame
    }

    /// How long to wait before asking for an acknowledgement.
    pub(super) fn ack_wait(&self) -> Duration {
        let first = match self.gaps {
            0 => RELIABLE_WAIT + 4 * self.round_trip,
            _ => LOSSY_WAIT + self.round_trip,
        };
        first.saturating_mul(2_u32.saturating_pow(self.requests / 2)).min(MAX_WAIT)
    }

    pub(super) fn acknowledge(&mut self, ack: Ack, now: Instant) -> io::Result<()> {
        if ![self.handled, ack.handled, ack.received, self.next_header().number].is_sorted() {
            return Err(io::Error::other("the peer acknowledged messages that it was not sent"));
        }
        let count = (ack.handled - self.handled) as usize;
        for message in self.messages.drain(..count) {
            // One stall must not slow down the repair of many later losses.
            let sample = (now - message.sent_at).min(4 * (self.round_trip + LOSSY_WAIT));
            self.round_trip = (7 * self.round_trip + sample) / 8;
            self.requests = 0;
            message.waiters.notify();
        }
        self.handled = ack.handled;
        self.sent -= count;
        if ack.gap_round == self.next_header().round {
            self.gaps += 1;
            self.requests = 0;
            self.sent = (ack.received - ack.handled) as usize;
        }
        Ok(())
    }

    fn next_header(&self) -> Header {
        Header { number: self.handled + self.sent as u64, round: self.gaps + 1 }
    }
}
