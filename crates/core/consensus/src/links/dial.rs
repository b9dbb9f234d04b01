//! Opens the streams to one validator, writes queued frames, and reconnects after a failure.

use super::{
    channel_kind::ChannelKind,
    peer_table::{Peer, PeerTable},
    queue::Queue,
    welcome,
};
use crate::{convert::Key, mempool::Mempool, recall::EMPTY_ANSWER};
use bytes::Bytes;
use commonware_macros::select;
use commonware_runtime::Clock;
use futures::{
    AsyncWriteExt, StreamExt,
    future::{select_all, try_join_all},
};
use protocol::port::{PeerEvent, Stream, StreamError};
use std::{io, sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// The inbox of [`ChannelKind::Recall`].
type Answers = mpsc::Sender<(Key, Bytes)>;

/// Timeout for opening a stream. The attempt can hang on a connection that is dead.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a write. A peer that reads nothing for so long counts as gone.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The first pause before another attempt to reach a validator that votes in another epoch: one of
/// the two is about to follow the other.
const EPOCH_PAUSE: Duration = Duration::from_millis(50);
/// The first pause before another attempt, and the longest one: the pause doubles each time.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));

/// Tells the dialling tasks when connections to validators begin and end.
pub(super) async fn watch_connections(table: Arc<PeerTable>) {
    let mut events = table.streams.events();
    while let Some(event) = events.next().await {
        let (name, up) = match event {
            PeerEvent::Up(name) => (name, true),
            PeerEvent::Down(name) => (name, false),
        };
        if let Some(peer) = table.find(&name) {
            if up { &peer.connects } else { &peer.disconnects }.send_modify(|count| *count += 1);
        }
    }
}

/// Holds the validators while there is work, so that the network notices a loss at once. Without
/// work the open streams keep the connections, with far fewer pings.
pub(super) async fn hold_during_work(table: Arc<PeerTable>, mempool: Arc<Mempool>) {
    let mut holds = Vec::new();
    loop {
        let seen = mempool.changes().count();
        if !mempool.has_work() {
            holds.clear();
        } else if holds.is_empty() {
            holds.extend(table.peers().map(|peer| table.streams.hold(peer.name)));
        }
        mempool.changes().after(seen).await;
    }
}

/// Keeps streams open to one validator until it is blocked.
pub(super) async fn keep_connected(
    clock: impl Clock,
    table: Arc<PeerTable>,
    peer: Arc<Peer>,
    answers: Answers,
) {
    let mut blocked = peer.blocked.subscribe();
    select! {
        _ = blocked.wait_for(|blocked| *blocked) => {},
        () = reconnect(&clock, &table, &peer, &answers) => {},
    }
}

async fn reconnect(clock: &impl Clock, table: &PeerTable, peer: &Peer, answers: &Answers) {
    let mut connects = peer.connects.subscribe();
    // All engines of an epoch start within a moment, so the first attempts follow each other
    // quickly.
    let (mut wait, mut epoch_wait) = (EPOCH_PAUSE / 2, EPOCH_PAUSE);
    loop {
        connects.mark_unchanged();
        let mut disconnects = peer.disconnects.subscribe();
        match open_all(clock, table, peer, answers).await {
            Ok(streams) => {
                (wait, epoch_wait) = (RETRY_PAUSES.0, EPOCH_PAUSE);
                table.set_connected(peer, true);
                select! {
                    error = write_all(clock, peer, streams) => {
                        tracing::debug!(peer = ?peer.name, %error, "a write to a validator failed");
                    },
                    _ = disconnects.changed() => {},
                }
                table.set_connected(peer, false);
            }
            Err(error) if error.get_ref().is_some_and(|reason| reason.is::<OtherEpoch>()) => {
                wait = epoch_wait;
                epoch_wait = (epoch_wait * 2).min(RETRY_PAUSES.1);
            }
            Err(error) => {
                tracing::debug!(peer = ?peer.name, %error, "a validator cannot be reached");
                wait = (wait * 2).min(RETRY_PAUSES.1);
            }
        }
        select! {
            _ = connects.changed() => wait = RETRY_PAUSES.0,
            _ = clock.sleep(wait) => {},
        }
    }
}

/// The other validator votes in another epoch.
#[derive(Debug, thiserror::Error)]
#[error("it votes in another epoch")]
struct OtherEpoch;

/// Opens the streams in the order of [`ChannelKind::ALL`].
async fn open_all(
    clock: &impl Clock,
    table: &PeerTable,
    peer: &Peer,
    answers: &Answers,
) -> io::Result<Vec<Stream>> {
    let open_in_time = |kind| async move {
        select! {
            stream = open(table, peer, kind) => stream,
            _ = clock.sleep(OPEN_TIMEOUT) => Err(io::ErrorKind::TimedOut.into()),
        }
    };
    let [required @ .., recall] = ChannelKind::ALL;
    let mut streams = try_join_all(required.map(open_in_time)).await?;
    // A starting node lacks all protocols. One that lacks only this one has an older version, and
    // counts as knowing no earlier votes.
    match open_in_time(recall).await {
        Err(error) if is_unsupported(&error) => {
            answers.send((peer.key.clone(), EMPTY_ANSWER)).await.map_err(io::Error::other)?;
        }
        stream => streams.push(stream?),
    }
    Ok(streams)
}

fn is_unsupported(error: &io::Error) -> bool {
    let reason = error.get_ref().and_then(|reason| reason.downcast_ref());
    matches!(reason, Some(StreamError::Unsupported(..)))
}

async fn open(table: &PeerTable, peer: &Peer, kind: ChannelKind) -> io::Result<Stream> {
    let mut stream =
        table.streams.open(peer.name, kind.protocol()).await.map_err(io::Error::other)?;
    let (ours, theirs) = (table.epochs.present().get(), welcome::read(&mut stream).await?);
    if theirs > ours {
        table.report_later_epoch(peer.name);
    }
    match theirs == ours {
        true => Ok(stream),
        false => Err(io::Error::new(io::ErrorKind::NotConnected, OtherEpoch)),
    }
}

/// Writes to all streams until one fails.
async fn write_all(clock: &impl Clock, peer: &Peer, streams: Vec<Stream>) -> io::Error {
    let writers = ChannelKind::ALL
        .into_iter()
        .zip(streams)
        .map(|(kind, stream)| Box::pin(write(clock, peer.queue(kind), stream)));
    select_all(writers).await.0
}

async fn write(clock: &impl Clock, queue: &Queue, mut stream: Stream) -> io::Error {
    loop {
        let mut buffer = Vec::new();
        for frame in queue.batch().await {
            let length = u32::try_from(frame.len()).expect("the size of a frame is bounded");
            buffer.extend(length.to_be_bytes());
            buffer.extend_from_slice(&frame);
        }
        let written = async {
            stream.write_all(&buffer).await?;
            stream.flush().await
        };
        select! {
            result = written => if let Err(error) = result { return error },
            _ = clock.sleep(WRITE_TIMEOUT) => return io::ErrorKind::TimedOut.into(),
        }
    }
}
