//! Carries messages from a queue to the inbox of a peer: over a stream, or in memory to a node of
//! this process.

use super::{
    DeliveryWaiters, LocalInboxes, MAX_UNACKNOWLEDGED, OutgoingMessage, QueuedMessage, WORK,
    merge_messages, report_lost,
};
use concurrency::{IsAdmitted, StreamLimits, StreamPermit, StreamPermits};
use futures::{
    AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, StreamExt,
    io::{BufReader, ReadHalf, WriteHalf},
    stream::FuturesOrdered,
};
use identity::{PublicKey, canonical};
use protocol::{
    limits,
    port::{Incoming, Offence, Stream, StreamError, Streams, read_frame},
};
use std::{collections::VecDeque, io, sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// Streams that are read at the same time. An honest peer has one, and perhaps one that it has just
/// given up.
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 256, strangers: 64, per_peer: 8 };
/// How long a sender keeps a stream open without a message.
pub(super) const SENDER_IDLE: Duration = Duration::from_secs(60);
/// How long a reader keeps a stream open without a message: longer than the sender, so that few
/// senders use a stream that the reader has closed.
pub(super) const READER_IDLE: Duration = Duration::from_secs(180);
const ACK_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Attempts to deliver messages to a peer that is connected and does not take them.
const MAX_TRIES: usize = 10;
/// Bytes that are sent before the sender waits for acknowledgements, unless one message is larger.
const MAX_UNACKNOWLEDGED_BYTES: usize = 4 << 20;

/// Waits for messages and returns all that are queued, merged; `None` if the queue has ended.
async fn next_messages(queue: &mut mpsc::Receiver<QueuedMessage>) -> Option<Vec<OutgoingMessage>> {
    let mut queued = Vec::new();
    if queue.recv_many(&mut queued, MAX_UNACKNOWLEDGED).await == 0 {
        return None;
    }
    Some(merge_messages(queued))
}

/// Delivers messages to a node of this process, in order.
pub(super) async fn deliver_locally(
    from: PublicKey,
    inboxes: LocalInboxes,
    mut queue: mpsc::Receiver<QueuedMessage>,
) {
    let mut handling = FuturesOrdered::new();
    loop {
        tokio::select! {
            messages = next_messages(&mut queue), if handling.len() < MAX_UNACKNOWLEDGED => {
                let Some(messages) = messages else { return };
                for (message, waiters) in messages.into_iter().map(OutgoingMessage::split) {
                    let handled = inboxes.put(from, message).await;
                    handling.push_back(async move {
                        let handled = match handled {
                            Some(handled) => handled.await.is_ok(),
                            None => false,
                        };
                        (waiters, handled)
                    });
                }
            }
            Some((waiters, handled)) = handling.next() => waiters.notify(handled),
        }
    }
}

/// Sends messages to a peer, in order. Ends when the peer is gone and no message came for `idle`.
pub(super) async fn send_to_peer(
    to: PublicKey,
    streams: Arc<dyn Streams>,
    lost: mpsc::Sender<PublicKey>,
    mut queue: mpsc::Receiver<QueuedMessage>,
    idle: Duration,
) {
    let mut open: Option<Stream> = None;
    loop {
        let messages = match tokio::time::timeout(idle, next_messages(&mut queue)).await {
            Ok(Some(messages)) => messages,
            Ok(None) => return,
            Err(_) => {
                open = None;
                if !streams.peers().contains(&to) {
                    // Messages that were queued in this moment are still sent.
                    queue.close();
                }
                continue;
            }
        };
        let mut remaining = messages.into_iter().map(framed).peekable();
        while remaining.peek().is_some() {
            let (mut group, mut size_bytes) = (Vec::new(), 0);
            while let Some((_, frame)) = remaining.peek()
                && (group.is_empty() || size_bytes + frame.len() <= MAX_UNACKNOWLEDGED_BYTES)
            {
                size_bytes += frame.len();
                group.extend(remaining.next());
            }
            send_group(to, &streams, &lost, &mut open, group).await;
        }
    }
}

/// The frame of a message: its length as `u32`, then its canonical bytes.
fn framed(item: OutgoingMessage) -> (DeliveryWaiters, Vec<u8>) {
    let (message, waiters) = item.split();
    let bytes = canonical::encode(&message);
    let length = u32::try_from(bytes.len()).expect("the size of a message fits in 32 bits");
    let mut frame = length.to_be_bytes().to_vec();
    frame.extend(bytes);
    (waiters, frame)
}

/// Sends messages until all are acknowledged or the peer does not take them.
async fn send_group(
    to: PublicKey,
    streams: &Arc<dyn Streams>,
    lost: &mpsc::Sender<PublicKey>,
    open: &mut Option<Stream>,
    group: Vec<(DeliveryWaiters, Vec<u8>)>,
) {
    let mut remaining = VecDeque::from(group);
    let mut tries = 0;
    while tries < MAX_TRIES {
        let (was_open, messages) = (open.is_some(), remaining.len());
        let delivering = send_frames(to, streams, open, &mut remaining);
        match tokio::time::timeout(ACK_TIMEOUT, delivering).await {
            Ok(Ok(())) => return,
            // The peer closed the idle stream before it read a message: that is no failure.
            Ok(Err(_)) if was_open && remaining.len() == messages => {
                *open = None;
                continue;
            }
            Ok(Err(error)) => {
                tracing::debug!(peer = %to.short(), %error, "a message was not delivered")
            }
            Err(_) => {
                tracing::debug!(
                    peer = %to.short(),
                    "the peer did not acknowledge the messages in time"
                );
                *open = None;
                break;
            }
        }
        *open = None;
        tries += 1;
        if !streams.peers().contains(&to) {
            break;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    tracing::warn!(
        peer = %to.short(), messages = remaining.len(),
        "messages could not be delivered to a node"
    );
    if streams.peers().contains(&to) {
        report_lost(lost, to);
    }
    remaining.into_iter().for_each(|(waiters, _)| waiters.notify(false));
}

/// Sends all frames at once and removes each one that the peer acknowledges.
async fn send_frames(
    to: PublicKey,
    streams: &Arc<dyn Streams>,
    open: &mut Option<Stream>,
    remaining: &mut VecDeque<(DeliveryWaiters, Vec<u8>)>,
) -> io::Result<()> {
    let stream = match open {
        Some(stream) => stream,
        None => {
            let fresh = streams.open(to, WORK).await.map_err(io::Error::other)?;
            open.insert(fresh)
        }
    };
    let all_frames: Vec<u8> = remaining.iter().flat_map(|(_, frame)| frame).copied().collect();
    stream.write_all(&all_frames).await?;
    stream.flush().await?;
    while !remaining.is_empty() {
        stream.read_exact(&mut [0]).await?;
        if let Some((waiters, _)) = remaining.pop_front() {
            waiters.notify(true);
        }
    }
    Ok(())
}

/// Reads the messages of peers until the network closes. A stream without a message for `idle` is
/// closed, which makes room for others.
pub(super) async fn receive_streams(
    streams: Arc<dyn Streams>,
    inboxes: LocalInboxes,
    is_admitted: IsAdmitted,
    idle: Duration,
) -> Result<(), StreamError> {
    let incoming = streams.accept(WORK)?;
    let permits = StreamPermits::new(streams.clone(), is_admitted, STREAM_LIMITS);
    let handle = |next, permit| {
        let (streams, inboxes) = (streams.clone(), inboxes.clone());
        async move { receive_stream(next, permit, streams.as_ref(), &inboxes, idle).await }
    };
    permits.serve(incoming, |next| next.peer, handle).await;
    Ok(())
}

/// Reads one stream to its end. Its permit is released when nothing more is read: messages that
/// still wait for their acknowledgement have a place in an inbox.
async fn receive_stream(
    Incoming { peer, stream }: Incoming,
    permit: StreamPermit,
    streams: &dyn Streams,
    inboxes: &LocalInboxes,
    idle: Duration,
) {
    let (reading, writing) = stream.split();
    let (pending, handled) = mpsc::channel(MAX_UNACKNOWLEDGED);
    let reading = async {
        if let Err(offence) = read_messages(peer, reading, inboxes, pending, idle).await {
            streams.penalise(peer, offence);
        }
        drop(permit);
        // Messages that were read are still acknowledged; then the stream closes.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = reading => {}
        () = acknowledge(writing, handled) => {}
    }
}

/// A message that waits for its acknowledgement: when it is handled, and its place among the
/// unacknowledged ones.
type PendingAck = (oneshot::Receiver<()>, OwnedSemaphorePermit);

/// Reads messages of a peer ahead of their acknowledgement, up to a limit, until none came for
/// `idle` and all were acknowledged.
///
/// # Errors
/// The offence of the peer.
async fn read_messages(
    peer: PublicKey,
    stream: ReadHalf<Stream>,
    inboxes: &LocalInboxes,
    pending: mpsc::Sender<PendingAck>,
    idle: Duration,
) -> Result<(), Offence> {
    let mut stream = BufReader::new(stream);
    let unacknowledged = Arc::new(Semaphore::new(MAX_UNACKNOWLEDGED));
    loop {
        match tokio::time::timeout(idle, stream.fill_buf()).await {
            Ok(Ok(received)) if !received.is_empty() => {}
            Err(_) if unacknowledged.available_permits() < MAX_UNACKNOWLEDGED => continue,
            _ => return Ok(()),
        }
        // Reading one frame takes no longer than the sender waits for acknowledgements.
        let reading = read_frame(&mut stream, limits::MESSAGE_BYTES);
        let bytes = match tokio::time::timeout(ACK_TIMEOUT, reading).await {
            Ok(Ok(Some(bytes))) => bytes,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(Offence::Oversized);
            }
            _ => return Ok(()),
        };
        let message = canonical::decode(&bytes, limits::MESSAGE_BYTES);
        let message = message.map_err(|_| Offence::Malformed)?;
        let put = async {
            let slot = unacknowledged.clone().acquire_owned().await.ok()?;
            Some((inboxes.put(peer, message).await?, slot))
        };
        let Ok(Some(handled)) = tokio::time::timeout(ACK_TIMEOUT, put).await else { return Ok(()) };
        if pending.send(handled).await.is_err() {
            return Ok(());
        }
    }
}

/// Acknowledges messages in order. Ends at a message that was not handled.
async fn acknowledge(mut stream: WriteHalf<Stream>, mut pending: mpsc::Receiver<PendingAck>) {
    while let Some((handled, _slot)) = pending.recv().await {
        if handled.await.is_err() || stream.write_all(&[1]).await.is_err() {
            return;
        }
        if stream.flush().await.is_err() {
            return;
        }
    }
}
