//! Moves old batches out of the state of the home, and drops them after their retention period.

use super::{Flow, FlowRefusal, Segment, progress::require, readers::step_number};
use objects::Cid;
use protocol::{
    DAY_MS, Time,
    flow::{DEPTH, Span, producer_of},
};

/// Batches of a segment.
pub const SEGMENT_BATCHES: usize = 256;
/// The minimum number of recent batches that a stream keeps.
const MIN_RECENT_BATCHES: usize = 64;
/// The maximum number of fully read segments that a stream keeps. With ten batches a second they
/// last 19 days.
const MAX_SEGMENTS: usize = 65_536;
/// The minimum and maximum number of closed orders that a flow keeps.
const CLOSED_ORDERS: (usize, usize) = (64, 16_384);
/// How long a trial can keep its stage's streams beyond their retention period.
const TRIAL_GRACE_MS: u64 = DAY_MS;

impl Flow {
    /// Whether the oldest recent batches of a stream will not be taken back, and fill a segment.
    pub fn can_seal(&self, name: &str) -> bool {
        let can_undo = self.spec.sources.values().any(|source| source.undo.is_some());
        let staying = MIN_RECENT_BATCHES + if can_undo { DEPTH as usize } else { 0 };
        let (recent, producer) = (&self.streams[name].recent, producer_of(name));
        recent.len() >= SEGMENT_BATCHES + staying
            && (self.sources.contains_key(producer)
                || step_number(&recent[SEGMENT_BATCHES - 1]) < self.agreed_steps(producer))
    }

    pub(super) fn seal(
        &mut self,
        name: &str,
        first_batch: u64,
        corrections: u64,
        cid: Cid,
    ) -> Result<(), FlowRefusal> {
        let stream = self.streams.get(name).filter(|stream| stream.corrections == corrections);
        let first = stream.and_then(|stream| stream.recent.front());
        require(first.is_some_and(|first| first.number == first_batch) && self.can_seal(name))?;
        let stream = self.stream_mut(name);
        let (first, last) = (&stream.recent[0], &stream.recent[SEGMENT_BATCHES - 1]);
        let span = Span { start: first.span.start, end: last.span.end };
        let (first_time, last_time) = (first.time, last.time);
        stream.segments.push_back(Segment { cid, first_batch, span, first_time, last_time });
        stream.recent.drain(..SEGMENT_BATCHES);
        Ok(())
    }

    /// Whether [`super::FlowUpdate::Trim`] would forget something.
    pub fn can_trim(&self, now: Time) -> bool {
        self.streams.keys().any(|name| self.has_old_segment(name, now))
            || self.has_old_order(now)
            || self.stale_trial(now).is_some()
    }

    pub(super) fn trim(&mut self, now: Time) {
        while let Some(stage) = self.stale_trial(now) {
            self.take_trial(&stage);
        }
        for name in self.streams.keys().cloned().collect::<Vec<_>>() {
            while self.has_old_segment(&name, now) {
                let stream = self.stream_mut(&name);
                stream.start = stream.segments.pop_front().map_or(stream.start, |old| old.span.end);
            }
        }
        while self.has_old_order(now) {
            self.closed_orders.pop_front();
        }
    }

    fn has_old_segment(&self, name: &str, now: Time) -> bool {
        let segments = &self.streams[name].segments;
        let Some(oldest) = segments.front() else { return false };
        let is_old = now.since_ms(oldest.last_time) >= self.retention_of(name).keep_ms;
        let followed = self.trial_of(name).and_then(|stage| stage.trial);
        (is_old || segments.len() > MAX_SEGMENTS)
            && self.readers(name).all(|(_, cursor)| cursor >= oldest.span.end)
            && followed.is_none_or(|trial| {
                trial.first_unread_step >= oldest.first_batch + SEGMENT_BATCHES as u64
            })
    }

    /// A stage whose trial is so far behind, or has failed so long ago, that it is given up.
    fn stale_trial(&self, now: Time) -> Option<String> {
        let is_stale = |stage: &&String| {
            let Some(trial) = self.trial_of(stage).and_then(|stage| stage.trial) else {
                return false;
            };
            let segments = &self.streams[*stage].segments;
            let at = segments.partition_point(|old| {
                old.first_batch + SEGMENT_BATCHES as u64 <= trial.first_unread_step
            });
            let max_ms = self.retention_of(stage).keep_ms.saturating_add(TRIAL_GRACE_MS);
            segments.get(at).is_some_and(|segment| now.since_ms(segment.last_time) > max_ms)
        };
        self.spec.stages.keys().find(is_stale).cloned()
    }

    /// Whether the oldest order ended before every step that the cluster keeps, or before the time
    /// for which any stage keeps its output.
    fn has_old_order(&self, now: Time) -> bool {
        let count = self.closed_orders.len();
        let Some(closed) = self.closed_orders.front().and_then(|order| order.finished) else {
            return count > CLOSED_ORDERS.1;
        };
        let first_kept = |stage: &String| {
            let output = &self.streams[stage];
            let in_segment = output.segments.front().map(|segment| segment.first_time);
            in_segment.or(output.recent.front().map(|batch| batch.time))
        };
        let oldest_step = self.stages.keys().filter_map(first_kept).min().unwrap_or(now);
        let keep_ms = self.spec.stages.values().map(|stage| stage.retention.keep_ms).max();
        let is_old = now.since_ms(closed) >= keep_ms.unwrap_or(0);
        closed < oldest_step || count > if is_old { CLOSED_ORDERS.0 } else { CLOSED_ORDERS.1 }
    }
}
