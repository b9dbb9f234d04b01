//! `polity job rollback`: runs the undo program on the devices that have completed a command.

use super::{
    options::WaveOptions,
    rerun::{FollowUpOptions, follow_up, nothing_to_do},
};
use crate::{
    context::Context,
    local_node::connect,
    options::local_path,
    ordering::{
        job::select,
        run_options::{ExecutionOptions, ResultOptions},
    },
};
use client::{
    exit::Exit,
    failure::Failure,
    fleet::{self, Family},
    text,
};
use protocol::{
    Job,
    fleet::{Command, Follows, Labels},
};
use std::{path::PathBuf, time::Duration};

const AFTER: &str = "\
The undo program is the one that 'polity run --undo' named. It runs on exactly
the devices that have completed the command, one after the other, the latest
first. No more devices start the command. Repeat the rollback for devices on
which it failed. You can also roll back others' commands on your own devices.

Examples:
  polity job rollback last
  polity job rollback abcd1234 --wave 25% --dry-run";

/// `polity job rollback`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct RollbackArgs {
    /// The command: its id, either end of its id, or 'last'
    #[arg(value_name = "ID|last")]
    job: String,
    #[command(flatten)]
    waves: WaveOptions,
    /// How long to wait for devices that are offline: 2h, 7d. Default: 1d
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    timeout: Option<Duration>,
    /// Directory for the results: new or empty. Default: a new one in the working directory
    #[arg(short, long, value_name = "DIR", value_parser = local_path::parser())]
    output: Option<PathBuf>,
    /// Print the id of the rollback, and do not wait
    #[arg(long, conflicts_with = "output")]
    detach: bool,
    /// List the devices, but run nothing
    #[arg(long)]
    dry_run: bool,
    /// Go ahead even if a later command has changed the same things on a device
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run(args: RollbackArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let RollbackArgs { job, waves, timeout, output, detach, dry_run, force } = args;
    let node = connect::node(&context.data()?)?;
    let job = select::job(&node, &context.data()?, &job).await?;
    let info = fleet::find(&node, job).await?.ok_or_else(|| {
        Failure::usage(format!("job {} is not a command to devices", text::short_id(job)))
            .next("see the commands with: polity job list")
    })?;
    let family = Family::of(&node, &info).await?;
    let original = &family.original().status;
    let undo = original.command().undo.clone().ok_or_else(|| {
        Failure::new(
            Exit::Refused,
            format!("job {} has no undo program", text::short_id(original.job)),
        )
        .next("run a new command that undoes it; next time name one with: --undo PROGRAM")
    })?;
    let (devices, failed) = (family.to_undo(), family.count_failed());
    if failed > 0 {
        context.out.print_message(format!(
            "not undone: {} that failed or are unknown, and may have changed something",
            text::plural(failed, "device")
        ));
    }
    if devices.is_empty() {
        let reason = "no device has completed it and not undone it";
        return match original.is_settled() {
            true => nothing_to_do(family.original(), reason, context),
            false => Err(Failure::new(Exit::Refused, format!("nothing to roll back: {reason}"))
                .next(format!("keep devices from starting it with: polity job cancel {job}"))),
        };
    }
    let command = Command {
        devices,
        waves: vec![1],
        launch: undo.launch,
        access: original.command().access.clone(),
        follows: Some(Follows::Undoes(original.job)),
        ..Command::default()
    };
    let order = Job { program: undo.program, table: undo.table, ..original.order.payload.clone() };
    let execution = &ExecutionOptions { timeout, ..ExecutionOptions::default() };
    let results = ResultOptions { output, detach, ..ResultOptions::default() };
    let options = FollowUpOptions { execution, results, waves: &waves, dry_run, force };
    // A device undoes what it did, whichever labels it has now.
    follow_up(node, &family, &order, Labels::new(), command, options, context).await
}
