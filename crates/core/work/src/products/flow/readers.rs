//! How far the readers of a stream may read, and whether its writer must wait for them.

use super::{Flow, control::streams_of};
use protocol::flow::{Batch, Offset, Origin, Wait, producer_of};
use std::collections::BTreeMap;

/// The writer of a stream waits once it has this many recent batches, which bounds the state of the
/// home.
const MAX_RECENT_BATCHES: usize = 4_096;

impl Flow {
    /// The number of lines that a reader with this [`Wait`] may read.
    ///
    /// # Panics
    /// If there is no such stream.
    pub fn offered_lines(&self, stream: &str, wait: Wait) -> u64 {
        self.offered(stream, wait, &mut BTreeMap::new())
    }

    /// The lines of a stream that depend on no unconfirmed early result.
    pub fn agreed_lines(&self, stream: &str) -> u64 {
        self.offered_lines(stream, Wait { agreed: true, depth: 0 })
    }

    /// The steps of a stage that depend on no unconfirmed early result.
    pub fn agreed_steps(&self, stage: &str) -> u64 {
        self.offered_steps(stage, Wait { agreed: true, depth: 0 }, &mut BTreeMap::new())
    }

    /// `known` has the offered steps of stages, so that each is visited once.
    fn offered<'a>(&'a self, name: &'a str, wait: Wait, known: &mut BTreeMap<&'a str, u64>) -> u64 {
        let (stream, producer) = (&self.streams[name], producer_of(name));
        if stream.ended || wait == Wait::default() {
            return stream.end.lines;
        }
        if let Some(source) = self.spec.sources.get(producer) {
            let can_undo = name == producer && source.undo.is_some();
            return stream.end.lines.saturating_sub(if can_undo { wait.depth.into() } else { 0 });
        }
        let steps = self.offered_steps(producer, wait, known);
        let at = stream.recent.partition_point(|batch| step_number(batch) < steps);
        stream.recent.get(at).map_or(stream.end, |batch| batch.span.start).lines
    }

    fn offered_steps<'a>(
        &'a self,
        stage: &'a str,
        wait: Wait,
        known: &mut BTreeMap<&'a str, u64>,
    ) -> u64 {
        if let Some(steps) = known.get(stage) {
            return *steps;
        }
        let inputs = self.stage_spec(stage).inputs.iter();
        let offered: Vec<_> =
            inputs.map(|input| self.offered(&input.stream, wait, known)).collect();
        let output = &self.streams[stage];
        let confirmed = if wait.agreed { self.stages[stage].confirmed } else { u64::MAX };
        let is_offered = |batch: &Batch| {
            let mut read = batch.step().into_iter().flat_map(|step| &step.inputs).zip(&offered);
            batch.number < confirmed && read.all(|(span, offered)| span.end.lines <= *offered)
        };
        let at = output.recent.partition_point(is_offered);
        let steps = output.recent.get(at).map_or(output.batches, |batch| batch.number);
        known.insert(stage, steps);
        steps
    }

    /// The stages, trials and sinks that read a stream, and how far each is.
    pub(super) fn readers<'a>(
        &'a self,
        stream: &'a str,
    ) -> impl Iterator<Item = (&'a str, Offset)> {
        let stages = self.stages.iter().filter_map(move |(name, stage)| {
            let at =
                self.stage_spec(name).inputs.iter().position(|input| input.stream == stream)?;
            Some((name.as_str(), stage.cursors[at]))
        });
        let sinks = self.spec.sinks.iter().filter(move |(_, sink)| sink.input == stream);
        stages.chain(sinks.map(|(name, _)| (name.as_str(), self.sinks[name].cursor)))
    }

    /// The stage or sink that is furthest behind in a stream, and by how many bytes. Trials do not
    /// count, nor do sinks that have read all lines offered to them.
    pub fn slowest_reader<'a>(&'a self, stream: &'a str) -> Option<(&'a str, u64)> {
        let counts = |(name, cursor): &(&str, Offset)| match self.spec.sinks.get(*name) {
            Some(sink) => cursor.lines < self.offered_lines(stream, sink.wait),
            None => self.stages[*name].trial.is_none(),
        };
        let (name, cursor) = self.readers(stream).filter(counts).min_by_key(|(_, at)| *at)?;
        Some((name, self.streams[stream].end.since(cursor).bytes))
    }

    /// A stream of a source or a stage that takes no more lines now.
    pub fn full_stream(&self, part: &str) -> Option<String> {
        let is_full = |name: &String| {
            let Some(stream) = self.streams.get(name) else { return false };
            let backlog_bytes = self.slowest_reader(name).map_or(0, |(_, bytes)| bytes);
            backlog_bytes >= self.retention_of(name).buffer_bytes
                || stream.recent.len() >= MAX_RECENT_BATCHES
        };
        streams_of(part).find(is_full)
    }
}

/// The step that wrote a batch of a stage.
pub(super) fn step_number(batch: &Batch) -> u64 {
    match batch.origin {
        Origin::Side(step) => step,
        Origin::Step(_) | Origin::Source(_) => batch.number,
    }
}
