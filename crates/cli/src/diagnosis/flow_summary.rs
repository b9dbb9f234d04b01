//! A flow in a few words, for lists, `polity top` and `polity doctor`.

use api::{FlowInfo, FlowNotice, FlowState, NoticeLevel, StreamInfo};
use client::{flow::is_ready_made, text};
use protocol::flow::{DEAD, LATE, TRIAL, producer_of, side_name};
use std::time::Duration;

/// The heading of [`row`].
pub(crate) const HEAD: [&str; 6] = ["FLOW", "STATE", "LINES", "RATE", "LAG", "PROBLEM"];

/// Name, state, what the sources have read, the largest lag, and the most serious problem.
pub(crate) fn row(flow: &FlowInfo) -> Vec<String> {
    let (lines, lines_per_second) = input(flow);
    vec![
        flow.name.clone(),
        state(flow).into(),
        text::format_number(lines),
        rate(lines_per_second),
        longest_lag(flow),
        problems(flow).next().map_or("-".into(), headline),
    ]
}

/// The state in one word. A flow of which a part has failed does not count as running.
pub(crate) fn state(flow: &FlowInfo) -> &'static str {
    match flow.state {
        FlowState::Running if failure(flow).is_some() => "failed",
        FlowState::Running => "running",
        FlowState::Paused => "paused",
        FlowState::Stopped => "stopped",
        FlowState::Finished => "finished",
    }
}

/// The notices apart from those about parts that only wait for others.
pub(crate) fn problems(flow: &FlowInfo) -> impl Iterator<Item = &FlowNotice> {
    flow.notices.iter().filter(|notice| notice.level != NoticeLevel::Waiting)
}

/// Why the flow cannot finish. A trial that fails does not hinder it.
pub(crate) fn failure(flow: &FlowInfo) -> Option<&FlowNotice> {
    let of_trial = |notice: &FlowNotice| notice.part.as_deref().is_some_and(is_trial);
    flow.notices.iter().find(|notice| notice.level == NoticeLevel::Failed && !of_trial(notice))
}

fn is_trial(part: &str) -> bool {
    producer_of(part).rsplit_once('.').is_some_and(|(_, ending)| ending == TRIAL)
}

/// A notice with its part, and with what a program printed.
pub(crate) fn full_text(notice: &FlowNotice) -> String {
    let part = notice.part.as_ref().map(|part| format!("{part}: ")).unwrap_or_default();
    text::escape_lines(&format!("{part}{}", notice.message.trim_end())).into_owned()
}

/// The first line of [`full_text`].
pub(crate) fn headline(notice: &FlowNotice) -> String {
    full_text(notice).lines().next().unwrap_or_default().into()
}

/// The lines of all sources, and how many come in a second.
pub(crate) fn input(flow: &FlowInfo) -> (u64, u64) {
    let sources = flow.spec.sources.keys().filter_map(|source| stream(flow, source));
    sources.fold((0, 0), |(lines, rate), next| (lines + next.lines, rate + next.lines_per_second))
}

pub(crate) fn stream<'a>(flow: &'a FlowInfo, name: &str) -> Option<&'a StreamInfo> {
    flow.streams.iter().find(|stream| stream.name == name)
}

/// The streams of late and dead lines that are not empty.
pub(crate) fn side_streams(flow: &FlowInfo) -> impl Iterator<Item = &StreamInfo> {
    let parts = flow.spec.sources.keys().chain(flow.spec.stages.keys());
    let names = parts.flat_map(|part| [DEAD, LATE].map(|ending| side_name(part, ending)));
    names.filter_map(|name| stream(flow, &name)).filter(|stream| stream.lines > 0)
}

/// The dead lines in streams that no stage and no sink reads.
pub(crate) fn unread_dead_lines(flow: &FlowInfo) -> u64 {
    let is_read = |name: &str| {
        let mut inputs = flow.spec.stages.values().flat_map(|stage| &stage.inputs);
        inputs.any(|input| input.stream == name)
            || flow.spec.sinks.values().any(|sink| sink.input == name)
    };
    let unread = side_streams(flow).filter(|it| it.name.ends_with(DEAD) && !is_read(&it.name));
    unread.map(|stream| stream.lines).sum()
}

/// What to do if a ready-made stage has had late lines.
pub(crate) fn late_advice(flow: &FlowInfo) -> Option<&'static str> {
    flow.stages.iter().any(|stage| stage.late_lines > 0 && is_ready_made(&stage.code)).then_some(
"The results lack the late lines. Sort the input by time, or set the stage's option delay to \
         how far a line can be behind, such as 30d for files that each cover the same month.",
)
}

pub(crate) fn rate(lines_per_second: u64) -> String {
    format!("{}/s", text::format_number(lines_per_second))
}

/// How long the oldest of some lines has waited.
pub(crate) fn lag(lines: u64, ms: u64) -> String {
    if lines == 0 { "-".into() } else { text::format_duration(Duration::from_millis(ms)) }
}

pub(crate) fn longest_lag(flow: &FlowInfo) -> String {
    let stages = flow.stages.iter().filter(|stage| !is_trial(&stage.name));
    let stages = stages.map(|stage| (stage.lag_ms, stage.lag_lines));
    let sinks = flow.sinks.iter().map(|sink| (sink.lag_ms, sink.lag_lines));
    let (ms, lines) = stages.chain(sinks).max().unwrap_or_default();
    lag(lines, ms)
}

/// A count of lines: `1 line`, `2,000 lines`.
pub(crate) fn lines(count: u64) -> String {
    text::plural(usize::try_from(count).unwrap_or(usize::MAX), "line")
}
