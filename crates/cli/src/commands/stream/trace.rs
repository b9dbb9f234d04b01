//! `polity stream trace`: shows how a line came about.

use super::select::StreamArgs;
use crate::{context::Context, terminal::out};
use api::{
    LineRange, LineTrace, TracedBatch, TracedStep, TracedTask,
    request::{call, list::TraceLine},
};
use client::{exit::Exit, failure::Failure, job::names::OwnerNames, text};
use protocol::flow::StateFile;

const AFTER: &str = "\
The command shows the step that printed the line, the steps that produced its
input, and so on back to the sources. A result is final once the ledger has it,
agreed once enough nodes have signed it, and unverified before that. Only the
last step of a period becomes final; 'polity verify' shows that it covers the
others.

Examples:
  polity stream trace trades 1204
  polity stream trace trades ACME --stream minute
  polity stream trace trades/minute --text 20261122";

/// `polity stream trace`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    #[command(flatten)]
    stream: StreamArgs,
    /// The number of the line, as 'polity stream read -n' prints it, or a text that it contains. If
    /// several lines match, the latest is used
    #[arg(value_name = "LINE")]
    line: String,
    /// Search for LINE as text, even if it is a number
    #[arg(long)]
    text: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (flow, stream) = args.stream.open(context).await?;
    let line = args.line.parse().ok().filter(|_| !args.text);
    let text = line.is_none().then_some(args.line);
    let request = TraceLine { flow: flow.info.name, stream: stream.name, line, text };
    let trace = call(&flow.node, request).await?;
    let names = OwnerNames::fetch(&flow.node).await?;
    context.out.data(&trace, || trace_text(&trace, &names))?;
    Ok(Exit::Success)
}

fn trace_text(trace: &LineTrace, names: &OwnerNames) -> String {
    let line = text::escape(trace.text.trim_end_matches('\n'));
    let mut parts = vec![format!("line {} of {}: {line}\n", trace.line, trace.stream)];
    parts.extend(trace.batches.iter().map(|batch| batch_text(batch, names)));
    if trace.incomplete {
        parts.push(
            "Further batches are left out: there are too many, or they are too old.\n".into(),
        );
    }
    parts.join("\n")
}

fn batch_text(batch: &TracedBatch, names: &OwnerNames) -> String {
    let mut fields = vec![("  time", text::format_time(batch.time))];
    fields.extend(batch.origin.iter().map(|origin| ("  from", origin.clone())));
    if let Some(step) = &batch.step {
        fields.extend(step_fields(step));
        fields.extend(step.tasks.iter().flat_map(|task| task_fields(task, names)));
    }
    format!("{}\n{}", range_text(&batch.lines), out::fields(&fields))
}

fn step_fields(step: &TracedStep) -> Vec<(&'static str, String)> {
    let label = step.code.as_ref().map(|code| format!("{}, ", code.label)).unwrap_or_default();
    let since = step
        .version_since
        .map(|api::VersionStart { step, line }| format!(", since step {step} and line {line}"));
    let inputs: Vec<_> = step.inputs.iter().map(range_text).collect();
    let mut fields = vec![
        ("  step", format!("{} of the stage {}", step.number, step.stage)),
        ("  code", format!("{label}version {}{}", step.version, since.unwrap_or_default())),
    ];
    let rules = step.code.as_ref().and_then(|code| code.rules);
    fields.extend(rules.map(|rules| ("  rules", rules.to_string())));
    fields.push(("  input", inputs.join("\n")));
    fields
}

fn task_fields(task: &TracedTask, names: &OwnerNames) -> [(&'static str, String); 6] {
    let standing = match task.height {
        Some(height) => format!("final in block {height}"),
        None if task.unverified => "unverified".into(),
        None => "agreed".into(),
    };
    let order = text::short_id(task.job);
    let state = |state: Option<StateFile>| {
        state.map_or("no state".into(), |StateFile { cid, size_bytes }| {
            format!("{cid} ({})", text::format_size(size_bytes))
        })
    };
    let signers: Vec<_> = task.signers.iter().map(|node| names.node(node)).collect();
    [
        ("  shard", format!("{}: task {} of order {order}", task.shard, task.task)),
        ("  stdin", task.stdin.to_string()),
        ("  before", state(task.state_before)),
        ("  after", state(task.state_after)),
        ("  signers", signers.join("\n")),
        ("  result", standing),
    ]
}

fn range_text(LineRange { stream, first_line, count }: &LineRange) -> String {
    match count {
        0 => format!("{stream}, no line"),
        1 => format!("{stream}, line {first_line}"),
        _ => format!("{stream}, lines {first_line} to {}", first_line + count - 1),
    }
}
