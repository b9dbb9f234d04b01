//! `polity key rotate`: replaces the owner's key.

use super::recovery::read_line;
use crate::{context::Context, local_node::connect};
use api::{
    ApiError, FlowState, NodeApi, NodeInfo,
    request::{
        call,
        list::{ListFlows, ListServices},
    },
};
use client::{exit::Exit, failure::Failure, owner_key::KeyChanger, text};
use protocol::KeyPurpose;
use std::time::Duration;

const AFTER: &str = "\
You stay the same owner, with the same nodes. Your receipts stay valid, and your
running jobs continue. Invitations that nobody has used yet become invalid.

If somebody else may have the old key, use --recovery, or without a recovery
line --revoke. Then jobs that the old key ordered get no further results, and
services and flows stop until you start them again.

Clients that use TLS need the new output of 'polity key authority'.

A scheduled rotation (--every) keeps the TLS authority and the invitations made
on this machine. Your other machines that have the old key fetch the new one.

Examples:
  polity key rotate
  polity key rotate --every 90d
  polity key rotate --recovery -
  polity key rotate --recovery /media/stick/recovery.txt";

/// `polity key rotate`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// Use a line of 'polity key recovery' instead of the old key; - reads it from stdin
    #[arg(long, value_name = "-|FILE")]
    recovery: Option<String>,
    /// Also end the jobs, services and flows that earlier keys ordered; --recovery always does
    #[arg(long)]
    revoke: bool,
    /// Let this machine replace the key whenever it is this old; needs a recovery line
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    #[arg(conflicts_with_all = ["recovery", "revoke"])]
    every: Option<Duration>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    if let Some(every) = args.every {
        return super::schedule::set(every, context).await;
    }
    let data = context.data()?;
    let node = connect::node(&data)?;
    let line = args.recovery.map(|source| read_line(&source, context)).transpose()?;
    let revokes = args.revoke || line.is_some();
    let purpose = if revokes { KeyPurpose::Revocation } else { KeyPurpose::Rotation };
    let (changer, status) = (KeyChanger::new(&node, &data, line).await?, node.status().await?);
    context.out.print_message("Waiting for the ledger. If this is interrupted, run it again.");
    let keys = changer.rotate(purpose).await?;
    context.out.data(&keys, || keys.present_key.to_string())?;
    let file = text::path(&data.root().join("owner.key"));
    context.out.print_message(format!(
        "Your new key is in {file}. Copy it to your backup, and to other machines that had the old \
         one."
    ));
    context.out.print_message(context.advice(
        "Your TLS authority has changed with the key. If clients of your API or your services trust \
         the old one, give them the output of:\n  polity key authority",
    ));
    if revokes {
        let mut machines = node.nodes().await?;
        machines.retain(|info| info.owner == keys.owner && info.node != status.node);
        context
            .out
            .print_message(context.advice(&describe_machines(&machines, keys.recovery_keys.len())));
        let stopped = describe_stopped(&node).await.unwrap_or_else(|error| {
            vec![format!(
                "Your services and flows stop, but cannot be listed now: {}. Later, run:\n  \
                 polity service list\n  polity stream list",
                error.message
            )]
        });
        stopped.iter().for_each(|message| context.out.print_message(context.advice(message)));
        context.out.print_message(context.advice(
            "Edge devices, keys of programs and scheduled snapshots stay. Check that they are \
             yours:\n  polity edge list\n  polity key signer\n  polity snapshot schedule",
        ));
    }
    if !status.admitted {
        context.out.print_message(format!(
            "This machine is not yet a member. Stop its node, and run:\n  polity up --data {} \
             --owner-key {}",
            text::shell_quote(&data.root().to_string_lossy()),
            text::shell_quote(&data.root().join("owner.key").to_string_lossy()),
        ));
    }
    Ok(Exit::Success)
}

/// The services and flows of the node's cluster. Any of them may be a thief's.
async fn describe_stopped(node: &impl NodeApi) -> Result<Vec<String>, ApiError> {
    let services = call(node, ListServices {}).await?.into_iter().map(|service| service.name);
    let mut flows = call(node, ListFlows {}).await?;
    flows.retain(|flow| flow.state != FlowState::Finished);
    let flows = flows.into_iter().map(|flow| flow.name);
    let describe = |kind: &str, names: Vec<String>, command: &str, start: &str| {
        (!names.is_empty()).then(|| {
            format!(
                "These {kind} stop, because a thief may have started or changed them: {}. Check \
                 each one, and start yours again:\n  polity {command} describe NAME\n  polity \
                 {command} {start}",
                text::escape(&names.join(", "))
            )
        })
    };
    let services = describe("services", services.collect(), "service", "resume NAME");
    Ok(services
        .into_iter()
        .chain(describe("flows", flows.collect(), "stream", "resume NAME"))
        .collect())
}

/// What a thief may have left behind.
fn describe_machines(machines: &[NodeInfo], recovery_keys: usize) -> String {
    let lines = text::plural(recovery_keys, "recovery line");
    let mut message = format!(
        "Earlier keys no longer work, and their running jobs are cancelled. {lines} can \
         replace the new key."
    );
    if !machines.is_empty() {
        let names: Vec<_> = machines.iter().map(|info| text::short_id(info.node)).collect();
        message.push_str(&format!(
            "\nBesides this one, these nodes run in your name: {}. If one is not yours, or is \
             lost, run:\n  polity node remove NODE",
            names.join(", ")
        ));
    }
    message
}
