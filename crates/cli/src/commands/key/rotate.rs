//! `polity key rotate`: replaces the owner's key.

use super::{super::Context, recovery::read_line};
use crate::connect;
use api::{NodeApi, NodeInfo};
use client::{exit::Exit, failure::Failure, owner_key::KeyChanger, text};
use protocol::KeyPurpose;

const AFTER: &str = "\
You stay the same owner, with the same nodes. Your receipts stay valid, and your
running jobs go on. Invitations that nobody has used yet become invalid.

If somebody else may have the old key, use --recovery, or without a recovery
line --revoke. Then jobs that the old key ordered get no further results.

Examples:
  polity key rotate
  polity key rotate --recovery -
  polity key rotate --recovery /media/stick/recovery.txt";

/// `polity key rotate`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// Use a line of 'polity key recovery' instead of the old key; - reads it from stdin
    #[arg(long, value_name = "-|FILE")]
    recovery: Option<String>,
    /// Also end the jobs that earlier keys ordered; --recovery always does
    #[arg(long)]
    revoke: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let node = connect::node(&data)?;
    let line = args.recovery.map(|source| read_line(&source, context)).transpose()?;
    let revokes = args.revoke || line.is_some();
    let purpose = if revokes { KeyPurpose::Revocation } else { KeyPurpose::Rotation };
    let (changer, status) = (KeyChanger::new(&node, &data, line).await?, node.status().await?);
    context.out.print_message("Waiting for the ledger. If this is interrupted, type it again.");
    let keys = changer.rotate(purpose).await?;
    context.out.data(&keys, || keys.present_key.to_string())?;
    let file = text::path(&data.root().join("owner.key"));
    context.out.print_message(format!(
        "Your new key is in {file}. Copy it to your backup, and to other machines that had the old \
         one."
    ));
    if revokes {
        let mut machines = node.nodes().await?;
        machines.retain(|info| info.owner == keys.owner && info.node != status.node);
        context
            .out
            .print_message(context.advice(&describe_machines(&machines, keys.recovery_keys.len())));
    }
    if !status.admitted {
        context.out.print_message(format!(
            "This machine is not yet a member. Stop its node, and type:\n  polity up --data {} \
             --owner-key {}",
            text::shell_quote(&data.root().to_string_lossy()),
            text::shell_quote(&data.root().join("owner.key").to_string_lossy()),
        ));
    }
    Ok(Exit::Success)
}

/// What a thief may have left behind.
fn describe_machines(machines: &[NodeInfo], recovery_keys: usize) -> String {
    let lines = text::plural(recovery_keys, "recovery line");
    let mut message = format!(
        "Earlier keys can do nothing more, and their running jobs are cancelled. {lines} can \
         replace the new key."
    );
    if !machines.is_empty() {
        let names: Vec<_> = machines.iter().map(|info| text::short_id(info.node)).collect();
        message.push_str(&format!(
            "\nBesides this one, these nodes run in your name: {}. If one is not yours, or is \
             lost, type:\n  polity node remove NODE",
            names.join(", ")
        ));
    }
    message
}
