//! Shows who owns the nodes that a receipt or an evidence file names.

use super::{Chain, ChainError};
use identity::{PublicKey, Signed};
use protocol::{Admission, Header, Height, MembershipProof, PROOF_RULES, Roster};
use std::collections::BTreeSet;

/// How many of the latest blocks are searched for a certificate. Nearly every block has one.
const SEARCHED_BLOCKS: usize = 64;

/// The fields of a file that name owners. At most one of them has content.
#[derive(Debug, Default)]
pub struct MemberProofs {
    pub membership: Option<MembershipProof>,
    pub vouchers: Vec<Signed<Admission>>,
}

impl MemberProofs {
    /// The epoch up to which the file needs hand-overs for these proofs.
    pub fn epoch(&self) -> u64 {
        let block = self.membership.as_ref().and_then(|membership| membership.block.as_deref());
        block.map_or(0, |(_, certificate)| certificate.epoch)
    }

    /// The keys that signed the invitations, whose changes the file needs.
    pub fn inviters(&self) -> impl Iterator<Item = PublicKey> {
        self.vouchers.iter().map(|voucher| voucher.payload.invitation.by)
    }
}

impl Chain {
    /// The proofs for these nodes and owners; `None` until this node has a certified block that
    /// lists them. `last` is the file's last block with a transaction.
    ///
    /// The form follows the present rules, and no header in the file may be newer than these. So
    /// choose the file's blocks and its epoch first.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn member_proofs(
        &self,
        nodes: &BTreeSet<PublicKey>,
        owners: &[PublicKey],
        last: Option<&Header>,
    ) -> Result<Option<MemberProofs>, ChainError> {
        let mut ledger = self.ledger();
        if ledger.rules() < PROOF_RULES {
            // The journal has new blocks a moment before the state does.
            let _writing = self.0.writing.lock().await;
            ledger = self.ledger();
        }
        if ledger.rules() < PROOF_RULES {
            let vouchers = self.vouchers(nodes, owners).await?;
            return Ok(Some(MemberProofs { membership: None, vouchers }));
        }
        let roster = ledger.roster();
        let mut nodes = with_first_nodes(roster, nodes, owners);
        // The genesis proves the founders, and edge devices are not nodes.
        nodes.retain(|node| {
            let record = roster.node(node).or_else(|| roster.removed_node(node));
            record.is_some_and(|record| record.since > Height(0))
        });
        if nodes.is_empty() {
            return Ok(Some(MemberProofs::default()));
        }
        let proofs =
            |membership| MemberProofs { membership: Some(membership), vouchers: Vec::new() };
        if let Some(membership) = last.and_then(|last| MembershipProof::prove(roster, last, &nodes))
        {
            return Ok(Some(proofs(membership)));
        }
        for height in (1..=ledger.tip().height.0).rev().take(SEARCHED_BLOCKS) {
            if let Some((block, Some(certificate))) = self.block(Height(height)).await?
                && block.header.recovery_id().is_none()
            {
                let membership = MembershipProof::prove(roster, &block.header, &nodes);
                let block = Some(Box::new((block.header, certificate)));
                return Ok(
                    membership.map(|membership| proofs(MembershipProof { block, ..membership }))
                );
            }
        }
        Ok(None)
    }
}

/// `nodes`, and the first node of each owner, whose admission is also that of the owner.
pub(super) fn with_first_nodes(
    roster: &Roster,
    nodes: &BTreeSet<PublicKey>,
    owners: &[PublicKey],
) -> BTreeSet<PublicKey> {
    let first_node = |owner: &PublicKey| {
        let all = roster.nodes().chain(roster.removed_nodes());
        let own = all.filter(|(_, record)| record.owner == *owner);
        own.min_by_key(|(node, record)| (record.since, **node)).map(|(node, _)| *node)
    };
    nodes.iter().copied().chain(owners.iter().filter_map(first_node)).collect()
}
