//! The metrics of flows.

use api::{FlowInfo, FlowState, NoticeLevel, SinkInfo, StageInfo, StreamInfo};
use node_core::metrics::{MetricsText, seconds};

/// A metric: its name, its help, its type, and its value for one part of a flow.
type Metric<T> = (&'static str, &'static str, &'static str, fn(&T) -> Option<String>);

fn number(value: u64) -> Option<String> {
    Some(value.to_string())
}

fn duration(ms: u64) -> Option<String> {
    Some(seconds(ms.saturating_mul(1_000)))
}

// Counts of lines are gauges, because lines can be taken back.
const STREAMS: [Metric<StreamInfo>; 4] = [
    ("polity_stream_lines", "Lines of a stream", "gauge", |stream| number(stream.lines)),
    ("polity_stream_lines_per_second", "Its rate in the last ten seconds", "gauge", |stream| {
        number(stream.lines_per_second)
    }),
    ("polity_stream_backlog_bytes", "What its slowest reader has not had", "gauge", |stream| {
        number(stream.backlog_bytes)
    }),
    ("polity_stream_corrections_total", "How often lines were taken back", "counter", |stream| {
        number(stream.corrections)
    }),
];

const STAGES: [Metric<StageInfo>; 7] = [
    ("polity_stage_lag_lines", "Lines that a stage has not read", "gauge", |stage| {
        number(stage.lag_lines)
    }),
    ("polity_stage_lag_seconds", "How long the oldest has waited", "gauge", |stage| {
        duration(stage.lag_ms)
    }),
    ("polity_stage_watermark_seconds", "Its watermark, since 1970", "gauge", |stage| {
        duration(u64::try_from(stage.watermark_ms?).ok()?)
    }),
    ("polity_stage_late_lines", "Lines that came too late", "gauge", |stage| {
        number(stage.late_lines)
    }),
    ("polity_stage_dead_lines", "Lines that it could not process", "gauge", |stage| {
        number(stage.dead_lines)
    }),
    ("polity_stage_fuel_total", "Work of one replica of all steps", "counter", |stage| {
        number(stage.fuel)
    }),
    ("polity_stage_state_bytes", "The states of all its shards", "gauge", |stage| {
        number(stage.state_bytes)
    }),
];

const SINKS: [Metric<SinkInfo>; 2] = [
    ("polity_sink_lag_lines", "Lines that a sink has not had", "gauge", |sink| {
        number(sink.lag_lines)
    }),
    ("polity_sink_lag_seconds", "How long the oldest has waited", "gauge", |sink| {
        duration(sink.lag_ms)
    }),
];

const LEVELS: [(NoticeLevel, &str); 3] = [
    (NoticeLevel::Failed, "failed"),
    (NoticeLevel::Retrying, "retrying"),
    (NoticeLevel::Warning, "warning"),
];

/// The names of flows and their parts have no character that a label would have to escape.
pub(crate) fn render(flows: &[FlowInfo]) -> String {
    let mut text = MetricsText::default();
    if flows.is_empty() {
        return text.into_string();
    }
    text.header("polity_flow_running", "1 unless a flow is paused, stopped or finished", "gauge");
    for flow in flows {
        let is_running = u8::from(flow.state == FlowState::Running);
        text.line("polity_flow_running", &[("flow", &flow.name)], is_running);
    }
    text.header("polity_flow_notices", "What 'polity stream explain' lists, by level", "gauge");
    for (flow, (level, label)) in flows.iter().flat_map(|flow| LEVELS.map(|level| (flow, level))) {
        let count = flow.notices.iter().filter(|notice| notice.level == level).count();
        text.line("polity_flow_notices", &[("flow", &flow.name), ("level", label)], count);
    }
    render_parts(&mut text, flows, "stream", &STREAMS, |flow| &flow.streams, |part| &part.name);
    render_parts(&mut text, flows, "stage", &STAGES, |flow| &flow.stages, |part| &part.name);
    render_parts(&mut text, flows, "sink", &SINKS, |flow| &flow.sinks, |part| &part.name);
    text.into_string()
}

fn render_parts<T>(
    text: &mut MetricsText,
    flows: &[FlowInfo],
    label: &str,
    metrics: &[Metric<T>],
    parts_of: fn(&FlowInfo) -> &Vec<T>,
    name_of: fn(&T) -> &String,
) {
    for (name, help, kind, value_of) in metrics {
        text.header(name, help, kind);
        for flow in flows {
            for (part, value) in
                parts_of(flow).iter().filter_map(|part| Some((part, value_of(part)?)))
            {
                text.line(name, &[("flow", &flow.name), (label, name_of(part))], value);
            }
        }
    }
}
