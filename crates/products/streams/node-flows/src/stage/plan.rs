//! Decides from the state of a flow whether a stage can begin a step.

use protocol::flow::{Offset, OrderTerms, StageCode, StageSpec, StateFile, Wait};
use work::flow::{Flow, RunState};

/// Early steps that may wait for their confirmation.
pub(crate) const EARLY_STEPS: u64 = 64;
/// Bytes that a shard reads in one step, unless its state is larger.
const SHARD_BYTES: u64 = 4 << 20;
/// Bytes that all shards read in one step.
const STEP_BYTES: u64 = 64 << 20;
/// The default minimum time from one step to the next. Every step takes room in the cluster's log
/// and in a receipt.
const PAUSE_MS: u64 = 100;
/// The same with early results.
const EARLY_PAUSE_MS: u64 = 10;
/// Every step writes the states again. So the pause grows until they cost 256 KB a second.
const STATE_BYTES_PER_MS: u64 = 256;
/// The same with early results, whose point is a short wait.
const EARLY_STATE_BYTES_PER_MS: u64 = 4_096;
const LONGEST_PAUSE_MS: u64 = 10_000;

pub(super) enum Next {
    Step(Box<StepPlan>),
    Ended,
}

/// The state of a stage before a step.
pub(super) struct StepPlan {
    pub(super) stage: String,
    pub(super) spec: StageSpec,
    pub(super) epoch: u64,
    pub(super) number: u64,
    pub(super) version: u32,
    pub(super) code: StageCode,
    /// Whether this version of the code has printed a line or left a state.
    pub(super) has_succeeded: bool,
    pub(super) terms: OrderTerms,
    pub(super) is_early: bool,
    pub(super) cursors: Vec<Offset>,
    /// The line of each input up to which the step may read.
    pub(super) available: Vec<u64>,
    pub(super) states: Vec<Option<StateFile>>,
    /// Whether the inputs have ended, and the stage has read them.
    pub(super) is_last: bool,
    /// For a trial: the step of its stage that it repeats.
    pub(super) first_unread_step: Option<u64>,
    pub(super) max_bytes: u64,
    pub(super) pause_ms: u64,
}

/// `None` while the stage has to wait. `needs_agreement` rules out an early result.
pub(super) fn next(flow: &Flow, name: &str, needs_agreement: bool) -> Option<Next> {
    let Some(stage) = flow.stages.get(name).filter(|_| !flow.streams[name].ended) else {
        return Some(Next::Ended);
    };
    let (spec, output) = (flow.stage_spec(name), &flow.streams[name]);
    let has_failed = flow.problems.get(name).is_some_and(|problem| problem.is_permanent);
    if flow.state != RunState::Running || has_failed || flow.awaits_swap(name) {
        return None;
    }
    let inputs = || spec.inputs.iter().map(|input| &flow.streams[&input.stream]);
    let has_read_all = inputs().map(|input| &input.end).eq(&stage.cursors);
    let is_last = has_read_all && inputs().all(|input| input.ended);
    let first_unread_step = stage.trial.map(|trial| trial.first_unread_step);
    let has_work = match first_unread_step {
        Some(step) => step < flow.streams[Flow::original_of(name)].batches,
        None => is_last || !has_read_all,
    };
    let number = output.batches;
    // With one replica, the first result is the agreed one.
    let is_early = spec.early
        && spec.verify.is_some_and(|verify| verify.k > 1)
        && !(needs_agreement
            || is_last
            || first_unread_step.is_some()
            || stage.refuted == Some(number));
    let may_begin = number - stage.confirmed < if is_early { EARLY_STEPS } else { 1 };
    if !has_work || !may_begin || flow.full_stream(name).is_some() {
        return None;
    }
    let version = &stage.current;
    let has_steps = number > version.first_step;
    Some(Next::Step(Box::new(StepPlan {
        stage: name.into(),
        spec: spec.clone(),
        epoch: stage.epoch,
        number,
        version: version.number,
        code: version.code.clone(),
        has_succeeded: output.end.lines > version.lines_before
            || (has_steps && stage.state_bytes() > 0),
        terms: flow.terms(name, version.code.program, is_early),
        is_early,
        cursors: stage.cursors.clone(),
        available: spec
            .inputs
            .iter()
            .zip(&stage.cursors)
            .map(|(input, at)| readable(flow, &input.stream, *at))
            .collect(),
        states: stage.states.clone(),
        is_last,
        first_unread_step,
        max_bytes: max_bytes(spec, stage.state_bytes()),
        pause_ms: pause_ms(flow, name)?,
    })))
}

/// The line up to which a step may read a stream. A sink that waits for depth gets whole steps, so each
/// of the latest lines of a source has steps of its own.
fn readable(flow: &Flow, name: &str, cursor: Offset) -> u64 {
    let (stream, deep) = (&flow.streams[name], deep_lines(flow, name));
    if deep > cursor.lines {
        return deep;
    }
    if flow.sources.contains_key(name) {
        return stream.end.lines.min(cursor.lines + 1);
    }
    let next = stream.recent.partition_point(|batch| batch.span.end <= cursor);
    stream.recent.get(next).map_or(stream.end, |batch| batch.span.end).lines
}

/// The lines of a stream that are deep enough for every sink.
fn deep_lines(flow: &Flow, stream: &str) -> u64 {
    let depth = flow.spec.sinks.values().map(|sink| sink.wait.depth).max().unwrap_or(0);
    flow.offered_lines(stream, Wait { agreed: false, depth })
}

/// The minimum time from the start of the previous step to that of the next one.
pub(super) fn pause_ms(flow: &Flow, name: &str) -> Option<u64> {
    let (stage, spec) = (flow.stages.get(name)?, flow.stage_spec(name));
    let inputs = || spec.inputs.iter().map(|input| &flow.streams[&input.stream]);
    let waiting =
        inputs().zip(&stage.cursors).map(|(input, cursor)| input.end.since(*cursor).bytes);
    let state_bytes = stage.state_bytes();
    let is_blocking = spec
        .inputs
        .iter()
        .any(|input| flow.full_stream(protocol::flow::producer_of(&input.stream)).is_some());
    let is_urgent = waiting.sum::<u64>() >= max_bytes(spec, state_bytes)
        || is_blocking
        || spec
            .inputs
            .iter()
            .any(|input| deep_lines(flow, &input.stream) < flow.streams[&input.stream].end.lines)
        || stage.trial.is_some()
        || inputs().all(|input| input.ended);
    let (min_ms, bytes_per_ms) = match spec.early {
        true => (EARLY_PAUSE_MS, EARLY_STATE_BYTES_PER_MS),
        false => (PAUSE_MS, STATE_BYTES_PER_MS),
    };
    let default_ms = (state_bytes / bytes_per_ms).clamp(min_ms, LONGEST_PAUSE_MS);
    Some(if is_urgent { 0 } else { spec.every_ms.unwrap_or(default_ms) })
}

/// A step that reads as much as its states have spends at most half of its work on them.
fn max_bytes(spec: &StageSpec, state_bytes: u64) -> u64 {
    (SHARD_BYTES * u64::from(spec.shards)).max(state_bytes).min(STEP_BYTES)
}
