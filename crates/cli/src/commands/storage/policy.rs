//! `polity storage policy`: says when content moves to colder tiers.

use super::{location, tier, time_ms};
use crate::{context::Context, local_node::connect};
use api::{
    request::{call, list::GetTiers},
    tiers::{Tier, TierChange, TierPolicy},
};
use client::{exit::Exit, failure::Failure, names::ContentName, text};
use objects::Cid;
use std::time::Duration;

const AFTER: &str = "\
Times count from the last use. A name covers all its versions and the names
below it, and s3://BUCKET all its objects. A path within either covers only what
is there now. Where policies overlap, the hotter one wins. Content without a
policy moves only when the store fills up. Without options, this lists policies.

Examples:
  polity storage policy weather --warm-after 7d --cold-after 30d
  polity storage policy models --hot
  polity storage policy weather --remove
  polity storage policy";

const TIMES: [&str; 3] = ["warm_after", "cold_after", "archive_after"];

/// `polity storage policy`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The name or CID of the content
    #[arg(value_name = "NAME")]
    content: Option<ContentName>,
    /// Move it to the warm tier after this time: 0s, 12h, 7d
    #[arg(long, value_name = "TIME", value_parser = time_ms, requires = "content")]
    warm_after: Option<u64>,
    /// Move it to the cold tier after this time
    #[arg(long, value_name = "TIME", value_parser = time_ms, requires = "content")]
    cold_after: Option<u64>,
    /// Move it to the archive tier after this time
    #[arg(long, value_name = "TIME", value_parser = time_ms, requires = "content")]
    archive_after: Option<u64>,
    /// Never move it out of the store
    #[arg(long, requires = "content", conflicts_with_all = TIMES)]
    hot: bool,
    /// Remove its policy
    #[arg(long, requires = "content", conflicts_with_all = TIMES, conflicts_with = "hot")]
    remove: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let is_set = args.hot || args.warm_after.or(args.cold_after).or(args.archive_after).is_some();
    let policies = match args.content {
        Some(name) if is_set || args.remove => {
            let policy = TierPolicy {
                content: location::resolve(&name, context).await?,
                warm_after_ms: args.warm_after,
                cold_after_ms: args.cold_after,
                archive_after_ms: args.archive_after,
            };
            let is_fixed =
                matches!(name, ContentName::Name(_)) && policy.content.parse::<Cid>().is_ok();
            let change = match is_set {
                true => TierChange::SetPolicy(policy),
                false => TierChange::RemovePolicy { content: policy.content },
            };
            let exit = tier::apply(change, context).await?;
            if is_set && is_fixed {
                context.out.print_message(
                    "This CID stands for what the path holds now. To cover later content too, set \
                     the policy for the whole name or bucket.",
                );
            }
            return Ok(exit);
        }
        Some(name) => location::find(&name, context).await?.policies,
        None => call(&connect::node(&context.data()?)?, GetTiers {}).await?.policies,
    };
    context.out.data(&policies, || policies.iter().map(|policy| text(policy) + "\n").collect())?;
    if policies.is_empty() {
        context.out.print_advice("There is no policy. See: polity storage policy --help");
    }
    Ok(Exit::Success)
}

pub(super) fn text(policy: &TierPolicy) -> String {
    let times = [policy.warm_after_ms, policy.cold_after_ms, policy.archive_after_ms];
    let steps = Tier::ALL.iter().zip(times).filter_map(|(tier, ms)| {
        Some(match ms? {
            0 => format!("{tier} at once"),
            ms => format!("{tier} after {}", text::duration_arg(Duration::from_millis(ms))),
        })
    });
    let steps = steps.collect::<Vec<_>>().join(", ");
    format!(
        "{}: {}",
        text::escape(&policy.content),
        if steps.is_empty() { "always hot" } else { &steps }
    )
}
