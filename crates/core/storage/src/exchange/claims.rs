//! The blobs that are on their way to this node. A fetch claims a blob before it asks for it, and
//! other fetches wait for that claim.

use super::Refusal;
use concurrency::lock;
use identity::PublicKey;
use objects::Cid;
use std::{
    collections::HashMap,
    pin::pin,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

/// A claim lapses unless its fetch renews it within this time: a caller may stop polling.
pub(super) const CLAIM_LIFETIME: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Claims(Mutex<HashMap<Cid, Vec<Arc<Transfer>>>>);

/// The part of a claim that other fetches wait on.
pub(super) struct Transfer {
    source: PublicKey,
    renewed: Mutex<Instant>,
    /// Has no permits, and closes at the end.
    end: Semaphore,
    refusals: OnceLock<Vec<(PublicKey, Refusal)>>,
}

/// Dropping it wakes the fetches that wait.
pub(super) struct Claim<'a> {
    claims: &'a Claims,
    pub(super) cids: Vec<Cid>,
    transfer: Arc<Transfer>,
}

impl Claims {
    /// Claims the blobs that are not on their way from a peer that `waits_for` accepts. Also
    /// returns the others, each with its transfer.
    pub(super) fn claim(
        &self,
        cids: &[Cid],
        source: PublicKey,
        waits_for: impl Fn(&PublicKey) -> bool,
    ) -> (Claim<'_>, Vec<(Cid, Arc<Transfer>)>) {
        let transfer = Arc::new(Transfer {
            source,
            renewed: Mutex::new(Instant::now()),
            end: Semaphore::new(0),
            refusals: OnceLock::new(),
        });
        let mut claim = Claim { claims: self, cids: Vec::new(), transfer };
        let mut awaited = Vec::new();
        let mut all = lock(&self.0);
        for &cid in cids {
            let transfers = all.entry(cid).or_default();
            match transfers.iter().find(|other| !other.has_lapsed() && waits_for(&other.source)) {
                Some(other) => awaited.push((cid, other.clone())),
                None => {
                    transfers.push(claim.transfer.clone());
                    claim.cids.push(cid);
                }
            }
        }
        (claim, awaited)
    }
}

impl Transfer {
    fn has_lapsed(&self) -> bool {
        lock(&self.renewed).elapsed() >= CLAIM_LIFETIME
    }

    /// Waits for the end, or until the claim may have lapsed. Returns the refusals of a failure.
    pub(super) async fn wait(&self) -> &[(PublicKey, Refusal)] {
        let _ended_or_due = timeout(CLAIM_LIFETIME, self.end.acquire()).await;
        self.refusals.get().map_or(&[], Vec::as_slice)
    }
}

impl Claim<'_> {
    pub(super) async fn renew_during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            *lock(&self.transfer.renewed) = Instant::now();
            if let Ok(result) = timeout(CLAIM_LIFETIME / 5, &mut work).await {
                return result;
            }
        }
    }

    /// Spares the waiting fetches from finding out, one after the other, that a peer is dead.
    pub(super) fn fail(&self, refusals: &[(PublicKey, Refusal)]) {
        self.transfer.refusals.get_or_init(|| refusals.to_vec());
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let mut all = lock(&self.claims.0);
        for cid in &self.cids {
            let transfers = all.entry(*cid).or_default();
            transfers.retain(|other| !Arc::ptr_eq(other, &self.transfer));
            if transfers.is_empty() {
                all.remove(cid);
            }
        }
        self.transfer.end.close();
    }
}
