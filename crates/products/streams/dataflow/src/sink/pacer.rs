//! Decides for every kind of sink which lines go into the next write, and how to handle a failure.

use super::{Delivery, Sink, remove_lines};
use crate::{Error, count_lines};
use protocol::flow::{MAX_WRITE_BYTES, Offset, SinkSpec};
use std::{collections::BTreeSet, time::Duration};

/// Full writes that must succeed after a halving before the size doubles again.
const WRITES_BEFORE_GROWTH: u32 = 8;
/// Failures in a row without a known cause, after which the lines themselves are suspected.
const FAILURES_BEFORE_HALVING: u32 = 3;
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// The longest pause that the receiver has not asked for.
const MAX_PAUSE: Duration = Duration::from_secs(5);
const MAX_GAP: Duration = Duration::from_secs(1);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(86_400);

/// What a sink has learned about its receiver. It outlives the sink's connections.
pub struct Pacer {
    max_bytes: u64,
    skip: BTreeSet<u64>,
    limit_bytes: u64,
    writes_until_growth: u32,
    failures: u32,
    pause: Duration,
    gap: Duration,
    failed: Option<FailedWrite>,
}

#[derive(Clone, Copy)]
struct FailedWrite {
    correction: u64,
    /// A retry ends at this line too, so that it has the same key.
    last_line: u64,
    /// Whether the receiver got this line alone, and did not accept it.
    is_isolated: bool,
}

/// The result of one write.
#[derive(Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The lines that are done, even if the rest failed. The caller records them first.
    pub done: Offset,
    pub setback: Option<Setback>,
}

/// Why a sink cannot continue immediately.
#[derive(Debug, PartialEq, Eq)]
pub enum Setback {
    /// The caller waits, and keeps the connection.
    Wait { pause: Duration, reason: String },
    /// This line fails even alone. The caller opens the sink again later.
    Line { number: u64, bytes: u64, error: Error },
    /// The caller opens the sink again later.
    Broken(Error),
}

impl Pacer {
    pub fn new(spec: &SinkSpec) -> Self {
        let max_bytes = spec.max_write_bytes.unwrap_or(MAX_WRITE_BYTES);
        Self {
            max_bytes,
            skip: spec.skip.clone(),
            limit_bytes: max_bytes,
            writes_until_growth: 0,
            failures: 0,
            pause: MIN_PAUSE,
            gap: Duration::ZERO,
            failed: None,
        }
    }

    /// The size of the next write, unless its first line is longer.
    pub fn limit_bytes(&self) -> u64 {
        self.limit_bytes
    }

    /// How long lines should gather after a write that had room left. Behind a rate limit this
    /// gives fewer and larger writes, where otherwise every second one would be refused.
    pub fn gap(&self) -> Duration {
        self.gap
    }

    /// Makes one write from the start of `waiting`, and removes the lines that are done.
    ///
    /// # Panics
    /// If no batch is waiting.
    pub async fn write(
        &mut self,
        sink: &mut dyn Sink,
        waiting: &mut Vec<Delivery>,
        correction: u64,
    ) -> Attempt {
        let after = waiting.first().expect("a batch is waiting").after;
        self.failed.take_if(|failed| failed.correction != correction || failed.last_line <= after);
        let line = after + 1;
        let has_failed = self.failed.is_some_and(|it| it.is_isolated && it.last_line == line);
        if has_failed && self.skip.contains(&line) {
            let setback = sink.skip(line, correction).await.err().map(|error| self.setback(error));
            return Attempt { done: remove_lines(waiting, setback.is_none().into()), setback };
        }
        let mut batches = select(waiting, self.last_line(line), self.limit_bytes);
        let size = size_of(&batches);
        let Err(error) = sink.write(&batches, correction).await else {
            let done = remove_lines(waiting, size.lines);
            self.succeeded(!waiting.is_empty() || size.bytes >= self.limit_bytes);
            return Attempt { done, setback: None };
        };
        let acknowledged = sink.last_acknowledged().saturating_sub(after).min(size.lines);
        if acknowledged > 0 {
            self.succeeded(false);
        }
        let rest = size.since(remove_lines(&mut batches, acknowledged));
        let setback = self.after_failure(error, rest, after + size.lines, correction);
        Attempt { done: remove_lines(waiting, acknowledged), setback }
    }

    /// Handles an error that fewer lines would not avoid, such as that of a correction.
    pub fn setback(&mut self, error: Error) -> Setback {
        let Error::Deferred { message, retry_after } = error else { return Setback::Broken(error) };
        let pause = retry_after.unwrap_or_default().clamp(self.pause, MAX_RETRY_AFTER);
        // An outage counts once.
        if self.pause == MIN_PAUSE {
            self.gap = (self.gap * 2).clamp(MIN_PAUSE / 2, MAX_GAP);
        }
        self.pause = MAX_PAUSE.min(self.pause * 2);
        Setback::Wait { pause, reason: message }
    }

    /// The last line that a write from line `first` may have. A line that may be skipped goes alone.
    fn last_line(&self, first: u64) -> u64 {
        let before_skip = self.skip.range(first..).next().map(|line| first.max(line - 1));
        before_skip.unwrap_or(u64::MAX).min(self.failed.map_or(u64::MAX, |it| it.last_line))
    }

    fn succeeded(&mut self, was_full: bool) {
        (self.failures, self.pause) = (0, MIN_PAUSE);
        self.gap = self.gap.saturating_sub(self.gap / 32 + Duration::from_millis(1));
        if was_full {
            self.writes_until_growth = self.writes_until_growth.saturating_sub(1);
            if self.writes_until_growth == 0 {
                self.limit_bytes = self.max_bytes.min(self.limit_bytes * 2);
            }
        }
    }

    fn after_failure(
        &mut self,
        error: Error,
        size: Offset,
        last_line: u64,
        correction: u64,
    ) -> Option<Setback> {
        let suspects_lines = match error {
            Error::Rejected(_) | Error::TooSlow(_) => true,
            Error::Unavailable(_) => {
                self.failures = self.failures.saturating_add(1);
                self.failures >= FAILURES_BEFORE_HALVING
            }
            Error::Deferred { .. } | Error::Failed(_) => false,
        };
        let is_isolated = suspects_lines && size.lines == 1;
        self.failed = Some(FailedWrite { correction, last_line, is_isolated });
        if is_isolated && !self.skip.contains(&last_line) {
            return Some(Setback::Line { number: last_line, bytes: size.bytes - 1, error });
        }
        if suspects_lines && !is_isolated {
            self.limit_bytes = size.bytes.div_ceil(2).max(1);
            self.writes_until_growth = WRITES_BEFORE_GROWTH;
        }
        (!matches!(error, Error::Rejected(_))).then(|| self.setback(error))
    }
}

/// The first batches that fit, and at least one line. Only the first batch is divided for its size.
fn select(waiting: &[Delivery], last_line: u64, limit_bytes: u64) -> Vec<Delivery> {
    let (mut batches, mut room) = (Vec::new(), limit_bytes as usize);
    for batch in waiting.iter().take_while(|batch| batch.after < last_line) {
        if batch.text.len() > room && !batches.is_empty() {
            break;
        }
        let mut ends = batch.line_ends().take((last_line - batch.after) as usize);
        let first = ends.next().expect("a batch has a line");
        let end = ends.take_while(|end| *end <= room).last().unwrap_or(first);
        batches.push(Delivery { text: batch.text.slice(..end), ..*batch });
        if end < batch.text.len() {
            break;
        }
        room = room.saturating_sub(end);
    }
    batches
}

fn size_of(batches: &[Delivery]) -> Offset {
    Offset {
        lines: batches.iter().map(|batch| count_lines(&batch.text)).sum(),
        bytes: batches.iter().map(|batch| batch.text.len() as u64).sum(),
    }
}
