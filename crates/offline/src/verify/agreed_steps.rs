//! Reports the steps of a flow that are agreed, but not on the ledger themselves.

use super::{ValidReceipt, row};
use crate::text::plural;
use protocol::Report;
use std::collections::BTreeSet;

/// The lines about the covered steps. Any other step makes the receipt fail.
pub(super) fn lines(valid: &ValidReceipt) -> Vec<String> {
    let covered = || valid.report.agreed.values().filter(|task| task.covered_at.is_some());
    let Some(least) = covered().map(|task| task.executors.len()).min() else {
        return Vec::new();
    };
    let (all, nodes) = (plural(covered().count(), "more task"), plural(least, "node"));
    let label = if has_unproven_signers(valid) { "??" } else { "OK" };
    let mut lines = vec![row(label, &format!("agreed: {all}, each signed by {nodes} or more"))];
    let owners = covered().flat_map(|task| &task.executors).map(|(_, owner)| *owner);
    lines.extend(valid.owner_lines(&owners.collect()));
    lines.push(row("", "tasks on the ledger name their results, so these cannot be changed"));
    lines
}

/// Whether a step has a signer for which the file has only a voucher. The ledger has checked the
/// signers of final tasks.
pub(super) fn has_unproven_signers(valid: &ValidReceipt) -> bool {
    let vouchers = valid.receipt.body.vouchers.iter();
    let mut unproven: BTreeSet<_> = vouchers.map(|it| it.payload.voucher.payload.node).collect();
    for (node, _) in valid.report.settled.values().flat_map(|task| &task.executors) {
        unproven.remove(node);
    }
    let mut signers = valid.report.agreed.values().flat_map(|task| &task.executors);
    signers.any(|(node, _)| unproven.contains(node))
}

pub(super) fn not_proven(report: &Report) -> Option<String> {
    let line = "that the nodes of the agreed tasks were drawn at random: the ledger checks that, \
                and lets other nodes audit, only for the tasks that it has accepted";
    (!report.agreed.is_empty()).then(|| line.into())
}
