//! `polity stream explain`: says why a flow waits or has failed.

use super::select::FlowArg;
use crate::{context::Context, diagnosis::flow_summary};
use api::{FlowInfo, FlowNotice, FlowState, NoticeLevel};
use client::{exit::Exit, failure::Failure, text};
use serde_json::json;

pub(super) async fn run(args: FlowArg, context: &Context<'_>) -> Result<Exit, Failure> {
    let info = args.open(context).await?.info;
    let whole = json!({ "flow": info.name, "state": info.state, "notices": info.notices });
    context.out.data(&whole, || {
        let mut text = format!("{}\n", state_text(&info));
        text.extend(info.notices.iter().map(|notice| notice_text(notice, context)));
        text.extend(flow_summary::side_streams(&info).map(|stream| {
            let (flow, lines, stream) =
                (&info.name, flow_summary::lines(stream.lines), &stream.name);
            let next = context.advice(&format!("polity stream read {flow}/{stream}"));
            format!("{stream} has {lines}; see them with: {next}\n")
        }));
        text.extend(flow_summary::late_advice(&info));
        text
    })?;
    Ok(Exit::Success)
}

fn state_text(info: &FlowInfo) -> String {
    let name = &info.name;
    match info.state {
        FlowState::Running if flow_summary::failure(info).is_some() => {
            format!("A part of the flow {name} has failed, and waits until you change something.")
        }
        FlowState::Running if info.notices.is_empty() => {
            format!("The flow {name} runs, and all is well.")
        }
        FlowState::Running => format!("The flow {name} runs."),
        FlowState::Finished => {
            format!(
                "The flow {name} has finished: its sources have ended, and its sinks have all lines."
            )
        }
        FlowState::Paused | FlowState::Stopped => {
            format!("No part of the flow {name} is running now.")
        }
    }
}

/// A notice with its level, and the advice below it.
pub(super) fn notice_text(notice: &FlowNotice, context: &Context<'_>) -> String {
    let level = match notice.level {
        NoticeLevel::Failed => "failed",
        NoticeLevel::Retrying => "retrying",
        NoticeLevel::Warning => "warning",
        NoticeLevel::Waiting => "waiting",
    };
    let message = flow_summary::full_text(notice).replace('\n', "\n  | ");
    let next = notice.next.as_ref().map(|next| context.advice(next));
    let next = next.map(|next| format!("  {}\n", text::escape(&next))).unwrap_or_default();
    format!("{level}: {message}\n{next}")
}
