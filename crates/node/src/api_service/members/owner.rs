//! What an owner says on the ledger about its keys, its nodes and other owners.

use crate::api_service::ApiService;
use api::{
    ApiError, Code, OwnerKeysInfo,
    request::list::{ChangeKey, EndorseOwner, GetOwnerKeys, RemoveNode},
};
use futures::FutureExt;
use identity::{Digest, PublicKey, Signed};
use ledger::Ledger;
use node_core::RoutesTo;
use protocol::{Endorsement, KeyChange, Removal, Tx};

pub(crate) fn keys_of(ledger: &Ledger, owner: PublicKey) -> OwnerKeysInfo {
    let recovery_keys = ledger.recovery_keys(&owner).to_vec();
    OwnerKeysInfo { owner, present_key: ledger.present_key(&owner), recovery_keys }
}

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on_sync(|api, GetOwnerKeys { key }, _| api.find_owner_keys(key));
    routes.on(|api, ChangeKey { change }, _| api.change_key(change).boxed());
    routes.on(|api, RemoveNode { node }, _| api.remove_node(node).boxed());
    routes.on(|api, EndorseOwner { owner }, _| api.endorse_owner(owner).boxed());
}

impl ApiService {
    fn find_owner_keys(&self, key: PublicKey) -> Result<OwnerKeysInfo, ApiError> {
        let ledger = self.home().chain.ledger();
        ledger.owner_of_key(&key).map(|owner| keys_of(&ledger, owner)).ok_or_else(|| {
            ApiError::new(Code::NotFound, format!("no owner in this network has the key {key}"))
                .next("see which network this is, and whether its ledger is here: polity status")
        })
    }

    /// Waits until a change of keys is final, and gives the keys of the owner after it.
    async fn change_key(&self, change: Box<Signed<KeyChange>>) -> Result<OwnerKeysInfo, ApiError> {
        let (owner, key) = (change.payload.owner(), change.payload.key());
        // The ledger waits for keys that it does not know, because their change may be under way.
        if self.find_owner_keys(change.by)?.owner != owner {
            return Err(ApiError::new(
                Code::Refused,
                format!("{} is not a key of {owner}", change.by),
            ));
        }
        KeyChange::check(&change, self.home().chain.network())
            .map_err(|error| ApiError::new(Code::BadSignature, error.to_string()))?;
        let is_final = |ledger: &Ledger| ledger.owner_of_key(&key) == Some(owner);
        self.context.submit_until_final(&Tx::Key(change), is_final).await?;
        self.find_owner_keys(owner)
    }

    /// Takes a node of this owner out of the network, and waits until that is final.
    async fn remove_node(&self, node: PublicKey) -> Result<(), ApiError> {
        let ((_, key), network) = (self.context.owner_key()?, self.home().chain.network());
        if node == self.me() {
            return Err(ApiError::new(Code::Refused, "a node cannot remove itself")
                .next("remove it from another machine of yours"));
        }
        let ledger = self.home().chain.ledger();
        if ledger.roster().node(&node).or(ledger.roster().removed_node(&node)).is_none() {
            return Err(crate::api_service::not_admitted(&node));
        }
        let tx = Tx::Remove(Signed::new(Removal { node }, network, &key));
        let is_removed = |ledger: &Ledger| ledger.roster().removed_node(&node).is_some();
        self.context.submit_until_final(&tx, is_removed).await?;
        if !self.wait_for_departure(node).await {
            tracing::warn!(%node, "the cluster has no leader to record the removal of a member");
        }
        Ok(())
    }

    /// Endorses an owner with this machine's owner key, and waits until that is final.
    async fn endorse_owner(&self, owner: PublicKey) -> Result<Digest, ApiError> {
        let (endorser, key) = self.context.owner_key()?;
        self.check_owner_admitted(&owner)?;
        let network = self.home().chain.network();
        let tx = Tx::Second(Signed::new(Endorsement { owner }, network, &key));
        let is_endorsed = |ledger: &Ledger| {
            let record = ledger.roster().owner(&owner);
            record.is_some_and(|record| record.seconds.contains(&endorser))
        };
        self.context.submit_until_final(&tx, is_endorsed).await?;
        Ok(tx.digest())
    }
}
