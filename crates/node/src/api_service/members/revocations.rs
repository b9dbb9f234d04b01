//! Takes revocations of grants, from the owner and within a quota from holders.

use crate::api_service::ApiService;
use api::{
    ApiError, Code,
    request::list::{EndGrant, RevokeGrant},
};
use concurrency::lock;
use futures::FutureExt;
use identity::{Digest, PublicKey, Signed};
use ledger::{Ledger, Refusal};
use node_core::{RoutesTo, errors::refused, grant_has_ended};
use protocol::{
    DAY_MS, Time, Tx,
    fleet::{FleetTx, Grant, Permission, Revocation},
};
use std::{collections::BTreeMap, sync::Mutex};

/// Revocations that the holders below one grant of the owner can send in a day.
const DAILY_REVOCATIONS: u32 = 64;

/// For each grant of the owner, when its day began and the revocations since.
#[derive(Default)]
pub(crate) struct RevocationQuota(Mutex<BTreeMap<Digest, (Time, u32)>>);

impl RevocationQuota {
    fn charge(&self, grant: Digest, now: Time) -> Result<(), ApiError> {
        let mut all = lock(&self.0);
        all.retain(|_, (began, _)| now.since_ms(*began) < DAY_MS);
        let (_, count) = all.entry(grant).or_insert((now, 0));
        if *count >= DAILY_REVOCATIONS {
            let message = format!("a grant allows {DAILY_REVOCATIONS} revocations in a day");
            return Err(ApiError::new(Code::Busy, message)
                .next("ask the owner of the node to revoke it, or try again tomorrow"));
        }
        *count += 1;
        Ok(())
    }
}

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, RevokeGrant { revocation }, call| {
        api.revoke_grant(revocation, call.caller.holder()).boxed()
    });
    routes.on(|api, EndGrant { id }, _| api.end_grant(id).boxed());
}

impl ApiService {
    async fn end_grant(&self, id: Digest) -> Result<(), ApiError> {
        let chain = self.kept_grants()?.into_iter().find(|chain| chain.id() == id);
        let chain = chain.ok_or_else(|| {
            ApiError::new(Code::NotFound, format!("this machine has no grant {id}"))
                .next("revoke it on the machine where you gave it")
        })?;
        let (_, key) = self.context.owner_key()?;
        let revocation = Signed::new(Revocation { chain }, self.home().chain.network(), &key);
        self.revoke_grant(revocation, None).await
    }

    async fn revoke_grant(
        &self,
        revocation: Signed<Revocation>,
        holder: Option<PublicKey>,
    ) -> Result<(), ApiError> {
        let (ledger, chain) = (self.home().chain.ledger(), &revocation.payload.chain);
        let owner = ledger.roster().owner_of(&self.me());
        let is_own = owner == Some(ledger.principal(&chain.root_key()));
        if holder.is_some_and(|holder| !is_own || holder != ledger.principal(&revocation.by)) {
            let message = "your grant does not allow revoking the grants of others";
            return Err(ApiError::new(Code::Unauthorized, message)
                .next("ask whoever gave that grant to revoke it"));
        }
        chain.check_size().map_err(refused)?;
        let tx = Tx::from(FleetTx::Revoke(revocation.clone()));
        let checked = self.home().chain.check(&tx);
        checked.map_err(|error| ApiError::new(Code::BadSignature, error.to_string()))?;
        let allows_jobs = chain.last().payload.allows(&Permission::Submit);
        if grant_has_ended(&ledger, chain) {
            // Its jobs go on if it has ended elsewhere, or while this cluster had no leader.
            if allows_jobs && holder.is_none() {
                self.stop_guest_jobs(chain.id()).await;
            }
            return Ok(());
        }
        check_issuer(&ledger, &revocation).map_err(refused)?;
        if holder.is_some() {
            self.revocation_quota.charge(Grant::id(&chain.grants()[0]), self.home().clock.now())?;
        }
        self.context.revoke_here(revocation.clone(), holder.is_none()).await?;
        if allows_jobs {
            self.stop_guest_jobs(chain.id()).await;
        }
        let done = self.context.submit_until_final(&tx, |ledger| grant_has_ended(ledger, chain));
        done.await.map_err(|error| {
            let message = format!(
                "this node refuses the grant from now on, and keeps submitting the revocation. \
                 Other nodes do not have it yet: {}",
                error.message
            );
            ApiError { message, ..error }
        })
    }
}

/// Checks that the signer may revoke the chain. The ledger's own check also depends on its rules and
/// its free space, and neither may keep a grant alive on this node.
fn check_issuer(ledger: &Ledger, revocation: &Signed<Revocation>) -> Result<(), Refusal> {
    let chain = &revocation.payload.chain;
    chain.check_revocable()?;
    ledger.check_grants(chain, ledger.tip().time)?;
    let by = ledger.check_signer(&revocation.by, Time(u64::MAX))?;
    if chain.grants().iter().any(|grant| ledger.principal(&grant.by) == by) {
        return Ok(());
    }
    Err(Refusal::NotTheIssuer(revocation.by))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_grant_has_its_own_daily_quota() {
        let quota = RevocationQuota::default();
        let taken = |grant, now| {
            (0..100).filter(|_| quota.charge(Digest([grant; 32]), Time(now)).is_ok()).count()
        };
        assert_eq!([taken(1, 0), taken(2, 0), taken(1, 9), taken(1, DAY_MS)], [64, 64, 0, 64]);
    }
}
