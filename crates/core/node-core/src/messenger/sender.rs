//! Carries messages from an outbox to a peer: over a stream, or in memory to a node of this
//! process.

use super::{
    LocalInboxes, MAX_UNACKNOWLEDGED, MessageKind, MessageLoss, STALL_TIMEOUT, Timeouts,
    outbox::Outbox,
    window::Window,
    wire::{Ack, Version},
};
use futures::{AsyncReadExt, AsyncWriteExt};
use identity::PublicKey;
use protocol::port::{Stream, StreamError, Streams};
use std::{collections::VecDeque, io, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// Pause before another stream is opened. It doubles after each failure, up to the maximum.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(30);
/// How long assignments wait for a peer that cannot be reached. The home then gives their tasks to
/// others without closing them here, and repeats those that are left when the peer returns.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// Each piece of this size has its own timeout, so a slow link does not count as stalled.
const WRITE_BYTES: usize = 256 << 10;

/// Delivers messages to a node of this process, in order.
pub(super) async fn deliver_locally(from: PublicKey, inboxes: LocalInboxes, outbox: Arc<Outbox>) {
    let mut handling = VecDeque::new();
    loop {
        while handling.len() < MAX_UNACKNOWLEDGED
            && let Some(next) = outbox.pop()
        {
            let (message, waiters) = next.split();
            // Nothing is lost in memory, so only a caller needs the acknowledgement.
            if let Some(handled) = inboxes.put(from, message).await
                && !waiters.is_empty()
            {
                handling.push_back((handled, waiters));
            }
        }
        tokio::select! {
            () = outbox.changed.notified() => {}
            handled = async { (&mut handling[0].0).await }, if !handling.is_empty() => {
                if let (Some((_, waiters)), Ok(())) = (handling.pop_front(), handled) {
                    waiters.notify();
                }
            }
        }
    }
}

/// Sends the messages to one other machine.
pub(super) struct Sender {
    pub(super) to: PublicKey,
    pub(super) streams: Arc<dyn Streams>,
    pub(super) outbox: Arc<Outbox>,
    pub(super) loss: MessageLoss,
    pub(super) timeouts: Timeouts,
}

impl Sender {
    /// Sends until the outbox is idle, or the peer has been gone for long.
    pub(super) async fn run(self) {
        let mut window = Window::default();
        let (mut pause, mut failing_since) = (RETRY_PAUSE, None);
        loop {
            window.restart();
            let begun = Instant::now();
            let ended = self.use_stream(&mut window).await;
            if window.is_empty() && self.outbox.close_if_empty() {
                return;
            }
            // A stream that has worked is replaced at once.
            let (Err(error), 0) = (ended, window.handled()) else {
                (pause, failing_since) = (RETRY_PAUSE, None);
                continue;
            };
            let peer = self.to.short();
            let failing_for = failing_since.get_or_insert(begun).elapsed();
            if failing_for >= self.timeouts.give_up {
                tracing::warn!(%peer, %error, "messages could not be delivered to a node");
                return self.outbox.close();
            }
            if failing_for >= ASSIGNMENT_TIMEOUT {
                window.withdraw_assignments();
                self.outbox.withdraw_assignments();
            }
            tracing::debug!(%peer, %error, "messages to a node will be sent again");
            self.back_off(pause).await;
            pause = (2 * pause).min(MAX_RETRY_PAUSE);
        }
    }

    /// Waits for about `pause`, or until there is a new reason to try.
    async fn back_off(&self, pause: Duration) {
        // Keys are random, so the workers of one home do not all return at the same moment.
        let jitter = u32::from(self.streams.me().0[0] ^ self.to.0[0]);
        sleep(RETRY_PAUSE).await;
        tokio::select! {
            () = sleep((pause - RETRY_PAUSE) * (256 + jitter) / 512) => {}
            () = self.outbox.changed.notified() => {}
        }
    }

    async fn open(&self) -> Result<(Stream, Version), StreamError> {
        match self.streams.open(self.to, Version::Numbered.protocol()).await {
            Err(StreamError::Unsupported(..)) => {
                Ok((self.streams.open(self.to, Version::Plain.protocol()).await?, Version::Plain))
            }
            opened => Ok((opened?, Version::Numbered)),
        }
    }

    /// Opens a stream, and sends on it until it is idle or fails.
    async fn use_stream(&self, window: &mut Window) -> io::Result<()> {
        let (mut stream, version) = self.open().await.map_err(io::Error::other)?;
        let (mut buffer, mut unread) = ([0; 16 * Ack::BYTES], Vec::new());
        // Since when the peer owes an answer, and since when this node waits before it asks for
        // one.
        let (mut silent_since, mut waiting_since) = (Instant::now(), Instant::now());
        loop {
            let now = Instant::now();
            if window.is_empty() {
                (silent_since, waiting_since) = (now, now);
            }
            window.fill(&self.outbox, now);
            let frames = window.frames(version, &self.loss, now);
            if !frames.is_empty() {
                write(&mut stream, &frames).await?;
                silent_since += now.elapsed();
            }
            let wait = match version {
                _ if window.is_empty() => self.timeouts.sender_idle,
                Version::Plain => STALL_TIMEOUT,
                Version::Numbered => window.ack_wait(),
            };
            tokio::select! {
                biased;
                count = stream.read(&mut buffer) => {
                    match count? {
                        0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                        count => unread.extend_from_slice(&buffer[..count]),
                    }
                    let now = Instant::now();
                    (silent_since, waiting_since) = (now, now);
                    take_acks(version, &mut unread, window, now)?;
                }
                () = self.outbox.changed.notified() => {}
                () = tokio::time::sleep_until(waiting_since + wait) => {
                    if window.is_empty() {
                        return Ok(());
                    }
                    if silent_since.elapsed() >= STALL_TIMEOUT {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    let request = window.ack_request();
                    if version == Version::Numbered && !(self.loss)(MessageKind::AckRequest) {
                        write(&mut stream, &request).await?;
                    }
                    waiting_since = Instant::now();
                }
            }
        }
    }
}

/// Applies the complete acknowledgements in `unread`, and removes them.
fn take_acks(
    version: Version,
    unread: &mut Vec<u8>,
    window: &mut Window,
    now: Instant,
) -> io::Result<()> {
    if version == Version::Plain {
        let handled = window.handled() + unread.len() as u64;
        unread.clear();
        return window.acknowledge(Ack { handled, received: handled, gap_round: 0 }, now);
    }
    while let Some(ack) = Ack::decode(unread) {
        window.acknowledge(ack, now)?;
        unread.drain(..Ack::BYTES);
    }
    Ok(())
}

pub(super) async fn write(
    stream: &mut (impl futures::AsyncWrite + Unpin),
    bytes: &[u8],
) -> io::Result<()> {
    for piece in bytes.chunks(WRITE_BYTES) {
        timeout(STALL_TIMEOUT, stream.write_all(piece)).await??;
    }
    timeout(STALL_TIMEOUT, stream.flush()).await?
}
