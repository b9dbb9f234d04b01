//! `polity invite`: prints the line that another owner or machine joins with, and lists and
//! revokes such invitations.

use crate::{
    context::Context,
    diagnosis::parties,
    local_node::connect,
    lookup::id_lookup::{ItemNames, find_id},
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

impl Args {
    /// The arguments for inviting another machine of the same owner.
    pub(super) fn for_own_machine(lifetime: Duration) -> Self {
        Self { command: None, mine: true, lifetime }
    }
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    match &args.command {
        None => create(&args, &node, context).await?,
        Some(Command::List) => {
            let invitations = call(&node, ListInvitations {}).await?;
            context.out.data(&invitations, || table(&invitations))?;
        }
        Some(Command::Revoke { id }) => withdraw(id, &node, context).await?,
    }
    Ok(Exit::Success)
}

async fn create(args: &Args, node: &impl NodeApi, context: &Context<'_>) -> Result<(), Failure> {
    let genesis = context.data()?.genesis()?;
    let kind = if args.mine { InvitationKind::Machine } else { InvitationKind::Owner };
    let line = node.invite(kind, text::as_ms(args.lifetime)).await?;
    let (id, expires) = (line.invitation.payload.key, line.invitation.payload.expires);
    let whole = serde_json::json!({ "line": line, "id": id, "kind": kind, "expires": expires });
    context.out.secret_data(&whole, &line.to_string())?;
    let whom = if args.mine { "one more machine of yours" } else { "one new owner" };
    let until = text::format_time(expires);
    context.out.print_advice(format!(
        "This line lets {whom} join until {until}.\n\
         Keep it secret. On the other machine, pass it on stdin to:\n  \
         polity up --join -\n\
         To revoke it: polity invite revoke {}",
        text::short_id(id)
    ));
    if !args.mine && genesis.as_ref().is_some_and(parties::has_one_founder) {
        context.out.print_message(parties::one_founder_note());
    }
    Ok(())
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
