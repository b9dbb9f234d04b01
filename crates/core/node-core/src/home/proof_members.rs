//! Shows in a file of `polity proof` whose nodes signed it.

use super::Home;
use crate::errors::{internal, members_not_proven};
use api::ApiError;
use identity::PublicKey;
use protocol::{PROOF_RULES, proofs::ProvenMembers};
use std::collections::BTreeSet;

impl Home {
    /// Shows an owner's name, and the validators up to an epoch.
    ///
    /// # Errors
    /// If no final block lists the owner yet.
    pub async fn proven_owner(
        &self,
        owner: PublicKey,
        epoch: u64,
    ) -> Result<ProvenMembers, ApiError> {
        self.prove_members(&BTreeSet::new(), &[owner], epoch).await
    }

    /// # Errors
    /// If the ledger's rules are too old, or no final block lists these nodes yet.
    pub async fn proven_members(
        &self,
        nodes: &BTreeSet<PublicKey>,
    ) -> Result<ProvenMembers, ApiError> {
        self.prove_members(nodes, &[], 0).await
    }

    /// Shows the validators of all epochs with their owners.
    ///
    /// # Errors
    /// As [`Self::proven_members`].
    pub async fn proven_validators(&self) -> Result<ProvenMembers, ApiError> {
        let ledger = self.chain.ledger();
        let mut nodes: BTreeSet<_> = ledger.validators().iter().copied().collect();
        nodes.extend(ledger.past_epochs().iter().flat_map(|epoch| &epoch.validators));
        self.prove_members(&nodes, &[], ledger.epoch()).await
    }

    async fn prove_members(
        &self,
        nodes: &BTreeSet<PublicKey>,
        owners: &[PublicKey],
        epoch: u64,
    ) -> Result<ProvenMembers, ApiError> {
        self.require_rules(PROOF_RULES).await?;
        let proofs = self.chain.member_proofs(nodes, owners, None).await.map_err(internal)?;
        // The new rules may begin only with the next block. Until then there are vouchers, which
        // anybody can make.
        let proofs =
            proofs.filter(|proofs| proofs.vouchers.is_empty()).ok_or_else(members_not_proven)?;
        let hand_overs =
            self.chain.hand_overs(proofs.epoch().max(epoch)).await.map_err(internal)?;
        let genesis = self.chain.genesis().clone();
        Ok(ProvenMembers { genesis, hand_overs, membership: proofs.membership })
    }
}
