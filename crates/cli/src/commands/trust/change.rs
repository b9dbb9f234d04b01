//! `polity trust set`, `block` and `unblock`

use super::{load, print_warnings, subject};
use crate::{context::Context, diagnosis::trust};
use api::{
    NodeApi, TrustChange, TrustInfo,
    request::{call, list::ChangeTrust},
};
use client::{exit::Exit, failure::Failure, text};
use protocol::trust::{Grade, Subject};
use std::time::Duration;

/// `polity trust set`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct SetArgs {
    /// An owner or a node, by name or key, or a service, by name or CID
    #[arg(value_name = "OWNER|NODE|SERVICE")]
    subject: String,
    /// 0 distrusted, 1 neutral, 2 trusted, 3 fully trusted
    #[arg(value_name = "0..3", required_unless_present = "remove", allow_negative_numbers = true)]
    grade: Option<Grade>,
    /// Withdraw your opinion
    #[arg(long, conflicts_with = "grade")]
    remove: bool,
}

/// `polity trust block`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct BlockArgs {
    /// The owner: its name, its key, or either end of the key
    #[arg(value_name = "OWNER")]
    owner: String,
    /// How long, such as 7d. Default: until you unblock it
    #[arg(long = "for", value_name = "T", value_parser = text::parse_duration)]
    duration: Option<Duration>,
}

/// `polity trust unblock`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct UnblockArgs {
    /// The owner: its name, its key, or either end of the key
    #[arg(value_name = "OWNER")]
    owner: String,
}

pub(super) async fn set(args: SetArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, info) = load(context).await?;
    let subject = subject::find(&node, &info, &args.subject).await?;
    let grade = args.grade.filter(|_| !args.remove);
    let info = call(&*node, ChangeTrust { change: TrustChange::Set { subject, grade } }).await?;
    let name = subject::name(&info, &subject);
    let mut message = match grade {
        Some(grade) => format!("Your opinion of {name} is {grade} of 3. Every member can read it."),
        None => format!("You have no opinion of {name}."),
    };
    if let (Subject::Owner(owner), Some(Grade::DISTRUSTED)) = (subject, grade) {
        message += "\nIt can still be drawn for your tasks. To prevent that: ";
        message += &context.advice(&format!("polity trust block {}", owner.short()));
    }
    finish(&info, &message, context)
}

pub(super) async fn block(args: BlockArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, info) = load(context).await?;
    let owner = subject::find_owner(&info, &args.owner)?;
    let change = TrustChange::Block { owner, for_ms: args.duration.map(text::as_ms) };
    let info = call(&*node, ChangeTrust { change }).await?;
    let name = trust::owner_name(&info, &owner);
    let how_long = args
        .duration
        .map_or("until you unblock it".into(), |it| format!("for {}", text::duration_arg(it)));
    let message = format!(
        "{name} is blocked {how_long}. It gets no new tasks, services or shards from you, and \
         your machines refuse its orders. It can still audit your jobs, and so read their data. \
         Every member can see the block."
    );
    finish(&info, &message, context)
}

pub(super) async fn unblock(args: UnblockArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, info) = load(context).await?;
    let owner = subject::find_owner(&info, &args.owner)?;
    let info = call(&*node, ChangeTrust { change: TrustChange::Unblock { owner } }).await?;
    let status = info.owner(&owner).map(|it| it.status.clone()).unwrap_or_default();
    let name = trust::owner_name(&info, &owner);
    let mut message = format!("{name} is {} now: {}.", status.level, trust::reason(&status));
    let nodes = node.nodes().await?;
    if let Some(until) = nodes.iter().filter(|it| it.owner == owner).find_map(|it| it.barred_until)
    {
        message += &format!(" The ledger bars it from draws until {}.", text::format_time(until));
    }
    finish(&info, &message, context)
}

fn finish(info: &TrustInfo, message: &str, context: &Context<'_>) -> Result<Exit, Failure> {
    context.out.data(info, String::new)?;
    context.out.print_message(message);
    print_warnings(info, context);
    Ok(Exit::Success)
}
