//! The proof that the ledger admitted some nodes, and for which owners.
//!
//! Each header commits to all nodes that were admitted up to its block. Removed nodes stay in that
//! tree, because receipts of their work still need them. So the present roster gives the tree of
//! any earlier block, and a proof needs no block with an admission.

use crate::{
    Certificate, Error, Header, Height, NodeRecord, ProvenValidators, Roster,
    merkle::{self, Inclusion},
};
use identity::{Digest, PublicKey, canonical};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A leaf of the tree of members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdmittedNode {
    pub node: PublicKey,
    pub owner: PublicKey,
    /// The name under which the ledger admitted the owner.
    pub name: String,
    /// See [`Roster::is_temporary`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub temporary: bool,
}

/// Nodes that the genesis does not name, with the proofs that a final block lists them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MembershipProof {
    /// That block; none if it is the last one with a transaction of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<Box<(Header, Certificate)>>,
    /// Sorted by node.
    pub nodes: Vec<(AdmittedNode, Inclusion)>,
}

impl MembershipProof {
    /// The root over the nodes that were admitted up to the block at `height`.
    pub fn root(roster: &Roster, height: Height) -> Digest {
        merkle::root(admitted_nodes(roster, height).iter().map(canonical::encode))
    }

    /// Proves `nodes` against a header, with the roster of its block or of a later one. `None` if
    /// the header does not commit to all of them.
    pub fn prove(roster: &Roster, header: &Header, nodes: &BTreeSet<PublicKey>) -> Option<Self> {
        let root = header.members_root?;
        let admitted = admitted_nodes(roster, header.height);
        let leaves: Vec<_> = admitted.iter().map(canonical::encode).collect();
        let all = admitted.into_iter().zip(Inclusion::of_all(&leaves));
        let proven = all.filter(|(admitted, _)| nodes.contains(&admitted.node)).collect();
        let membership = Self { block: None, nodes: proven };
        let is_complete = membership.nodes.len() == nodes.len();
        (is_complete && membership.check_against(&root).is_ok()).then_some(membership)
    }

    /// Whether a checked proof lists a node as temporary. Such a node does not speak for its owner.
    pub fn is_temporary(&self, node: &PublicKey) -> bool {
        let found = self.nodes.binary_search_by_key(node, |(admitted, _)| admitted.node);
        found.is_ok_and(|index| self.nodes[index].0.temporary)
    }

    /// Checks the proofs. `last` is the file's last block with a transaction; the caller checks
    /// that it is final.
    pub(crate) fn check(
        &self,
        last: Option<&Header>,
        validators: &ProvenValidators,
    ) -> Result<(), Error> {
        let mut header = last;
        if let Some((own, certificate)) = self.block.as_deref() {
            // Fewer than a quorum sign a recovery, and only a hand-over shows it to the reader.
            if own.recovery_id().is_some() {
                return Err(invalid("its block is a recovery block"));
            }
            let signers = validators.of_header(own, certificate.epoch)?;
            own.check_certificate(certificate, own.network, signers)?;
            header = Some(own);
        }
        let root = header.and_then(|header| header.members_root);
        self.check_against(&root.ok_or_else(|| invalid("no block in the file lists the members"))?)
    }

    fn check_against(&self, root: &Digest) -> Result<(), Error> {
        if !self.nodes.is_sorted_by(|(one, _), (next, _)| one.node < next.node) {
            return Err(invalid("its nodes repeat, or are out of order"));
        }
        self.nodes.iter().try_for_each(|(admitted, inclusion)| {
            let AdmittedNode { node, owner, .. } = admitted;
            inclusion
                .check(&canonical::encode(admitted), root)
                .map_err(|_| invalid(&format!("the ledger does not list {node} of {owner}")))
        })
    }
}

fn invalid(reason: &str) -> Error {
    Error::invalid("proof of membership", reason)
}

/// The leaves of the tree at `height`, sorted by node.
fn admitted_nodes(roster: &Roster, height: Height) -> Vec<AdmittedNode> {
    let leaf = |(node, record): (&PublicKey, &NodeRecord)| {
        let name = roster.owner(&record.owner)?.name.clone();
        let temporary = roster.is_temporary(node);
        let admitted = AdmittedNode { node: *node, owner: record.owner, name, temporary };
        (record.since <= height).then_some(admitted)
    };
    let mut leaves: Vec<_> =
        roster.nodes().chain(roster.removed_nodes()).filter_map(leaf).collect();
    leaves.sort_by_key(|leaf| leaf.node);
    leaves
}
