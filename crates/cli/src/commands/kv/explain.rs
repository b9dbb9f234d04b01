//! `polity kv explain`: says why locks and prepared commits stay. It needs no quorum and no block.

use crate::{context::Context, diagnosis::holds::describe_hold, local_node::connect};
use api::request::{call, list::ListHolds};
use client::{exit::Exit, failure::Failure};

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
    if !context.out.json && holds.iter().any(|hold| hold.fence.is_some()) {
        context.out.print_advice("If a holder has died, run: polity kv unlock NAME --fence N");
    }
    Ok(Exit::Success)
}

/// As in a listing, `run` also means `run/`.
fn concerns(asked: &str, held: &str) -> bool {
    covers(held, asked) || covers(asked, held) || covers(&format!("{asked}/"), held)
}

fn covers(outer: &str, key: &str) -> bool {
    outer == key || (outer.ends_with('/') && key.starts_with(outer))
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
