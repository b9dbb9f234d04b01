//! The storage of the Raft engine on the `Log` port: entries, vote, committed position and
//! snapshots.

mod reader;
mod tail;
mod writer;

pub(crate) use reader::Reader;
pub(crate) use writer::{WriteBarrier, WriteQueue, Writer};

use crate::{
    Config, Error,
    engine::{Entry, LogId, Membership, Payload, Types, Vote},
    failure::FatalError,
    record::{self, SnapshotContent},
    removed::Removed,
    workers::Workers,
};
use concurrency::lock;
use openraft::{
    LogState, OptionalSend,
    storage::{IOFlushed, RaftLogStorage},
};
use protocol::port::Log;
use std::{
    io,
    sync::{Arc, Mutex},
};
use tail::Tail;
use writer::Append;

/// Names of the values that are stored beside the entries.
pub(crate) const VOTE: &str = "vote";
pub(crate) const COMMITTED: &str = "committed";
pub(crate) const PURGED: &str = "purged";
pub(crate) const SNAPSHOT: &str = "snapshot";
pub(crate) const ORIGIN: &str = "origin";
pub(crate) const CLUSTER_IDENTITY: &str = "belongs";
/// The position of the entry that added this node to the cluster.
pub(crate) const JOINED: &str = "joined";
/// Whether this node is a worker that does not follow the log now.
pub(crate) const DETACHED: &str = "detached";
/// Entries that are read at a time when a log is opened.
const CHUNK: u64 = 64;

/// Maximum number of entries by which the stored committed position may lag. Each update costs a
/// sync. It may lag because a new leader commits the whole log again before it answers anything.
const COMMITTED_LAG: u64 = 1_024;

type SharedTail = Arc<Mutex<Tail>>;

/// The last vote and the last entry of this node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogStatus(SharedTail);

impl LogStatus {
    /// The last durable vote.
    pub(crate) fn vote(&self) -> Option<Vote> {
        lock(&self.0).vote
    }

    /// The term of the last vote, and the last entry.
    pub(crate) fn standing(&self) -> (u64, Option<LogId>) {
        let tail = lock(&self.0);
        (tail.vote.map_or(0, |vote| vote.leader_id.term), tail.last)
    }
}

/// The log, as the engine uses it.
pub(crate) struct LogStore {
    reader: Reader,
    /// Index of the stored committed position.
    committed_on_disk: u64,
}

/// The contents of a log before the engine starts.
pub(crate) struct Opened {
    pub(crate) store: LogStore,
    pub(crate) writer: Writer,
    pub(crate) writes: WriteQueue,
    pub(crate) log_status: LogStatus,
    /// The last term in which this node voted, 0 if it never did.
    pub(crate) term: u64,
    /// The index of the last entry that an earlier process wrote.
    pub(crate) last: Option<u64>,
    /// The nodes that were removed up to that entry.
    pub(crate) removed: Removed,
}

/// Reads the state of the log and completes a purge that a crash interrupted.
///
/// # Errors
/// [`Error::Log`], or an error for a record that cannot be read.
pub(crate) async fn open(
    config: &Config,
    log: Arc<dyn Log>,
    failure: FatalError,
) -> Result<Opened, Error> {
    let position = |bytes: bytes::Bytes| record::decode_position(&bytes);
    let purged = log.value(PURGED).await?.map(position).transpose()?;
    if let Some(purged) = purged {
        let range = log.range();
        // The position is written before the entries are removed.
        if range.start <= purged.index {
            log.purge(purged.index + 1).await?;
        }
        // Entries are missing that no snapshot covers.
        if range.start > purged.index + 1 {
            let reason = format!("it begins at {}, not after {}", range.start, purged.index);
            return Err(Error::Unreadable { what: "the cluster's log", reason });
        }
    }
    let range = log.range();
    let mut tail = Tail::new(range.clone(), config.recent_bytes);
    tail.purged = purged;
    tail.last = purged;
    tail.vote = log.value(VOTE).await?.map(|bytes| record::decode_vote(&bytes)).transpose()?;
    tail.committed = log.value(COMMITTED).await?.map(position).transpose()?;
    if !range.is_empty() {
        let last = range.end - 1;
        for bytes in log.read(last..range.end).await? {
            tail.last = Some(record::decode_entry(last, &bytes)?.log_id);
        }
    }
    let snapshot = match log.value(SNAPSHOT).await? {
        Some(bytes) => Some(record::decode_snapshot(&bytes)?),
        None => None,
    };
    let snapshot_at = snapshot.as_ref().and_then(|content| content.applied);
    let removed = removed_nodes(&*log, snapshot).await?;
    let term = tail.vote.map_or(0, |vote| vote.leader_id.term);
    let committed_on_disk = tail.committed.map_or(0, |id| id.index);
    let last = tail.last.map(|id| id.index);
    let tail = Arc::new(Mutex::new(tail));
    let log_status = LogStatus(tail.clone());
    let (writer, writes) =
        Writer::new(log.clone(), tail.clone(), failure.clone(), config.max_batch, snapshot_at);
    let reader = Reader { log, tail, failure, writes: writes.clone() };
    let store = LogStore { reader, committed_on_disk };
    Ok(Opened { store, writer, writes, log_status, term, last, removed })
}

/// The removed nodes at the end of a log whose earlier entries are in `snapshot`. A starting
/// node does not know yet which entries are committed, but it must refuse these nodes from the
/// start.
async fn removed_nodes(log: &dyn Log, snapshot: Option<SnapshotContent>) -> Result<Removed, Error> {
    let range = log.range();
    let mut next = range.start;
    let (mut removed, mut members) = (Removed::default(), Membership::default());
    let mut workers = Workers::default();
    if let Some(content) = snapshot {
        workers = content.workers;
        next = next.max(content.applied.map_or(0, |at| at.index + 1));
        (removed, members) = (content.removed, content.members.membership().clone());
    }
    while next < range.end {
        let end = range.end.min(next + CHUNK);
        for (index, bytes) in (next..end).zip(log.read(next..end).await?) {
            let payload = record::decode_entry(index, &bytes)?.payload;
            workers.apply(&payload, &members, &mut removed);
            if let Payload::Membership(changed) = payload {
                members = changed;
            }
        }
        next = end;
    }
    Ok(removed)
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Reader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let tail = lock(&self.reader.tail);
        Ok(LogState { last_purged_log_id: tail.purged, last_log_id: tail.last })
    }

    async fn get_log_reader(&mut self) -> Reader {
        self.reader.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.reader.writes.set(VOTE, record::encode_vote(vote)).await?;
        lock(&self.reader.tail).vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let Some(committed) = committed else { return Ok(()) };
        lock(&self.reader.tail).committed = Some(committed);
        if committed.index >= self.committed_on_disk + COMMITTED_LAG {
            self.reader.writes.set(COMMITTED, record::encode_position(committed)).await?;
            self.committed_on_disk = committed.index;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(lock(&self.reader.tail).committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let Some(first) = entries.first().map(|entry| entry.log_id.index) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let records: Vec<_> = entries.iter().map(record::encode_entry).collect();
        let sizes: Vec<_> = records.iter().map(bytes::Bytes::len).collect();
        lock(&self.reader.tail).push(entries.into_iter().zip(sizes));
        self.reader.writes.append(Append { first, records, done: callback }).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let bounds = lock(&self.reader.tail).bounds();
        let next = last.map_or(0, |id| id.index + 1).max(bounds.start);
        if next < bounds.end {
            // Readers must not look for entries that are about to be removed.
            lock(&self.reader.tail).truncate(last);
            self.reader.writes.truncate(next).await?;
        }
        Ok(())
    }

    async fn purge(&mut self, last: LogId) -> Result<(), io::Error> {
        if lock(&self.reader.tail).purged >= Some(last) {
            return Ok(());
        }
        self.reader.writes.set(PURGED, record::encode_position(last)).await?;
        lock(&self.reader.tail).purge(last);
        self.reader.writes.purge(last.index + 1).await
    }
}
