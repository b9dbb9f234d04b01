//! `polity invite`: prints the line that another owner or machine joins with.

use super::Context;
use crate::connect;
use api::NodeApi;
use client::{exit::Exit, failure::Failure, text};
use protocol::InvitationKind;
use std::time::Duration;

const AFTER: &str = "\
Keep the line secret: anybody who has it can join once, until it expires.

An owner that you invite does not count as independent of you until another
owner types 'polity vouch'. Until then, your nodes and its nodes never check the
same task.

Examples:
  polity invite > line.txt
  polity invite --mine --lifetime 1h | ssh box polity up --join -";

/// `polity invite`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// Invite one more machine of yours, instead of a new owner
    #[arg(long)]
    mine: bool,
    /// How long the line can be used: 1h, 7d
    #[arg(long, value_name = "T", default_value = "1d", value_parser = text::parse_duration)]
    lifetime: Duration,
}

impl Args {
    /// The arguments for inviting another machine of the same owner.
    pub(super) fn for_own_machine(lifetime: Duration) -> Self {
        Self { mine: true, lifetime }
    }
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let kind = if args.mine { InvitationKind::Machine } else { InvitationKind::Owner };
    let line = node.invite(kind, text::as_ms(args.lifetime)).await?;
    let expires = line.invitation.payload.expires;
    let whole = serde_json::json!({ "line": line, "kind": kind, "expires": expires });
    context.out.secret_data(&whole, &line.to_string())?;
    let whom = if args.mine { "one more machine of yours" } else { "one new owner" };
    let until = text::format_time(expires);
    context.out.print_message(format!(
        "This line lets {whom} join until {until}.\n\
         Keep it secret. On the other machine, pass it on stdin to:\n  \
         polity up --join -"
    ));
    Ok(Exit::Success)
}
