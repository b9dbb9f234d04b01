//! Describes the locks and prepared commits that hold keys.

use api::kv::{HoldInfo, HoldKind};
use client::text;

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
