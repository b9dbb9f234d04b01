//! `polity invite`: prints the line that another owner or machine joins with, and lists and
//! revokes such invitations.

use crate::{
    context::Context,
    local_node::connect,
    lookup::id_lookup::{ItemNames, find_id},
    membership::invitation,
    terminal::out,
};
use api::{
    InvitationInfo, InvitationState, NodeApi,
    request::{
        call,
        list::{ListInvitations, WithdrawInvitation},
    },
};
use client::{exit::Exit, failure::Failure, text};
use protocol::InvitationKind;
use std::time::Duration;

const AFTER: &str = "\
Keep the line secret: anybody who has it can join once, until it expires.

An owner that you invite does not count as independent of you until another
owner runs 'polity vouch'. Until then, your nodes and its nodes never check the
same task. In a network with one founder, nobody can vouch: to check each other,
found a network together instead (see 'polity found --help').

Examples:
  polity invite > line.txt
  polity invite --mine --for 1h | ssh box polity up --join -
  polity invite list
  polity invite revoke 7hTqK2Lm";

/// `polity invite`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Invite one more machine of yours, instead of a new owner
    #[arg(long)]
    mine: bool,
    /// How long the line stays valid: 1h, 7d
    #[arg(long = "for", alias = "lifetime", value_name = "T", default_value = "1d", value_parser = text::parse_duration)]
    lifetime: Duration,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// List the unexpired invitations that this machine created
    List,
    /// Revoke an invitation that nobody has used
    #[command(alias = "withdraw")]
    Revoke {
        /// The id of the invitation, or the beginning or end of it
        #[arg(value_name = "ID")]
        id: String,
    },
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    match &args.command {
        None => {
            let kind = if args.mine { InvitationKind::Machine } else { InvitationKind::Owner };
            invitation::create(kind, args.lifetime, &node, context).await?;
        }
        Some(Command::List) => {
            let invitations = call(&node, ListInvitations {}).await?;
            context.out.data(&invitations, || table(&invitations))?;
        }
        Some(Command::Revoke { id }) => withdraw(id, &node, context).await?,
    }
    Ok(Exit::Success)
}

async fn withdraw(id: &str, node: &impl NodeApi, context: &Context<'_>) -> Result<(), Failure> {
    const INVITATIONS: ItemNames = ItemNames {
        singular: "invitation",
        plural: "invitations",
        list_command: "polity invite list",
    };
    let invitations = call(node, ListInvitations {}).await?;
    let id = find_id(id, &INVITATIONS, invitations.iter().map(|invitation| invitation.id))?;
    call(node, WithdrawInvitation { id }).await?;
    context.out.print_message(format!("The invitation {} is withdrawn.", text::short_id(id)));
    Ok(())
}

fn table(invitations: &[InvitationInfo]) -> String {
    let row = |info: &InvitationInfo| {
        let kind = match info.kind {
            InvitationKind::Owner => "new owner",
            InvitationKind::Machine => "own machine",
            InvitationKind::Temporary => "Slurm worker",
        };
        let state = match info.state {
            InvitationState::Open => "open",
            InvitationState::Used => "used",
            InvitationState::Withdrawn => "withdrawn",
        };
        vec![text::short_id(info.id), kind.into(), state.into(), text::format_time(info.expires)]
    };
    let rows: Vec<_> = invitations.iter().map(row).collect();
    out::table(&["ID", "FOR", "STATE", "EXPIRES"], &rows).trim_end().into()
}
