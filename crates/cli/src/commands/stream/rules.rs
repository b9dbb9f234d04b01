//! `polity stream rules`: changes the rules of a running stage.

use super::{select::StageArgs, start, trial};
use crate::context::Context;
use api::FlowChange;
use client::{exit::Exit, failure::Failure, flow::CodeBuilder};
use std::path::{Path, PathBuf};

const AFTER: &str = "\
The node first runs the stage's program with the new rules and no input. If that
fails, the old rules stay, and the command shows what the program printed.

Examples:
  polity stream rules logins --stage alarms alarms.txt";

/// `polity stream rules`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    #[command(flatten)]
    stage: StageArgs,
    /// The file with the rules
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (flow, stage) = args.stage.open(context).await?;
    let open = |path: &Path| start::open(path, context);
    let mut builder = CodeBuilder::new(&open);
    let rules = builder.rules(&args.file, &stage.code)?;
    start::store(builder.into_contents(), &flow.node, context).await?;
    flow.change(FlowChange::Rules { stage: stage.name.clone(), rules }).await?;
    trial::print_version(&flow, &stage.name, "has the new rules", context).await
}
