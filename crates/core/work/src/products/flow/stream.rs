//! A stream in the cluster's log: its latest batches, and the blocks with the earlier ones.

use super::Content;
use objects::Cid;
use protocol::{
    Time,
    flow::{Batch, Offset, Origin, Span},
};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Corrections whose places a stream remembers for its readers.
const MAX_CORRECTIONS: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    /// The place of the first line that the cluster keeps.
    pub start: Offset,
    pub end: Offset,
    /// The number of the next batch.
    pub batches: u64,
    pub segments: VecDeque<Segment>,
    /// The batches after the segments. Only they can be taken back.
    pub recent: VecDeque<Batch>,
    pub ended: bool,
    /// How often lines were taken back.
    pub corrections: u64,
    /// The lines that stayed in each of the latest corrections.
    kept_lines: VecDeque<u64>,
}

/// A block with a list of [`super::SEGMENT_BATCHES`] batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    pub cid: Cid,
    pub first_batch: u64,
    pub span: Span,
    pub first_time: Time,
    pub last_time: Time,
}

impl Stream {
    /// The lines that have stayed since the stream had this many corrections; `None` if there has
    /// been no correction since.
    pub fn kept_since(&self, corrections: u64) -> Option<u64> {
        let missed = usize::try_from(self.corrections.saturating_sub(corrections)).ok()?;
        if missed > self.kept_lines.len() {
            return Some(self.start.lines);
        }
        self.kept_lines.iter().rev().take(missed).copied().min()
    }

    /// When the line after the first `lines` arrived, or its segment began; `None` if it has not
    /// arrived.
    pub fn time_after(&self, lines: u64) -> Option<Time> {
        let segment = self.segments.partition_point(|segment| segment.span.end.lines <= lines);
        let batch = self.recent.partition_point(|batch| batch.span.end.lines <= lines);
        let in_segment = self.segments.get(segment).map(|segment| segment.first_time);
        in_segment.or(self.recent.get(batch).map(|batch| batch.time))
    }

    /// The number of the first batch that the cluster keeps.
    pub fn first_batch(&self) -> u64 {
        let first_recent = self.batches - self.recent.len() as u64;
        self.segments.front().map_or(first_recent, |segment| segment.first_batch)
    }

    pub(super) fn push(&mut self, content: Content, time: Time, origin: Origin) {
        let span = Span { start: self.end, end: self.end.plus(content.size) };
        // Readers search by time, also after a clock was set back.
        let time = self.recent.back().map_or(time, |last| time.max(last.time));
        self.recent.push_back(Batch {
            number: self.batches,
            span,
            content: content.cid,
            time,
            origin,
        });
        (self.end, self.batches) = (span.end, self.batches + 1);
    }

    /// Adds a batch unless it has no lines.
    pub(super) fn push_lines(&mut self, content: Content, time: Time, origin: Origin) {
        if content.size.lines > 0 {
            self.push(content, time, origin);
        }
    }

    pub(super) fn pop(&mut self) -> Option<Batch> {
        let batch = self.recent.pop_back()?;
        (self.end, self.batches) = (batch.span.start, batch.number);
        Some(batch)
    }

    /// Takes back the lines from a place on. `None` if they are not among the recent ones.
    pub(super) fn truncate(&mut self, end: Offset) -> Option<()> {
        while self.end.lines > end.lines {
            let last = self.recent.back_mut()?;
            if last.span.start.lines < end.lines {
                (last.span.end, self.end) = (end, end);
            } else {
                self.pop()?;
            }
        }
        Some(())
    }

    pub(super) fn record_correction(&mut self) {
        if self.kept_lines.len() == MAX_CORRECTIONS {
            self.kept_lines.pop_front();
        }
        self.kept_lines.push_back(self.end.lines);
        self.corrections += 1;
    }
}
