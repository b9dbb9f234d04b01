//! Describes a flow for its owner.

use crate::{id_text, notices::notices};
use api::{FlowInfo, FlowState, SinkInfo, StageInfo, StreamInfo};
use protocol::{
    Time, Verification,
    flow::{DEAD, LATE, Offset, side_name},
};
use work::{
    Work,
    flow::{Flow, RunState, Stage, Stream},
};

/// The time over which a rate is measured.
const RATE_MS: u64 = 10_000;

pub(crate) fn describe(work: &Work, name: &str, flow: &Flow, now: Time) -> FlowInfo {
    let state = match flow.state {
        _ if flow.is_finished() => FlowState::Finished,
        RunState::Running => FlowState::Running,
        RunState::Paused => FlowState::Paused,
        RunState::Stopped => FlowState::Stopped,
    };
    let sink = |(name, sink): (&String, &work::flow::Sink)| {
        let (lag_lines, lag_ms) =
            lag(&flow.streams[&flow.spec.sinks[name].input], sink.cursor, now);
        SinkInfo { name: name.clone(), lines: sink.cursor.lines, lag_lines, lag_ms }
    };
    let unfinished = flow.closed_orders.iter().filter(|order| work.job(&order.job).is_some());
    FlowInfo {
        name: name.into(),
        id: id_text(flow.id),
        state,
        spec: flow.spec.clone(),
        started: flow.started,
        now,
        machine: flow.machine,
        streams: flow.streams.iter().map(|stream| stream_info(flow, stream, now)).collect(),
        stages: flow.stages.iter().map(|stage| stage_info(flow, stage, now)).collect(),
        sinks: flow.sinks.iter().map(sink).collect(),
        notices: notices(work, name, flow, now),
        open_orders: u32::try_from(flow.orders.len() + unfinished.count()).unwrap_or(u32::MAX),
    }
}

fn stream_info(flow: &Flow, (name, stream): (&String, &Stream), now: Time) -> StreamInfo {
    StreamInfo {
        name: name.clone(),
        lines: stream.end.lines,
        bytes: stream.end.bytes,
        dropped_lines: stream.start.lines,
        agreed_lines: flow.agreed_lines(name),
        lines_per_second: rate(stream, flow.started, now),
        backlog_bytes: flow.slowest_reader(name).map_or(0, |(_, bytes)| bytes),
        corrections: stream.corrections,
        ended: stream.ended,
    }
}

fn stage_info(flow: &Flow, (name, stage): (&String, &Stage), now: Time) -> StageInfo {
    let spec = flow.stage_spec(name);
    let inputs = spec.inputs.iter().zip(&stage.cursors);
    let lags: Vec<_> =
        inputs.map(|(input, at)| lag(&flow.streams[&input.stream], *at, now)).collect();
    let lines_of = |ending| flow.streams[&side_name(name, ending)].end.lines;
    StageInfo {
        name: name.clone(),
        code: stage.current.code.clone(),
        version: stage.current.number,
        verification: spec.verify.unwrap_or(Verification::SINGLE),
        steps: flow.streams[name].batches,
        lag_lines: lags.iter().map(|(lines, _)| lines).sum(),
        lag_ms: lags.iter().map(|(_, ms)| *ms).max().unwrap_or(0),
        watermark_ms: watermark(stage),
        late_lines: lines_of(LATE),
        dead_lines: lines_of(DEAD),
        fuel: stage.fuel,
        state_bytes: stage.state_bytes(),
    }
}

/// The earliest watermark; `None` while a shard has a state and no watermark.
fn watermark(stage: &Stage) -> Option<i64> {
    let shards = stage.watermarks.iter().zip(&stage.states);
    let used = shards.filter(|(watermark, state)| watermark.is_some() || state.is_some());
    used.map(|(watermark, _)| *watermark).min().flatten()
}

/// The lines that a reader lacks, and how long the oldest of them has waited.
pub(crate) fn lag(stream: &Stream, cursor: Offset, now: Time) -> (u64, u64) {
    let waited_ms = stream.time_after(cursor.lines).map_or(0, |came| now.since_ms(came));
    (stream.end.since(cursor).lines, waited_ms)
}

fn rate(stream: &Stream, started: Time, now: Time) -> u64 {
    let from = Time(now.0.saturating_sub(RATE_MS)).max(started);
    // Of a segment only the times of its ends are known.
    let segment =
        stream.segments.iter().rev().take_while(|segment| segment.first_time >= from).last();
    let batch = stream.recent.get(stream.recent.partition_point(|batch| batch.time < from));
    let (before, since) = match (segment, batch) {
        (Some(segment), _) => (segment.span.start, segment.first_time),
        (None, Some(batch)) => {
            let sealed_until = stream.segments.back().map_or(from, |last| last.last_time);
            (batch.span.start, from.max(sealed_until))
        }
        (None, None) => return 0,
    };
    (stream.end.since(before).lines * 1_000).div_ceil(now.since_ms(since).max(1_000))
}
