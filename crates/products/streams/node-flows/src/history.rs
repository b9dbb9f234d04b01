//! Finds the batches of a stream, recent ones and those in segments, and reads their lines.

use crate::{Fault, FlowHandle, Flows, content::measure};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use identity::canonical;
use objects::Cid;
use protocol::{
    Time,
    flow::{Batch, Offset, Span},
    limits,
};
use work::flow::{FlowUpdate, SEGMENT_BATCHES, Stream};

/// Batches that one call reads.
const READ_BATCHES: usize = 2_048;
/// Files that are read from the store at the same time.
const FILES_AT_ONCE: usize = 8;

/// The first batch that a reader wants.
#[derive(Clone, Copy)]
pub(crate) enum Seek {
    /// The batch with the line after that many lines.
    After(u64),
    Number(u64),
    /// The first batch at or after this time.
    Time(Time),
}

impl Seek {
    fn is_beyond(self, end: Offset, last_number: u64, last_time: Time) -> bool {
        match self {
            Self::After(lines) => end.lines <= lines,
            Self::Number(number) => last_number < number,
            Self::Time(time) => last_time < time,
        }
    }

    fn position(self, batches: &[Batch]) -> usize {
        batches.partition_point(|batch| self.is_beyond(batch.span.end, batch.number, batch.time))
    }
}

/// Lines of one batch.
pub(crate) struct Piece {
    pub(crate) span: Span,
    pub(crate) text: Bytes,
    pub(crate) time: Time,
    /// The file, if it has just these lines.
    pub(crate) file: Option<Cid>,
}

/// The batches that begin with a wanted one, or the segment that has them.
enum Found {
    Recent(Vec<Batch>),
    Sealed(Cid),
}

fn find(stream: &Stream, seek: Seek, limit: usize) -> Found {
    let sealed = stream.segments.partition_point(|segment| {
        let last_number = segment.first_batch + SEGMENT_BATCHES as u64 - 1;
        seek.is_beyond(segment.span.end, last_number, segment.last_time)
    });
    if let Some(segment) = stream.segments.get(sealed) {
        return Found::Sealed(segment.cid);
    }
    let is_before = |batch: &Batch| seek.is_beyond(batch.span.end, batch.number, batch.time);
    let at = stream.recent.partition_point(is_before);
    Found::Recent(stream.recent.range(at..).take(limit).cloned().collect())
}

impl FlowHandle {
    /// Reads a stream of the flow. A trial's streams can go at any time.
    pub(crate) fn read_stream<T>(
        &self,
        name: &str,
        read: impl FnOnce(&Stream) -> T,
    ) -> Result<T, Fault> {
        self.read(|flow| flow.streams.get(name).map(read))?.ok_or(Fault::Outdated)
    }

    /// Up to `limit` batches in a row, from the wanted one or the first that the cluster keeps.
    /// Empty only if there is none.
    pub(crate) async fn batches(
        &self,
        name: &str,
        seek: Seek,
        limit: usize,
    ) -> Result<Vec<Batch>, Fault> {
        match self.read_stream(name, |stream| find(stream, seek, limit))? {
            Found::Recent(batches) => Ok(batches),
            Found::Sealed(cid) => {
                let batches = self.flows.load_segment(cid).await?;
                let at = seek.position(&batches);
                Ok(batches.into_iter().skip(at).take(limit).collect())
            }
        }
    }

    pub(crate) async fn batch(&self, name: &str, seek: Seek) -> Result<Option<Batch>, Fault> {
        Ok(self.batches(name, seek, 1).await?.pop())
    }

    /// The lines of a stream after the first `after`, up to line `until`. Stops after the batch with
    /// which they have `max_bytes`. Empty only if the stream has none of them.
    pub(crate) async fn lines(
        &self,
        name: &str,
        after: u64,
        until: u64,
        max_bytes: u64,
    ) -> Result<Vec<Piece>, Fault> {
        let (mut wanted, mut next, mut bytes) = (Vec::new(), after, 0);
        let is_enough =
            |next, bytes, count| next >= until || bytes >= max_bytes || count >= READ_BATCHES;
        while !is_enough(next, bytes, wanted.len()) {
            let batches = self.batches(name, Seek::After(next), SEGMENT_BATCHES).await?;
            // Lines were taken back or dropped since the caller looked.
            if batches.first().is_none_or(|first| first.span.start.lines > next) {
                break;
            }
            for batch in batches.into_iter().filter(|batch| !batch.span.is_empty()) {
                if is_enough(next, bytes, wanted.len()) {
                    break;
                }
                let lines = (next, until.min(batch.span.end.lines));
                (next, bytes) = (lines.1, bytes + batch.span.size().bytes);
                wanted.push((batch, lines));
            }
        }
        let pieces = stream::iter(wanted)
            .map(|(batch, (after, until))| self.flows.piece(batch, after, until));
        pieces.buffered(FILES_AT_ONCE).try_collect().await
    }

    /// The offset after that many lines of a stream.
    pub(crate) async fn offset_after(&self, name: &str, lines: u64) -> Result<Offset, Fault> {
        match self.batch(name, Seek::After(lines)).await? {
            None => self.read_stream(name, |stream| stream.end),
            Some(batch) if batch.span.start.lines >= lines => Ok(batch.span.start),
            Some(batch) => Ok(self.flows.piece(batch, lines, lines).await?.span.start),
        }
    }

    /// Moves the oldest recent batches of a stream into a segment.
    pub(crate) async fn seal(&self, name: &str) -> Result<(), Fault> {
        let oldest = |stream: &Stream| {
            let batches: Vec<_> = stream.recent.iter().take(SEGMENT_BATCHES).cloned().collect();
            (batches, stream.corrections)
        };
        let (batches, corrections) = self.read_stream(name, oldest)?;
        let first = batches.first().ok_or(Fault::Outdated)?.number;
        // It is a plain file, so that a garbage collection does not follow its CIDs: `roots` lists what
        // stays.
        let cid = self.flows.store(vec![canonical::encode(&batches).into()]).await?[0];
        self.flows.replicate(&[cid]).await?;
        self.update(FlowUpdate::Seal { stream: name.into(), first, corrections, cid }).await
    }
}

impl Flows {
    pub(crate) async fn load_segment(&self, cid: Cid) -> Result<Vec<Batch>, Fault> {
        let bytes = self.load(cid).await?;
        canonical::decode(&bytes, limits::TASK_OUTPUT_BYTES as usize)
            .map_err(|error| Fault::failed(format!("{cid} is no list of batches: {error}")))
    }

    /// The lines of a batch after line `after` of its stream, up to line `until`.
    pub(crate) async fn piece(&self, batch: Batch, after: u64, until: u64) -> Result<Piece, Fault> {
        let whole = self.load(batch.content).await?;
        let place = |lines: u64| match lines {
            _ if lines == batch.span.end.lines => batch.span.end,
            _ => batch.span.start.plus(prefix_size(&whole, lines - batch.span.start.lines)),
        };
        let span = Span { start: place(after), end: place(until) };
        let at = |place: Offset| place.since(batch.span.start).bytes as usize;
        let text = whole.slice(at(span.start)..at(span.end));
        let file = (text.len() == whole.len()).then_some(batch.content);
        Ok(Piece { span, text, time: batch.time, file })
    }
}

/// The size of the first lines of a text.
fn prefix_size(text: &[u8], count: u64) -> Offset {
    let lines = text.split_inclusive(|byte| *byte == b'\n').take(count as usize);
    measure(&text[..lines.map(<[u8]>::len).sum()])
}
