//! Revocations that hold on this node before the ledger has them. The node keeps them on its disk,
//! and submits them until they are final.

use super::NodeContext;
use crate::errors::internal;
use api::{ApiError, Code};
use concurrency::blocking;
use data_dir::DataDir;
use identity::{Digest, PublicKey, Signed};
use ledger::{Ledger, Refusal};
use protocol::{
    Tx,
    fleet::{FleetTx, Grant, GrantChain, Revocation},
};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::watch;

/// Holders of grants can use half of this limit.
const MAX_PENDING: usize = 2_048;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Revocations that one round submits.
const BATCH: usize = 16;

/// By the id of the grant.
pub(super) type Pending = BTreeMap<Digest, Signed<Revocation>>;

pub(super) fn load(data: &DataDir) -> anyhow::Result<watch::Sender<Pending>> {
    let stored = data.revocations()?.into_iter();
    Ok(watch::Sender::new(stored.map(|it| (it.payload.chain.id(), it)).collect()))
}

/// Whether the ledger refuses a chain for good.
pub fn grant_has_ended(ledger: &Ledger, chain: &GrantChain) -> bool {
    matches!(
        ledger.check_grants(chain, ledger.tip().time),
        Err(Refusal::GrantRevoked(_)
            | Refusal::GrantExpired { .. }
            | Refusal::ReplacedKey(_)
            | Refusal::Expelled(_))
    )
}

const SUSPENDED: &str = "the grant is suspended, because its issuer has quarantined a holder";

impl NodeContext {
    /// Checks that a chain holds now on this node, and returns the owner from whom it comes. The
    /// caller checks its signatures.
    pub fn check_grants(&self, chain: &GrantChain) -> Result<PublicKey, Refusal> {
        chain.check_size()?;
        // The ledger is read second, because a revocation leaves the pending ones once it is there.
        let mut ids = chain.grants().iter().map(Grant::id);
        if let Some(id) = ids.find(|id| self.revocations.borrow().contains_key(id)) {
            return Err(Refusal::GrantRevoked(id));
        }
        let ledger = self.home.chain.ledger();
        ledger.check_grants(chain, ledger.next_time(self.home.clock.now()))
    }

    /// Refuses a grant of this node's owner while one of its holders is quarantined. Passing the
    /// grant on does not help. The ledger cannot check this, because each owner judges for itself.
    pub fn check_not_suspended(&self, chain: &GrantChain) -> Result<(), &'static str> {
        let ledger = self.home.chain.ledger();
        let mut holders = chain.grants().iter().map(|it| ledger.principal(&it.payload.holder));
        let is_suspended = holders.any(|holder| self.restrictions.of(&holder).is_excluded)
            && ledger.roster().owner_of(&self.me()) == Some(ledger.principal(&chain.root_key()));
        if is_suspended { Err(SUSPENDED) } else { Ok(()) }
    }

    pub fn watch_revocations(&self) -> watch::Receiver<Pending> {
        self.revocations.subscribe()
    }

    /// Ends a grant on this node, durably. The caller has checked the revocation.
    pub async fn revoke_here(
        &self,
        revocation: Signed<Revocation>,
        by_owner: bool,
    ) -> Result<(), ApiError> {
        let limit = if by_owner { MAX_PENDING } else { MAX_PENDING / 2 };
        if self.revocations.borrow().len() >= limit {
            let message = format!("{limit} revocations are waiting for the ledger already");
            return Err(ApiError::new(Code::Busy, message).next("see why with: polity doctor"));
        }
        let (data, pending) = (self.data.clone(), self.revocations.clone());
        // Both steps happen even if the client leaves, and the grant ends even if the disk is full.
        let revoke = move || {
            let stored = data.keep_revocation(&revocation);
            pending.send_modify(|all| drop(all.insert(revocation.payload.chain.id(), revocation)));
            stored
        };
        blocking(revoke).await.map_err(internal)?.map_err(internal)
    }

    /// Runs as long as the node does.
    pub async fn submit_revocations(self) -> anyhow::Result<()> {
        let mut changes = self.watch_revocations();
        let mut offset = 0;
        loop {
            drop(changes.wait_for(|pending| !pending.is_empty()).await?);
            // The request that brought a revocation submits it first.
            tokio::time::sleep(RETRY_INTERVAL).await;
            let batch: Vec<_> =
                changes.borrow().values().skip(offset).take(BATCH).cloned().collect();
            offset = if batch.len() == BATCH { offset + BATCH } else { 0 };
            for revocation in batch {
                if let Err(error) = self.submit_or_forget(revocation).await {
                    tracing::debug!(%error, "a revocation stays pending");
                }
            }
        }
    }

    async fn submit_or_forget(&self, mut revocation: Signed<Revocation>) -> anyhow::Result<()> {
        let ledger = self.home.chain.ledger();
        if grant_has_ended(&ledger, &revocation.payload.chain) {
            let grant = revocation.payload.chain.id();
            self.data.remove_revocation(grant)?;
            self.revocations.send_modify(|pending| drop(pending.remove(&grant)));
            return Ok(());
        }
        // The ledger takes it only under the present key, which may have changed meanwhile.
        if let Ok((owner, key)) = self.owner_key()
            && key.public() != revocation.by
            && ledger.principal(&revocation.by) == owner
        {
            revocation = Signed::new(revocation.payload, ledger.network(), &key);
        }
        let tx = Tx::from(FleetTx::Revoke(revocation));
        ledger.check_tx(&*self.home.chain.check(&tx)?, self.home.clock.now())?;
        (self.home.submit)(tx).await.map_err(anyhow::Error::msg)
    }
}
