//! Moves old batches out of the state of the home, and forgets them after their time.

use super::{Flow, FlowRefusal, Segment, progress::require, readers::step_number};
use objects::Cid;
use protocol::{
    Time,
    flow::{DEPTH, Span, producer_of},
};

/// Batches of a segment.
pub const SEGMENT_BATCHES: usize = 256;
/// Batches of a stream that stay recent in any flow.
const RECENT_BATCHES: usize = 64;
/// Segments of a stream that all its readers have had. With ten batches a second they last 19 days.
const SEGMENTS: usize = 65_536;
/// Closed orders of a flow.
const CLOSED_ORDERS: usize = 16_384;

impl Flow {
    /// Whether the oldest recent batches of a stream will not be taken back, and fill a segment.
    pub fn can_seal(&self, name: &str) -> bool {
        let can_undo = self.spec.sources.values().any(|source| source.undo.is_some());
        let staying = RECENT_BATCHES + if can_undo { DEPTH as usize } else { 0 };
        let (recent, producer) = (&self.streams[name].recent, producer_of(name));
        recent.len() >= SEGMENT_BATCHES + staying
            && (self.sources.contains_key(producer)
                || step_number(&recent[SEGMENT_BATCHES - 1]) < self.agreed_steps(producer))
    }

    pub(super) fn seal(
        &mut self,
        name: &str,
        (first_batch, corrections): (u64, u64),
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
        self.streams.keys().any(|name| self.has_old_segment(name, now)) || self.has_old_order(now)
    }

    pub(super) fn trim(&mut self, now: Time) {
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
        (is_old || segments.len() > SEGMENTS)
            && self.readers(name).all(|(_, cursor)| cursor >= oldest.span.end)
            && followed
                .is_none_or(|trial| trial.follows >= oldest.first_batch + SEGMENT_BATCHES as u64)
    }

    /// Whether the oldest order ended before every step that the cluster keeps.
    fn has_old_order(&self, now: Time) -> bool {
        let Some(closed) = self.closed_orders.front().and_then(|order| order.finished) else {
            return self.closed_orders.len() > CLOSED_ORDERS;
        };
        let first_kept = |stage: &String| {
            let output = &self.streams[stage];
            let in_segment = output.segments.front().map(|segment| segment.first_time);
            in_segment.or(output.recent.front().map(|batch| batch.time))
        };
        let oldest_step = self.stages.keys().filter_map(first_kept).min().unwrap_or(now);
        closed < oldest_step || self.closed_orders.len() > CLOSED_ORDERS
    }
}
