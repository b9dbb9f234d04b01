//! Reports the steps of a flow that are agreed, but not on the ledger themselves.

use super::row;
use crate::text::plural;
use protocol::Report;

pub(super) fn lines(report: &Report) -> Vec<String> {
    let Some(least) = report.agreed.values().map(|task| task.executors.len()).min() else {
        return Vec::new();
    };
    let (all, nodes) = (plural(report.agreed.len(), "further task"), plural(least, "node"));
    let mut lines = vec![row("OK", &format!("agreed: {all}, each signed by {nodes} or more"))];
    let uncovered = report.agreed.values().filter(|task| task.covered_at.is_none()).count();
    lines.push(match uncovered {
        0 => row("", "tasks on the ledger name their results, so these cannot be changed"),
        count => row("--", &format!("the ledger has no trace of {count} of them")),
    });
    lines
}

pub(super) fn not_proven(report: &Report) -> Option<String> {
    let line = "that the nodes of the agreed tasks were chosen by lot: the ledger checks that, and \
                lets other nodes audit, only for the tasks that it has accepted";
    (!report.agreed.is_empty()).then(|| line.into())
}
