//! `polity rerun` for a command, and what it shares with a rollback.

use super::{
    options::{WaveOptions, check_supported},
    submit::{CommandRequest, DeviceFilter, submit},
};
use crate::{
    context::Context,
    ordering::{
        job::limit_options,
        run_options::{ExecutionOptions, ResultOptions},
    },
};
use api::{CommandInfo, NodeApi};
use client::{
    exit::Exit,
    failure::Failure,
    fleet::{CommandDraft, Commander, Family, Remaining, check_no_later_conflict},
    text,
};
use identity::PublicKey;
use protocol::{
    Job,
    fleet::{Command, Follows, Labels, has_labels},
};
use std::collections::BTreeSet;

/// The options for an order that follows an earlier one.
pub(crate) struct FollowUpOptions<'a> {
    pub(crate) execution: &'a ExecutionOptions,
    pub(crate) results: ResultOptions,
    pub(crate) waves: &'a WaveOptions,
    pub(crate) dry_run: bool,
    pub(crate) force: bool,
}

/// Gives a command, or a rollback, to the devices that have not completed it.
pub(crate) async fn rerun(
    node: impl NodeApi,
    info: &CommandInfo,
    remaining: Remaining,
    options: FollowUpOptions<'_>,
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
    follow_up(node, &family, order, order.terms.needs.labels.clone(), command, options, context)
        .await
}

pub(super) fn nothing_to_do(
    info: &CommandInfo,
    reason: &str,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    context.out.data(&serde_json::json!({ "job": null, "devices": [] }), String::new)?;
    context.out.print_message(format!("job {}: {reason}", text::short_id(info.status.job)));
    Ok(Exit::Success)
}

/// Submits `command` with the program and the limits of `order`, for those of its devices that
/// still have these labels and that the user may command.
pub(super) async fn follow_up(
    node: impl NodeApi,
    family: &Family,
    order: &Job,
    labels: Labels,
    mut command: Command,
    FollowUpOptions { execution, results, waves, dry_run, force }: FollowUpOptions<'_>,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let commander = Commander::open(node, &context.data()?).await?;
    let filter = DeviceFilter::new(&execution.needs, &commander).await?;
    let wanted: BTreeSet<PublicKey> = command.devices.iter().copied().collect();
    let original = &family.original().status;
    let only_of = commander.restricted_owner(&original.order);
    let selection = commander.select(|it| {
        wanted.contains(&it.device) && has_labels(&it.labels, &labels) && filter.matches(it)
    })?;
    let allowed = selection.devices.iter().filter(|it| only_of.is_none_or(|me| it.owner == me));
    let chosen: BTreeSet<_> = allowed.map(|device| device.device).collect();
    if chosen.is_empty() {
        return Err(Failure::new(Exit::Refused, "neither the command nor these devices are yours")
            .next("ask its submitter, or the owner of the devices"));
    }
    command.devices.retain(|device| chosen.contains(device));
    let others = wanted.len() - chosen.len() - selection.forbidden;
    if others > 0 {
        let devices = text::plural(others, "device");
        context.out.print_message(format!("left out: {devices}, removed or not matching"));
    }
    if !force {
        check_no_later_conflict(&commander.node, original, &command).await?;
    }
    waves.apply(&mut command);
    let limits = execution.limits(order.limits);
    limit_options::warn_of_tiny_memory(execution.memory, context.out);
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
        with_page: results.with_page,
        // The ledger lets no device complete a rerun or a rollback twice.
        fresh: true,
    };
    submit(&commander, request, context).await
}
