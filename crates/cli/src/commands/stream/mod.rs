//! `polity stream …`: runs programs over data that keeps arriving.

mod code_options;
mod control;
mod describe;
mod explain;
mod list;
pub(super) mod output;
mod pipe;
mod read;
mod receipts;
mod rules;
mod run;
mod select;
mod send;
mod start;
mod trace;
mod trial;
mod watch;

use crate::context::Context;
use client::{exit::Exit, failure::Failure};

const AFTER: &str = "\
A flow has sources, stages and sinks. Each source and each stage writes a stream
of lines, which has its name. A stage is a program that reads lines on stdin and
prints lines; each of its steps is a task that several nodes run and compare.

Examples:
  cat trades.csv | polity stream pipe minute.py
  polity stream run flow.toml --detach
  polity stream describe trades
  polity stream read trades --since 1h --follow
  polity stream try trades --stage minute --run new.py --since 1h
  polity stream trace trades 1204";

/// `polity stream`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Run a program over the lines of stdin, as they arrive
    Pipe(Box<pipe::Args>),
    /// Start a flow from a flow file, and show it live
    Run(run::Args),
    /// List flows
    List,
    /// Show the progress of each source, stage and sink of a flow
    Describe(select::FlowArg),
    /// Explain why a flow waits or has failed, and what to do
    Explain(select::FlowArg),
    /// Print the lines of a stream
    Read(read::Args),
    /// Send lines to a source of a flow
    Send(send::Args),
    /// Show which inputs, states and nodes produced a line
    Trace(trace::Args),
    /// Change the rules of a stage from its next step on
    Rules(rules::Args),
    /// Run new code beside a stage, without affecting the sinks
    Try(Box<trial::TryArgs>),
    /// Show how the output of a trial differs from that of its stage
    #[command(alias = "compare")]
    Diff(select::StageArgs),
    /// Give a stage the code of its trial, or other code
    Swap(Box<trial::SwapArgs>),
    /// Pause all parts of a flow until it is resumed
    Pause(select::FlowArg),
    /// Continue a paused or stopped flow, and let failed parts try again
    Resume(select::FlowArg),
    /// Pause a flow and close its orders, so that all steps get receipts
    Stop(select::FlowArg),
    /// Write the receipts of a flow to a directory
    Receipts(receipts::Args),
    /// End a flow, and delete its streams and states
    Remove(control::RemoveArgs),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Pipe(args) => pipe::run(*args, context).await,
        Command::Run(args) => run::run(args, context).await,
        Command::List => list::run(context).await,
        Command::Describe(args) => describe::run(args, context).await,
        Command::Explain(args) => explain::run(args, context).await,
        Command::Read(args) => read::run(args, context).await,
        Command::Send(args) => send::run(args, context).await,
        Command::Trace(args) => trace::run(args, context).await,
        Command::Rules(args) => rules::run(args, context).await,
        Command::Try(args) => trial::start(*args, context).await,
        Command::Diff(args) => trial::compare(args, context).await,
        Command::Swap(args) => trial::swap(*args, context).await,
        Command::Pause(args) => control::pause(args, context).await,
        Command::Resume(args) => control::resume(args, context).await,
        Command::Stop(args) => control::stop(args, context).await,
        Command::Receipts(args) => receipts::run(args, context).await,
        Command::Remove(args) => control::remove(args, context).await,
    }
}
