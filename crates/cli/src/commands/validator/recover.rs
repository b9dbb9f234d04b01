//! `polity validator recover`: proposes a recovery of the ledger, or agrees to one.

use super::{describe_tolerance, find_nodes, names};
use crate::{
    context::Context,
    lookup::{
        device_names::DeviceNames,
        id_lookup::{ItemNames, find_id},
    },
    terminal::confirm::confirmed,
};
use api::{
    NodeApi, NodeInfo, RecoveryInfo, ValidatorsInfo,
    request::{
        call,
        list::{AgreeToRecovery, ListRecoveries, ProposeRecovery},
    },
};
use client::{exit::Exit, failure::Failure};
use identity::PublicKey;
use std::collections::BTreeSet;

const AFTER: &str = "\
Use this only when so many validators are gone for good that the others cannot
make a block. Ask their owners first: if those machines are only cut off from
you, and their owners recover too, there will be two networks.

The owner of one remaining validator runs the command without an ID. The new
validators are the connected ones, and those of --add. Then every member runs
the command that it prints, on each of its machines. A node follows the new
validators only after that, and all later receipts name the break.

Examples:
  polity validator recover --add 7hTqK2Lm --add 4kWn8Pzc
  polity validator recover 3k2mzq                  on every other machine";

const RECOVERIES: ItemNames = ItemNames {
    singular: "recovery",
    plural: "recoveries",
    list_command: "polity validator recover",
};

/// `polity validator recover`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The recovery to agree to, by its id or either end of it
    #[arg(value_name = "ID", conflicts_with_all = ["add", "remove"])]
    id: Option<String>,
    /// Another node to add as a validator
    #[arg(long, value_name = "NODE")]
    add: Vec<String>,
    /// A connected validator to remove
    #[arg(long, value_name = "NODE")]
    remove: Vec<String>,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(
    args: Args,
    node: &impl NodeApi,
    present: &ValidatorsInfo,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let open = call(node, ListRecoveries {}).await?;
    let nodes = node.nodes().await?;
    let confirm = |validators: &[PublicKey]| {
        context.out.print_message(describe_change(validators, present, &nodes));
        confirmed(
            args.yes,
            "This cannot be undone. Are the lost validators gone for good?",
            context.out,
        )
    };
    let agreed = if let Some(text) = &args.id {
        let known = open.iter().map(|info| info.id).chain(present.recoveries.iter().copied());
        let id = find_id(text, &RECOVERIES, known).map_err(|failure| {
failure.next("a node goes through recoveries in order; see its next one: polity validator recover")})?;
        let Some(chosen) = open.iter().find(|info| info.id == id) else {
            context.out.data(&serde_json::json!({ "id": id }), || id.to_string())?;
            context.out.print_message("This node has gone through that recovery already.");
            return Ok(Exit::Success);
        };
        if !confirm(&chosen.validators)? {
            return Ok(Exit::Success);
        }
        call(node, AgreeToRecovery { id }).await?
    } else if args.add.is_empty() && args.remove.is_empty() && !open.is_empty() {
        context.out.data(&open, || context.advice(&describe_open(&open, &nodes)))?;
        return Ok(Exit::Success);
    } else {
        let validators = new_validators(&args, present, &nodes, &DeviceNames::fetch(node).await?)?;
        call(node, ProposeRecovery { validators: validators.clone(), dry_run: true }).await?;
        if !confirm(&validators)? {
            return Ok(Exit::Success);
        }
        call(node, ProposeRecovery { validators, dry_run: false }).await?
    };
    context.out.data(&agreed, || agreed.id.to_string())?;
    context.out.print_message(describe_progress(&agreed));
    Ok(Exit::Success)
}

fn new_validators(
    args: &Args,
    present: &ValidatorsInfo,
    nodes: &[NodeInfo],
    names: &DeviceNames,
) -> Result<Vec<PublicKey>, Failure> {
    let connected = present.validators.iter().filter(|info| info.connected).map(|info| info.node);
    let wanted: BTreeSet<_> = connected.chain(find_nodes(&args.add, nodes, names)?).collect();
    let removed = find_nodes(&args.remove, nodes, names)?;
    Ok(wanted.into_iter().filter(|node| !removed.contains(node)).collect())
}

fn describe_change(new: &[PublicKey], present: &ValidatorsInfo, nodes: &[NodeInfo]) -> String {
    let lost = present.validators.iter().map(|info| &info.node).filter(|node| !new.contains(node));
    let (lost, tolerance, new) =
        (names(lost, nodes), describe_tolerance(new, nodes), names(new, nodes));
    format!("These validators count as lost:{lost}\nThese continue the ledger:{new}\n{tolerance}")
}

fn describe_open(open: &[RecoveryInfo], nodes: &[NodeInfo]) -> String {
    let describe = |info: &RecoveryInfo| {
        let RecoveryInfo { id, after, needed, .. } = info;
        let next = match info.agreed {
            true => "This node has agreed to it.".into(),
            false => format!("Ask their owners; then agree with:\n  polity validator recover {id}"),
        };
        format!(
            "Recovery {id}\nAfter block {after} the validators would be:{}\n{needed} of the old ones \
             must sign it, and these have:{}\n{next}\n",
            names(&info.validators, nodes),
            names(&info.signed_by, nodes),
        )
    };
    open.iter().map(describe).collect::<Vec<_>>().join("\n")
}

fn describe_progress(info: &RecoveryInfo) -> String {
    let (signed, needed) = (info.signed_by.len(), info.needed as usize);
    let state = match signed >= needed {
        true => {
            "Enough validators have signed, and this node follows the new ones. They make blocks \
                 once enough of them have agreed."
                .into()
        }
        false => format!("{needed} of the old validators must sign. Signatures so far: {signed}."),
    };
    format!(
        "{state}\nOn every other machine of the network, its owner agrees with:\n  polity validator \
         recover {}",
        info.id
    )
}
