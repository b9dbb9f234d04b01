//! Proposes recoveries of the ledger and agrees to them, unless the ledger can go on without one.

use crate::api_service::ApiService;
use api::{
    ApiError, Code, RecoveryInfo,
    request::list::{AgreeToRecovery, ListRecoveries, ProposeRecovery},
};
use futures::FutureExt;
use identity::{Digest, PublicKey};
use ledger::Ledger;
use node_core::{
    RoutesTo,
    chain::OpenRecovery,
    errors::{internal, refused},
};
use protocol::{Certificate, Recovery};
use std::collections::BTreeMap;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, ListRecoveries {}, _| api.list_recoveries().boxed());
    routes.on(|api, ProposeRecovery { validators, dry_run }, _| {
        api.propose_recovery(validators, dry_run).boxed()
    });
    routes.on(|api, AgreeToRecovery { id }, _| api.agree_to_recovery(id).boxed());
}

impl ApiService {
    /// The connected validators that lack the last block although it is that of a recovery, with the
    /// number of blocks that each lacks. That block is not in transit: it waits for their owners.
    pub(crate) fn validators_yet_to_agree(&self) -> BTreeMap<PublicKey, u64> {
        if self.home().chain.ledger().tip().recovery_id().is_none() {
            return BTreeMap::new();
        }
        let (mut behind, connected) =
            (self.home().chain.peer_heights().all_behind(), self.connected_nodes());
        behind.retain(|node, _| connected.contains(node));
        behind
    }

    async fn list_recoveries(&self) -> Result<Vec<RecoveryInfo>, ApiError> {
        let open = self.recovery.list().await.map_err(internal)?;
        Ok(open.iter().map(|open| self.recovery.describe(open)).collect())
    }

    async fn propose_recovery(
        &self,
        mut validators: Vec<PublicKey>,
        dry_run: bool,
    ) -> Result<RecoveryInfo, ApiError> {
        validators.sort();
        validators.dedup();
        let open = self.recovery.list().await.map_err(internal)?;
        let ledger = self.home().chain.ledger();
        if !ledger.validators().contains(&self.me()) {
            return Err(refused(
                "only a remaining validator proposes a recovery, and this node is not one",
            )
            .next("ask the owners of those in: polity validator list"));
        }
        ledger.recovery_block(&validators).map_err(|refusal| refused(refusal.to_string()))?;
        let proposed = OpenRecovery::unsigned(ledger.recovery(validators), &ledger);
        self.check_recovery(&proposed, &open).await?;
        if dry_run { Ok(self.recovery.describe(&proposed)) } else { self.agree(proposed).await }
    }

    async fn agree_to_recovery(&self, id: Digest) -> Result<RecoveryInfo, ApiError> {
        let open = self.recovery.list().await.map_err(internal)?;
        let chosen = open.iter().find(|open| open.recovery.id() == id).ok_or_else(|| {
            ApiError::new(Code::NotFound, format!("no connected node knows a recovery {id}"))
                .next("list the recoveries with: polity validator recover")
        })?;
        self.check_recovery(chosen, &open).await?;
        self.agree(chosen.clone()).await
    }

    async fn agree(&self, chosen: OpenRecovery) -> Result<RecoveryInfo, ApiError> {
        let agreed = self.recovery.agree(chosen).await.map_err(internal)?;
        Ok(self.recovery.describe(&agreed))
    }

    /// Checks that this node can follow a recovery, and that a validator may sign it.
    async fn check_recovery(
        &self,
        chosen: &OpenRecovery,
        open: &[OpenRecovery],
    ) -> Result<(), ApiError> {
        let ledger = self.home().chain.ledger();
        let (id, after, tip) = (chosen.recovery.id(), chosen.recovery.after, ledger.tip().height);
        if chosen.has_enough_signatures() && tip > after {
            return Err(refused(format!(
                "the recovery continues after block {after}, and this node has blocks up to {tip} \
                 that it leaves out"
            ))
            .next(format!(
                "tell the other owners. To follow them, stop this node, set its directory 'chain' \
                 aside, and run: polity up --accept-recovery {id}"
            )));
        }
        if !chosen.has_enough_signatures() && ledger.validators().contains(&self.me()) {
            let nodes = [ledger.validators(), &chosen.recovery.validators[..]].concat();
            self.context.confirm_presence(nodes).await;
            self.check_quorum_is_lost(&ledger, open)?;
            self.check_quorum_of(&chosen.recovery.validators)?;
            if let Some((_, None)) = self.home().chain.block(tip).await.map_err(internal)? {
                return Err(refused(format!("block {tip} became final through a later block"))
                    .next("start a node that has that block, and try again"));
            }
        }
        Ok(())
    }

    /// Checks that the validators which this node reaches are too few for a block, and enough for a
    /// recovery.
    fn check_quorum_is_lost(&self, ledger: &Ledger, open: &[OpenRecovery]) -> Result<(), ApiError> {
        if let Some(signed) = open.iter().find(|open| open.has_enough_signatures()) {
            return Err(refused("enough validators have signed another recovery already").next(
                format!("look at it with: polity validator recover {}", signed.recovery.id()),
            ));
        }
        let (all, connected) = (ledger.validators().len(), self.connected_nodes());
        let reached = || ledger.validators().iter().filter(|node| connected.contains(node));
        // A validator that has signed a recovery no longer votes.
        let votes = |node: &&PublicKey| open.iter().all(|open| !open.signatures.contains_key(node));
        let (voting, quorum) = (reached().filter(votes).count(), Certificate::quorum(all));
        if voting >= quorum {
            let waiting = self.validators_yet_to_agree().into_keys().next();
            if let Some((node, id)) = waiting.zip(ledger.tip().recovery_id()) {
                let message = format!("the new validator …{} has not agreed yet", node.short());
                return Err(
                    refused(message).next(format!("ask its owner to agree to the recovery {id}"))
                );
            }
            return Err(refused(format!(
                "the ledger needs no recovery: {quorum} of its {all} validators make a block, and \
                 this node reaches {voting}"
            ))
            .next("replace lost validators with: polity validator propose"));
        }
        let (reached, needed) = (reached().count(), Recovery::threshold(all));
        if reached < needed {
            return Err(refused(format!(
                "{needed} of the {all} validators must sign a recovery, and this node reaches \
                 {reached}"
            ))
            .next(
                "start the others; if no more are left, found a new network: polity found --help",
            ));
        }
        Ok(())
    }
}
