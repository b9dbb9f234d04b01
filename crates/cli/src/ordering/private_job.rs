//! What `--private` changes about a command: the options that it excludes, and who compares
//! results.

use super::run_options::ExecutionOptions;
use crate::{lookup::device_names::DeviceNames, terminal::out::Out};
use api::NodeApi;
use client::{Session, failure::Failure, job::private, text};
use protocol::{Class, Distinct, Limits, Verification, limits};
use std::collections::BTreeSet;

/// Refuses the first of these options that is given.
pub(crate) fn refuse_with<const N: usize>(options: [(&str, bool); N]) -> Result<(), Failure> {
    match options.into_iter().find(|(_, is_given)| *is_given) {
        None => Ok(()),
        Some((option, _)) => Err(Failure::usage(format!(
            "{option} would show the files of a private job to other members"
        ))
        .next(format!("leave out {option}"))),
    }
}

/// Chooses the verification among the named owners, and tells the user who gets the data.
pub(crate) async fn verification(
    session: &Session<impl NodeApi>,
    execution: &ExecutionOptions,
    out: Out,
) -> Result<(Verification, String), Failure> {
    let options = &execution.needs;
    refuse_with([("--class public", options.class == Some(Class::Public))])?;
    if options.class == Some(Class::Restricted) && !options.owner.is_empty() {
        return Err(Failure::usage("--class restricted keeps a job on your own nodes")
            .next("leave out --class or --owner"));
    }
    let me = session.home.owner();
    let mut nodes = client::nodes::admitted(&session.node).await?;
    let names = match options.node.is_empty() {
        true => DeviceNames::default(),
        false => DeviceNames::fetch(&session.node).await?,
    };
    let needs = options.scheduling(&nodes, &names)?.needs;
    nodes.retain(|node| private::includes(&needs, &me, &node.owner));
    let parties: BTreeSet<_> = nodes.iter().map(|node| node.party).collect();
    let chosen = match (execution.verify, session.home.status.distinct) {
        (None, Distinct::Nodes) => client::job::order::verification(None, 1, Distinct::Nodes)?,
        (asked, _) => private::verification(asked, parties.len())?,
    };
    let others = nodes.iter().filter(|node| node.owner != me);
    let others: BTreeSet<_> = others
        .map(|node| format!("{} (…{})", text::escape(&node.owner_name), node.owner.short()))
        .collect();
    let readers = match others.is_empty() {
        true => "only your own nodes get the data".into(),
        false => format!("only you and {} can read the data", Vec::from_iter(others).join(", ")),
    };
    out.print_message(format!("Private: {readers}. Nobody audits the results."));
    Ok(chosen)
}

/// Limits are public. Those that were computed from the inputs must not reveal their exact sizes.
pub(crate) fn rounded_up(computed: Limits) -> Limits {
    let round =
        |limit: u64, max: u64| limit.checked_next_power_of_two().unwrap_or(max).min(max).max(limit);
    Limits {
        fuel: round(computed.fuel, u64::MAX),
        memory_bytes: round(computed.memory_bytes, limits::TASK_MEMORY_BYTES),
        output_bytes: round(computed.output_bytes, limits::TASK_OUTPUT_BYTES),
        wall_ms: round(computed.wall_ms, limits::TASK_WALL_MS),
    }
}
