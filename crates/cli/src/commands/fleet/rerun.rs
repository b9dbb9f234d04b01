//! `polity rerun` for a command, and `polity job rollback`.

use super::{
    super::{
        Context,
        run_options::{ExecutionOptions, ResultOptions},
    },
    WaveOptions,
    options::check_supported,
    submit::{CommandRequest, DeviceFilter, submit},
};
use crate::{
    connect,
    job::{limit_options, select},
};
use api::{CommandInfo, NodeApi};
use client::{
    exit::Exit,
    failure::Failure,
    fleet::{self, CommandDraft, Commander, Family, Remaining},
    text,
};
use identity::PublicKey;
use protocol::{
    Job,
    fleet::{Command, Follows, Labels, has_labels},
};
use std::{collections::BTreeSet, path::PathBuf, time::Duration};

const AFTER_ROLLBACK: &str = "\
The undo program is the one that 'polity run --undo' named. It runs on exactly
the devices that have completed the command, one after the other, the latest
first. No further device begins the command. Repeat the rollback for devices on
which it failed.

Examples:
  polity job rollback last
  polity job rollback abcd1234 --wave 25% --dry-run";

/// `polity job rollback`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_ROLLBACK)]
pub(in crate::commands) struct RollbackArgs {
    /// The command: its id, the beginning or end of its id, or 'last'
    #[arg(value_name = "ID|last")]
    job: String,
    #[command(flatten)]
    waves: WaveOptions,
    /// Until when devices that are offline run the undo program: 2h, 7d. Default: 1d
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    timeout: Option<Duration>,
    /// Directory for the results: new or empty. Default: a new one in the working directory
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Print the id of the rollback, and do not wait
    #[arg(long, conflicts_with = "output")]
    detach: bool,
    /// List the devices, but run nothing
    #[arg(long)]
    dry_run: bool,
}

/// The options for an order that follows an earlier one.
pub(in crate::commands) struct FollowUpOptions<'a> {
    pub(in crate::commands) execution: &'a ExecutionOptions,
    pub(in crate::commands) results: ResultOptions,
    pub(in crate::commands) waves: &'a WaveOptions,
    pub(in crate::commands) dry_run: bool,
}

/// Gives a command, or a rollback, to the devices that have not completed it.
pub(in crate::commands) async fn rerun(
    node: impl NodeApi,
    info: &CommandInfo,
    (remaining, options): (Remaining, FollowUpOptions<'_>),
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    check_supported(options.execution, &options.results, &[])?;
    let (family, earlier) = (Family::of(&node, info).await?, info.status.command());
    let devices = family.to_rerun(earlier.is_rollback(), remaining);
    if devices.is_empty() {
        let what = if remaining == Remaining::Failed { "has failed or is away" } else { "is left" };
        return nothing_to_do(info, &format!("no device {what}"), context);
    }
    let follows = earlier.follows.or(Some(Follows::Reruns(info.status.job)));
    let command = Command { devices, follows, undo: None, ..earlier.clone() };
    let order = &info.status.order.payload;
    follow_up(node, (order, order.terms.needs.labels.clone()), command, options, context).await
}

pub(in crate::commands) async fn rollback(
    args: RollbackArgs,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let RollbackArgs { job, waves, timeout, output, detach, dry_run } = args;
    let node = connect::node(&context.data()?)?;
    let job = select::job(&node, &job).await?;
    let info = fleet::find(&node, job).await?.ok_or_else(|| {
        Failure::usage(format!("job {} is no command to devices", text::short_id(job)))
            .next("see the commands with: polity job list")
    })?;
    let family = Family::of(&node, &info).await?;
    let original = &family.original().status;
    let undo = original.command().undo.clone().ok_or_else(|| {
        Failure::new(
            Exit::Refused,
            format!("job {} has no undo program", text::short_id(original.job)),
        )
        .next("give a new command that takes it back; next time name one with: --undo PROGRAM")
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
                .next(format!("keep devices from beginning with: polity job cancel {job}"))),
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
    let options = FollowUpOptions { execution, results, waves: &waves, dry_run };
    // A device undoes what it did, whichever labels it has now.
    follow_up(node, (&order, Labels::new()), command, options, context).await
}

fn nothing_to_do(info: &CommandInfo, reason: &str, context: &Context<'_>) -> Result<Exit, Failure> {
    context.out.data(&serde_json::json!({ "job": null, "devices": [] }), String::new)?;
    context.out.print_message(format!("job {}: {reason}", text::short_id(info.status.job)));
    Ok(Exit::Success)
}

/// Submits `command` with the program and the limits of `order`, for those of its devices that still
/// have these labels and that the user may command.
async fn follow_up(
    node: impl NodeApi,
    (order, labels): (&Job, Labels),
    mut command: Command,
    FollowUpOptions { execution, results, waves, dry_run }: FollowUpOptions<'_>,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let commander = Commander::open(node, &context.data()?).await?;
    let filter = DeviceFilter::new(&execution.needs, &commander).await?;
    let wanted: BTreeSet<PublicKey> = command.devices.iter().copied().collect();
    let selection = commander.select(|it| {
        wanted.contains(&it.device) && has_labels(&it.labels, &labels) && filter.matches(it)
    })?;
    let chosen: BTreeSet<_> = selection.devices.iter().map(|device| device.device).collect();
    command.devices.retain(|device| chosen.contains(device));
    let others = wanted.len() - chosen.len() - selection.forbidden;
    if others > 0 {
        let devices = text::plural(others, "device");
        context.out.print_message(format!("left out: {devices}, removed or not matching"));
    }
    waves.apply(&mut command);
    let limits = execution.limits(order.limits);
    limit_options::check(&limits)?;
    let name = if command.is_rollback() { "rollback" } else { "rerun" };
    let (program, table, timeout) = (order.program, order.table, execution.timeout);
    let request = CommandRequest {
        draft: CommandDraft { program, table, limits, labels, timeout, command },
        plans: Vec::new(),
        forbidden: selection.forbidden,
        name,
        output: results.output,
        dry_run,
        detach: results.detach,
        // The ledger lets no device complete a rerun or a rollback twice.
        fresh: true,
    };
    submit(&commander, request, context).await
}
