//! `polity storage tier`: lists, fills, checks, restores and removes the tiers of a node.

use super::tier_add;
use crate::{context::Context, local_node::connect, terminal::out};
use api::{
    request::{
        call,
        list::{ChangeTiers, GetTiers},
    },
    tiers::{Tier, TierChange, TierReport, TiersInfo},
};
use client::{
    exit::Exit,
    failure::Failure,
    text::{escape, format_number, format_size, plural},
};
use std::time::Duration;

const AFTER: &str = "\
Your node's store is the hot tier. When it fills up, or when a policy says so,
content moves to the warm, cold and archive tiers. It stays readable.

Examples:
  polity storage tier add warm /mnt/big/polity
  polity storage tier list
  polity storage tier sync cold
  polity storage tier restore cold --take-over";

/// After this time a command says that the node is still at work.
const QUIET_TIME: Duration = Duration::from_secs(5);

/// `polity storage tier`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(in crate::commands) enum Command {
    /// Add a directory, an S3 bucket or a program as a tier
    Add(Box<tier_add::Args>),
    /// Show the tiers, and how much each holds
    List,
    /// Copy all pinned and named content to a tier, and apply the policies
    Sync(Which),
    /// Download and check everything in a tier
    Verify(Which),
    /// Adopt the content, pins and names in a tier, after the loss of a node
    Restore {
        #[command(flatten)]
        which: Which,
        /// The nodes that wrote the tier are gone, so this one may delete their unused bundles
        #[arg(long)]
        take_over: bool,
    },
    /// Stop using a tier, and leave its objects where they are
    Remove {
        #[command(flatten)]
        which: Which,
        /// Remove it even if it has the only copy of some content
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Which {
    /// The tier: warm, cold or archive
    #[arg(value_name = "TIER", value_parser = parse)]
    pub(super) tier: Tier,
}

pub(super) fn parse(text: &str) -> Result<Tier, &'static str> {
    Tier::ALL.into_iter().find(|tier| tier.as_str() == text).ok_or(match text {
        "hot" => "the hot tier is the node's store; 'polity storage recall' brings content there",
        _ => "write warm, cold or archive",
    })
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let change = match command {
        Command::Add(args) => return tier_add::run(*args, context).await,
        Command::List => {
            let info = call(&connect::node(&context.data()?)?, GetTiers {}).await?;
            context.out.data(&info, || context.advice(&list_text(&info)))?;
            return Ok(Exit::Success);
        }
        Command::Sync(Which { tier }) => TierChange::Sync { tier },
        Command::Verify(Which { tier }) => TierChange::Verify { tier },
        Command::Restore { which, take_over } => {
            TierChange::Restore { tier: which.tier, take_over }
        }
        Command::Remove { which, force } => TierChange::Remove { tier: which.tier, force },
    };
    apply(change, context).await
}

/// Waits for a change, and prints its report.
pub(super) async fn apply(change: TierChange, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, out) = (connect::node(&context.data()?)?, context.out);
    let mut answer = call(&node, ChangeTiers { change: change.clone() });
    let report = match tokio::time::timeout(QUIET_TIME, &mut answer).await {
        Ok(report) => report?,
        Err(_) => {
            out.print_message(
                "Still working. It is safe to interrupt this command and to repeat it.",
            );
            answer.await?
        }
    };
    out.data(&report, || out.advice(&report_text(&change, &report)))?;
    report.problems.iter().for_each(|problem| out.print_message(escape(problem)));
    Ok(if report.problems.is_empty() { Exit::Success } else { Exit::Unverified })
}

fn report_text(change: &TierChange, report: &TierReport) -> String {
    let size = format_size(report.bytes);
    match change {
        TierChange::Add { tier, .. } if report.was_in_use => format!(
            "Added the {tier} tier. It was in use before; to adopt its content, run:\n  \
             polity storage tier restore {tier}"
        ),
        TierChange::Add { tier, .. } => format!("Added the {tier} tier."),
        TierChange::Remove { tier, .. } => format!("Removed the {tier} tier. Its objects remain."),
        TierChange::Restore { tier, .. } => format!(
            "Restored {size}, {} and {} from the {tier} tier.",
            plural(report.pins as usize, "pin"),
            plural(report.names as usize, "name")
        ),
        TierChange::Sync { tier } => format!("Copied {size} to the {tier} tier."),
        TierChange::Verify { tier } => format!("Checked {size} in the {tier} tier."),
        TierChange::SetPolicy(policy) => super::policy::text(policy),
        TierChange::RemovePolicy { content } => {
            format!("Removed the policy of {}.", escape(content))
        }
        TierChange::Move { tier, .. } if report.kept_bytes > 0 => format!(
            "Moved {size} to the {tier} tier.\n{} must stay hot; 'polity storage move --help' has the reasons.",
            format_size(report.kept_bytes)
        ),
        TierChange::Move { tier, .. } => format!("Moved {size} to the {tier} tier."),
        TierChange::Recall { .. } => format!("Recalled {size}."),
    }
}

fn list_text(info: &TiersInfo) -> String {
    let hot = format!("{} of {}", format_size(info.hot_bytes), format_size(info.capacity_bytes));
    let mut fields = vec![("hot", hot)];
    for it in &info.tiers {
        let [bytes, stored, recalled] =
            [it.bytes, it.stored_bytes, it.recalled_bytes].map(format_size);
        let bundles = plural(it.bundles as usize, "bundle");
        let shared = if it.shared { ", shared" } else { "" };
        fields.push((it.tier.as_str(), format!("{} (key {}{shared})", it.location, it.key_id)));
        fields.push(("", format!("{bytes}, stored as {stored} in {bundles}; {recalled} recalled")));
        if it.damaged_bundles > 0 {
            let count = format_number(it.damaged_bundles);
            fields.push((
                "",
                format!("{count} damaged; run: polity storage tier verify {}", it.tier),
            ));
        }
        fields.extend(it.problem.clone().map(|problem| ("", problem)));
    }
    if info.tiers.is_empty() {
        fields.push(("others", "none; see: polity storage tier add --help".into()));
    }
    fields.extend(info.policies.iter().map(|it| ("policy", super::policy::text(it))));
    fields.extend(info.problem.clone().map(|problem| ("problem", problem)));
    out::fields(&fields)
}
