//! Proofs that a node lied, and similar statements that prove nothing.

mod claims;
mod contests;
mod contradictions;
mod draw;
mod evidence;
mod proven_leaves;
mod receipts;

use identity::{Digest, NetworkId};

/// A network for which no statement in these tests was signed.
fn elsewhere() -> NetworkId {
    NetworkId(Digest([9; 32]))
}
