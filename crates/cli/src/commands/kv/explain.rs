//! `polity kv explain`: says why locks and prepared commits stay. It needs no quorum and no block.

use crate::{context::Context, local_node::connect};
use api::{
    kv::{HoldInfo, HoldKind},
    request::{call, list::ListHolds},
};
use client::{exit::Exit, failure::Failure, text};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A key, or a prefix. Default: all keys
    key: Option<String>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let mut holds = call(&node, ListHolds {}).await?;
    if let Some(key) = &args.key {
        holds.retain(|hold| hold.keys.iter().any(|it| concerns(key, it)));
    }
    context.out.data(&holds, || {
        if holds.is_empty() {
            return format!("No lock or commit holds {}.", args.key.as_deref().unwrap_or("a key"));
        }
        holds.iter().map(describe_hold).collect::<Vec<_>>().join("\n")
    })?;
    Ok(Exit::Success)
}

/// As in a listing, `run` also means `run/`.
fn concerns(asked: &str, held: &str) -> bool {
    covers(held, asked) || covers(asked, held) || covers(&format!("{asked}/"), held)
}

fn covers(outer: &str, key: &str) -> bool {
    outer == key || (outer.ends_with('/') && key.starts_with(outer))
}

/// Who holds which keys, since when, and why.
pub(crate) fn describe_hold(hold: &HoldInfo) -> String {
    let (keys, since) = (hold.keys.join(", "), text::format_time(hold.since));
    let subject = match hold.kind {
        HoldKind::Lock => {
            let fence = hold.fence.map(|fence| format!(" with fence {fence}")).unwrap_or_default();
            format!("The lock {keys} is held by {}{fence}", hold.holder)
        }
        HoldKind::Commit => format!("A commit of node {} holds {keys}", hold.holder),
    };
    text::escape(&format!("{subject} since {since}: {}.", hold.reason)).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_needs_no_slash() {
        for asked in ["run", "run/", "run/job"] {
            assert!(concerns(asked, "run/job"), "{asked}");
            assert!(concerns(asked, "run/"), "{asked}");
        }
        for asked in ["ru", "run/j", "run/job/part"] {
            assert!(!concerns(asked, "run/job"), "{asked}");
        }
    }
}
