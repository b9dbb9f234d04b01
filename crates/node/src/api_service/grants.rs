//! The requests about grants.

use super::ApiService;
use api::{
    ApiError, Code, GrantStatus, GrantToken,
    request::{
        Caller,
        list::{CheckGrants, GetRights, RevokeGrant},
    },
};
use futures::FutureExt;
use identity::{PublicKey, Signed};
use ledger::{Ledger, Refusal};
use node_core::RoutesTo;
use protocol::{
    Tx,
    fleet::{FleetTx, GrantChain, HolderProof, Revocation},
};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on_sync(|_, GetRights {}, call| Ok(api::Rights::of(&call.caller)));
    routes.on_sync(|api, CheckGrants { chains }, _| Ok(api.check_grants(&chains)));
    routes.on(|api, RevokeGrant { revocation }, _| api.revoke_grant(revocation).boxed());
}

impl ApiService {
    fn check_grants(&self, chains: &[GrantChain]) -> Vec<GrantStatus> {
        let ledger = self.home().chain.ledger();
        let status = |chain: &GrantChain| GrantStatus {
            owner: ledger.principal(&chain.root_key()),
            holder: ledger.principal(&chain.last().payload.holder),
            refusal: self.check_chain(&ledger, chain).err().map(|refusal| refusal.to_string()),
            revoked: matches!(
                ledger.check_grants(chain, ledger.tip().time),
                Err(ledger::Refusal::GrantRevoked(_))
            ),
        };
        chains.iter().map(status).collect()
    }

    /// The owner from whom a chain comes, if it holds now.
    fn check_chain(&self, ledger: &Ledger, chain: &GrantChain) -> Result<PublicKey, Refusal> {
        chain.check(ledger.network())?;
        ledger.check_grants(chain, ledger.next_time(self.home().clock.now()))
    }

    async fn revoke_grant(&self, revocation: Signed<Revocation>) -> Result<(), ApiError> {
        let chain = revocation.payload.chain.clone();
        let tx = Tx::from(FleetTx::Revoke(revocation));
        let checked = self.home().chain.check(&tx);
        checked.map_err(|error| ApiError::new(Code::BadSignature, error.to_string()))?;
        self.home().require_rules(chain.rules()).await?;
        let has_ended = |ledger: &Ledger| {
            let refusal = ledger.check_grants(&chain, ledger.tip().time).err();
            matches!(refusal, Some(Refusal::GrantRevoked(_) | Refusal::GrantExpired { .. }))
        };
        self.context.submit_until_final(&tx, has_ended).await
    }

    /// The rights that a token gives on this node: those of its grant, if that comes from the node's
    /// owner and holds now.
    pub(super) fn caller_of(&self, GrantToken(proof): &GrantToken) -> Result<Caller, ApiError> {
        let refuse = |reason: &dyn std::fmt::Display| {
            ApiError::new(Code::Unauthorized, format!("the token does not hold: {reason}")).next(
                "accept another grant with --api, or ask the owner of this node for a new one",
            )
        };
        let (ledger, HolderProof { chain, issued }) = (self.home().chain.ledger(), &proof.payload);
        proof.check(ledger.network()).map_err(|_| refuse(&"it is not signed for this network"))?;
        let owner = self.check_chain(&ledger, chain).map_err(|refusal| refuse(&refusal))?;
        let holder = ledger.check_signer(&proof.by, *issued).map_err(|refusal| refuse(&refusal))?;
        let grant = &chain.last().payload;
        if holder != ledger.principal(&grant.holder) {
            return Err(refuse(&Refusal::NotTheHolder(proof.by)));
        }
        if ledger.roster().node(&self.me()).map(|node| node.owner) != Some(owner) {
            return Err(refuse(&"its grant comes from another owner than this node's"));
        }
        Ok(Caller::of_grant(holder, grant.clone()))
    }
}
