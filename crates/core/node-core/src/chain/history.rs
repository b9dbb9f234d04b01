//! What a node must know of the blocks that it has deleted, or never had.

use identity::{PublicKey, Signed};
use protocol::{Admission, HandOver};
use serde::{Deserialize, Serialize};

/// Empty on a node that has all blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct History {
    /// The ends of the first epochs, in order.
    pub(super) hand_overs: Vec<HandOver>,
    /// Sorted by node.
    admissions: Vec<Signed<Admission>>,
}

fn node_of(admission: &Signed<Admission>) -> PublicKey {
    admission.payload.voucher.payload.node
}

impl History {
    pub(super) fn new(hand_overs: Vec<HandOver>, mut admissions: Vec<Signed<Admission>>) -> Self {
        admissions.sort_by_key(node_of);
        Self { hand_overs, admissions }
    }

    pub(super) fn admission(&self, node: &PublicKey) -> Option<&Signed<Admission>> {
        let found = self.admissions.binary_search_by_key(node, node_of).ok()?;
        self.admissions.get(found)
    }
}
