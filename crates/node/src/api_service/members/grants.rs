//! Lists and checks grants, and checks their tokens.

use crate::api_service::ApiService;
use api::{
    ApiError, Code, GrantInfo, GrantStatus, GrantToken,
    request::{
        Caller,
        list::{CheckGrants, GetRights, ListGrants},
    },
};
use concurrency::{block_in_place, lock};
use identity::{Digest, PublicKey, Signed, canonical};
use ledger::Refusal;
use node_core::{RoutesTo, errors::internal};
use protocol::fleet::{GrantChain, HolderProof};

const MAX_VERIFIED_TOKENS: usize = 1_024;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, GetRights {}, call| Box::pin(api.rights(call.caller)));
    routes.on(|api, CheckGrants { chains }, _| Box::pin(api.check_grants(chains)));
    routes.on(|api, ListGrants {}, _| Box::pin(api.list_grants()));
}

impl ApiService {
    pub(crate) fn kept_grants(&self) -> Result<Vec<GrantChain>, ApiError> {
        block_in_place(|| self.context.data.grants()).map_err(internal)
    }

    async fn list_grants(&self) -> Result<Vec<GrantInfo>, ApiError> {
        let chains = self.kept_grants()?;
        let statuses = self.check_grants(chains.clone()).await?;
        let describe = |(chain, status): (&GrantChain, GrantStatus)| {
            let grant = &chain.last().payload;
            GrantInfo {
                id: chain.id(),
                by: chain.last().by,
                may: grant.may.iter().map(ToString::to_string).collect(),
                labels: grant.labels.clone(),
                issued: grant.issued,
                until: grant.until,
                limits: grant.limits.clone(),
                status,
            }
        };
        Ok(chains.iter().zip(statuses).map(describe).collect())
    }

    async fn check_grants(&self, chains: Vec<GrantChain>) -> Result<Vec<GrantStatus>, ApiError> {
        let ledger = self.home().chain.ledger();
        let status = |chain: &GrantChain| GrantStatus {
            owner: ledger.principal(&chain.root_key()),
            holder: ledger.principal(&chain.last().payload.holder),
            refusal: self.refusal_of(chain),
            calls_left: None,
            bytes_left: None,
            spent: self
                .home()
                .cluster
                .read_local(|work| work.guests().spent(&chain.id()))
                .0
                .filter(|_| chain.check(ledger.network()).is_ok()),
            revoked: matches!(self.context.check_grants(chain), Err(Refusal::GrantRevoked(_))),
        };
        let owner = ledger.roster().owner_of(&self.me());
        let mut all: Vec<_> = chains.iter().map(status).collect();
        for (status, chain) in all.iter_mut().zip(&chains) {
            if status.refusal.is_none() && Some(status.owner) == owner {
                [status.calls_left, status.bytes_left] =
                    self.services.licence_left(&chain.last().payload).await?;
            }
        }
        Ok(all)
    }

    fn refusal_of(&self, chain: &GrantChain) -> Option<String> {
        match self.check_chain(chain) {
            Ok(()) => self.context.check_not_suspended(chain).err().map(String::from),
            Err(refusal) => Some(refusal.to_string()),
        }
    }

    fn check_chain(&self, chain: &GrantChain) -> Result<(), Refusal> {
        self.context.check_grants(chain)?;
        Ok(chain.check(self.home().chain.network())?)
    }

    /// The rights that a token gives on this node: those of its grant, if that comes from the node's
    /// owner and holds now.
    pub(crate) fn caller_of(&self, GrantToken(proof): &GrantToken) -> Result<Caller, ApiError> {
        let (network, chain) = (self.home().chain.network(), &proof.payload.chain);
        let digest = Digest::plain(&canonical::encode(proof));
        let is_new = !lock(&self.verified_tokens).contains(&digest);
        if is_new {
            proof.check(network).map_err(|_| refuse("it is not signed for this network"))?;
        }
        let holder = self.holder_of(proof)?;
        // This costs most, so it comes last. It stops at the first forged signature, and so compares
        // only rights that the owner or a holder has signed.
        if is_new {
            chain.check(network).map_err(refuse)?;
            let mut verified = lock(&self.verified_tokens);
            if verified.len() >= MAX_VERIFIED_TOKENS {
                verified.clear();
            }
            verified.insert(digest);
        }
        // Passing a grant on to a new key must not lift the limit.
        let ledger = self.home().chain.ledger();
        let mut holders = chain.grants().iter().map(|it| ledger.principal(&it.payload.holder));
        let is_observed = holders.any(|it| self.context.restrictions.of(&it).is_limited);
        Ok(Caller::of_grant(holder, chain.last().payload.clone())
            .observed(is_observed)
            .with_chain(chain))
    }

    /// The checks of a token whose results can change. None of them verifies a signature.
    fn holder_of(&self, proof: &Signed<HolderProof>) -> Result<PublicKey, ApiError> {
        let HolderProof { chain, issued } = &proof.payload;
        let owner = self.context.check_grants(chain).map_err(refuse)?;
        let ledger = self.home().chain.ledger();
        let holder = ledger.check_signer(&proof.by, *issued).map_err(refuse)?;
        if holder != ledger.principal(&chain.last().payload.holder) {
            return Err(refuse(Refusal::NotTheHolder(proof.by)));
        }
        if ledger.roster().owner_of(&self.me()) != Some(owner) {
            return Err(refuse("its grant was not given by this node's owner"));
        }
        self.context.check_not_suspended(chain).map_err(|reason| {
            ApiError::new(Code::Unauthorized, reason)
                .next("wait until the quarantine ends, or ask the owner of this node to lift it")
        })?;
        Ok(holder)
    }

    /// Checks a token again at each block, revocation and judgement on this node, and at its expiry.
    pub(crate) async fn token_ended(&self, GrantToken(proof): GrantToken) -> ApiError {
        let mut head = self.home().chain.head();
        let mut revocations = self.context.watch_revocations();
        let mut restrictions = self.context.restrictions.watch();
        let expiry = proof.payload.chain.last().payload.until.after_ms(1);
        loop {
            if let Err(reason) = self.holder_of(&proof) {
                return reason;
            }
            let changed = tokio::select! {
                changed = head.changed() => changed,
                changed = revocations.changed() => changed,
                changed = restrictions.changed() => changed,
                () = self.home().clock.until(expiry) => Ok(()),
            };
            if let Err(error) = changed {
                return internal(error);
            }
        }
    }
}

fn refuse(reason: impl std::fmt::Display) -> ApiError {
    ApiError::new(Code::Unauthorized, format!("the token is not valid: {reason}"))
        .next("accept another grant with --api, or ask the owner of this node for a new one")
}
