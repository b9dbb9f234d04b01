//! Temporary nodes, such as workers in Slurm allocations: they end at a known time and never
//! return.

use crate::Time;
use std::collections::BTreeMap;

/// The label of a temporary node. Its value is the node's end, in milliseconds since 1970.
pub const TEMPORARY_LABEL: &str = "polity.until";
/// Every version that follows these rules of the ledger knows [`TEMPORARY_LABEL`].
pub const TEMPORARY_RULES: u32 = 8;

/// The name and value of the label of a worker in a Slurm allocation.
pub fn slurm_label() -> (String, String) {
    ("slurm".into(), "yes".into())
}

/// When the node with these labels ends, if it is temporary.
pub fn temporary_until(labels: &BTreeMap<String, String>) -> Option<Time> {
    labels.get(TEMPORARY_LABEL)?.parse().ok().map(Time)
}
