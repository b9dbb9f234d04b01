//! `polity stream describe`: shows the progress of each part of a flow.

use super::{explain, select::FlowArg};
use crate::{context::Context, diagnosis::flow_summary, terminal::out};
use api::{FlowInfo, SinkInfo, StageInfo};
use client::{
    exit::Exit,
    failure::Failure,
    local_time,
    text::{self, format_number},
};
use protocol::{
    Time,
    flow::{DEAD, SinkAddress, SinkSpec, SourceAddress, side_name},
};

pub(super) async fn run(args: FlowArg, context: &Context<'_>) -> Result<Exit, Failure> {
    let info = args.open(context).await?.info;
    context.out.data(&info, || {
        let notices = info.notices.iter().map(|notice| explain::notice_text(notice, context));
        let parts = [head(&info), sources(&info), stages(&info), sinks(&info), notices.collect()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
    })?;
    Ok(Exit::Success)
}

/// One row for each part.
pub(super) fn live_table(info: &FlowInfo) -> String {
    let none = || "-".to_string();
    let source = |name: &String| {
        let [lines, rate] = output(info, name);
        vec![format!("source {name}"), lines, rate, none(), none(), dead_lines(info, name)]
    };
    let stage = |stage: &StageInfo| {
        let [lines, rate] = output(info, &stage.name);
        let [late, dead] = [stage.late_lines, stage.dead_lines].map(format_number);
        let lag = flow_summary::lag(stage.lag_lines, stage.lag_ms);
        vec![format!("stage {}", stage.name), lines, rate, lag, late, dead]
    };
    let sink = |sink: &SinkInfo| {
        let (lines, lag) =
            (format_number(sink.lines), flow_summary::lag(sink.lag_lines, sink.lag_ms));
        vec![format!("sink {}", sink.name), lines, none(), lag, none(), none()]
    };
    let sources = info.spec.sources.keys().map(source);
    let rows = sources.chain(info.stages.iter().map(stage)).chain(info.sinks.iter().map(sink));
    out::table(&["PART", "LINES", "RATE", "LAG", "LATE", "DEAD"], &rows.collect::<Vec<_>>())
}

fn head(info: &FlowInfo) -> String {
    out::fields(&[
        ("flow", info.name.clone()),
        ("state", flow_summary::state(info).into()),
        ("started", local_time::format(info.started)),
        ("machine", format!("…{}", info.machine.short())),
        ("orders", format!("{} without a receipt yet", info.open_orders)),
    ])
}

fn sources(info: &FlowInfo) -> String {
    let row = |(name, from): (&String, &SourceAddress)| {
        let [lines, rate] = output(info, name);
        let from = match from {
            SourceAddress::Api {} => "stdin or HTTP".into(),
            SourceAddress::Files { path, .. } => path.clone(),
            SourceAddress::Mqtt { url, .. } => url.clone(),
            SourceAddress::S3 { address, .. } => address.url.clone(),
            SourceAddress::Program { command, .. } => command_text(command),
        };
        vec![name.clone(), lines, rate, dead_lines(info, name), from]
    };
    let rows: Vec<_> = info.spec.sources.iter().map(|(name, it)| row((name, &it.from))).collect();
    out::list(&["SOURCE", "LINES", "RATE", "DEAD", "FROM"], &rows)
}

/// The progress of the stages, and in a second table their code and cost.
fn stages(info: &FlowInfo) -> String {
    if info.stages.is_empty() {
        return String::new();
    }
    let progress = |stage: &StageInfo| {
        let [lines, rate] = output(info, &stage.name);
        let [late, dead] = [stage.late_lines, stage.dead_lines].map(format_number);
        let watermark = stage.watermark_ms.map_or("-".into(), |ms| match u64::try_from(ms) {
            Ok(ms) => text::format_time(Time(ms)),
            Err(_) => format!("{ms} ms"),
        });
        vec![
            stage.name.clone(),
            lines,
            rate,
            lag(stage.lag_lines, stage.lag_ms),
            late,
            dead,
            watermark,
        ]
    };
    let cost = |stage: &StageInfo| {
        let early = info.spec.stages.get(&stage.name).is_some_and(|spec| spec.early);
        vec![
            stage.name.clone(),
            stage.code.label.clone(),
            stage.version.to_string(),
            format!("{}{}", stage.verification, if early { ", early" } else { "" }),
            format_number(stage.steps),
            text::format_size(stage.state_bytes),
            format_number(stage.fuel),
        ]
    };
    let progress: Vec<_> = info.stages.iter().map(progress).collect();
    let cost: Vec<_> = info.stages.iter().map(cost).collect();
    let tables = [
        out::list(&["STAGE", "LINES", "RATE", "LAG", "LATE", "DEAD", "WATERMARK"], &progress),
        out::list(&["STAGE", "RUNS", "VERSION", "VERIFY", "STEPS", "STATE", "FUEL"], &cost),
    ];
    tables.join("\n")
}

fn sinks(info: &FlowInfo) -> String {
    let row = |sink: &SinkInfo| {
        let spec = info.spec.sinks.get(&sink.name)?;
        let to = match &spec.to {
            SinkAddress::Api {} => "stdout or HTTP".into(),
            SinkAddress::Files { path } => path.clone(),
            SinkAddress::Mqtt { url, .. } | SinkAddress::Http { url, .. } => url.clone(),
            SinkAddress::Postgres { url, table, .. } => format!("{url}, table {table}"),
            SinkAddress::S3 { address } => address.url.clone(),
            SinkAddress::Program { command, .. } => command_text(command),
        };
        let (lines, lag) = (format_number(sink.lines), lag(sink.lag_lines, sink.lag_ms));
        Some(vec![sink.name.clone(), lines, lag, guarantee(spec), to])
    };
    let rows: Vec<_> = info.sinks.iter().filter_map(row).collect();
    if rows.is_empty() {
        return String::new();
    }
    out::list(&["SINK", "LINES", "LAG", "DELIVERY", "TO"], &rows)
}

fn guarantee(sink: &SinkSpec) -> String {
    let how_often = if sink.to.is_exactly_once() { "exactly once" } else { "at least once" };
    let agreed = sink.wait.agreed.then(|| "agreed".to_string());
    let depth = (sink.wait.depth > 0).then(|| format!("depth {}", sink.wait.depth));
    [how_often.to_string()].into_iter().chain(agreed).chain(depth).collect::<Vec<_>>().join(", ")
}

/// The lines of a stream, and its rate unless it has ended.
fn output(info: &FlowInfo, stream: &str) -> [String; 2] {
    let Some(stream) = flow_summary::stream(info, stream) else { return ["-".into(), "-".into()] };
    let rate =
        if stream.ended { "ended".into() } else { flow_summary::rate(stream.lines_per_second) };
    [format_number(stream.lines), rate]
}

fn dead_lines(info: &FlowInfo, source: &str) -> String {
    format_number(flow_summary::stream(info, &side_name(source, DEAD)).map_or(0, |dead| dead.lines))
}

fn lag(lines: u64, ms: u64) -> String {
    match lines {
        0 => "-".into(),
        _ => format!("{}, {}", flow_summary::lines(lines), flow_summary::lag(lines, ms)),
    }
}

fn command_text(command: &[String]) -> String {
    command.iter().map(|word| text::shell_quote(word)).collect::<Vec<_>>().join(" ")
}
