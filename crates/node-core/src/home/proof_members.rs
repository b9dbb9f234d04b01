//! Shows in a file of `polity proof` whose nodes signed it.

use super::Home;
use crate::errors::{internal, members_not_proven};
use api::ApiError;
use identity::PublicKey;
use protocol::{PROOF_RULES, proofs::ProvenMembers};
use std::collections::BTreeSet;

impl Home {
    /// # Errors
    /// If the ledger's rules are too old, or no final block lists these nodes yet.
    pub async fn proven_members(
        &self,
        nodes: &BTreeSet<PublicKey>,
    ) -> Result<ProvenMembers, ApiError> {
        self.require_rules(PROOF_RULES).await?;
        let proofs = self.chain.member_proofs(nodes, &[], None).await.map_err(internal)?;
        // The new rules may begin only with the next block. Until then there are vouchers, which
        // anybody can make.
        let proofs = proofs.filter(|it| it.vouchers.is_empty()).ok_or_else(members_not_proven)?;
        let hand_overs = self.chain.hand_overs(proofs.epoch()).await.map_err(internal)?;
        let genesis = self.chain.genesis().clone();
        Ok(ProvenMembers { genesis, hand_overs, membership: proofs.membership })
    }
}
