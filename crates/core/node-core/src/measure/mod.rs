//! Measures the hardware and speed of this machine, and signs them in profiles: one for the node
//! and one for each further executor in this process.

mod machine;

pub use machine::memory_bytes;

use crate::chain::Chain;
use anyhow::Context;
use execution::Engine;
use futures::FutureExt;
use identity::{PublicKey, SecretKey, Signed};
use protocol::{Height, Profile, Speed, lending::Offer, port::Clock};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};
use storage::Store;
use tokio::sync::{Notify, watch};

/// The disk is only measured with at least this much free space.
const MIN_DISK_BYTES: u64 = 16 << 20;
/// Pause before a profile is updated, because free space changes.
const REFRESH_MS: u64 = 600_000;
const MIN_PAUSE_MS: u64 = 60_000;

/// Parts of the node that the measurement uses.
pub struct Parts {
    /// The keys of the node and of its further executors.
    pub keys: Vec<SecretKey>,
    pub chain: Chain,
    pub clock: Arc<dyn Clock>,
    pub engine: Arc<Engine>,
    pub store: Store,
    /// The directory of the store, on the disk that is measured.
    pub dir: PathBuf,
    pub labels: BTreeMap<String, String>,
    pub price: u64,
    /// Number of programs that can run at the same time.
    pub cores: u16,
    /// Reads the names of the GPUs that boxes can get.
    pub box_gpus: Box<dyn Fn() -> Vec<String> + Send + Sync>,
    /// What the node lends to other owners.
    pub offers: watch::Receiver<Vec<Offer>>,
}

/// The last measured profiles of this process. Cheap to clone.
#[derive(Clone)]
pub struct OwnProfiles {
    profiles: watch::Receiver<Vec<Signed<Profile>>>,
    requested: Arc<Notify>,
}

impl OwnProfiles {
    /// Profiles that never change.
    pub fn of(profiles: Vec<Signed<Profile>>) -> Self {
        Self { profiles: watch::channel(profiles).1, requested: Arc::default() }
    }

    /// The profile of one node of this process; `None` before the first measurement.
    pub fn profile(&self, node: &PublicKey) -> Option<Signed<Profile>> {
        self.profiles.borrow().iter().find(|profile| profile.by == *node).cloned()
    }

    /// All profiles, now and whenever they change.
    pub fn watch(&self) -> watch::Receiver<Vec<Signed<Profile>>> {
        self.profiles.clone()
    }

    /// Requests a new measurement, because outcomes disagree with the profile. Measurements have a
    /// minimum pause, regardless of the number of requests.
    pub(crate) fn request_measurement(&self) {
        self.requested.notify_one();
    }
}

/// Starts to measure in the background. The measurement runs as the returned future, which ends
/// with the node.
pub fn start(parts: Parts) -> (impl Future<Output = anyhow::Result<()>>, OwnProfiles) {
    let (publish, profiles) = watch::channel(Vec::new());
    let requested = Arc::new(Notify::new());
    let own = OwnProfiles { profiles, requested };
    let requests = own.clone();
    let (chain, keys) = (parts.chain.clone(), parts.keys.clone());
    let measuring = async move {
        tokio::select! {
            ended = parts.run(&requests.requested, &publish) => ended,
            () = measure_after_disputes(&chain, &keys, &requests) => Ok(()),
        }
    };
    (measuring, own)
}

impl Parts {
    async fn run(
        self,
        requested: &Notify,
        publish: &watch::Sender<Vec<Signed<Profile>>>,
    ) -> anyhow::Result<()> {
        let mut speed = self.speed().await?;
        let mut published: Option<Profile> = None;
        let mut offers = self.offers.clone();
        let mut minimum_pause = self.clock.pause(MIN_PAUSE_MS).shared();
        loop {
            let refresh = self.clock.pause(REFRESH_MS);
            offers.mark_unchanged();
            let profile = self.profile(speed).await;
            if published.as_ref().is_none_or(|before| is_significant_change(before, &profile)) {
                publish.send_replace(self.sign(&profile));
                published = Some(profile);
            }
            let measurement_is_due = async {
                minimum_pause.clone().await;
                requested.notified().await;
            };
            tokio::select! {
                () = measurement_is_due => {
                    speed = self.speed().await?;
                    minimum_pause = self.clock.pause(MIN_PAUSE_MS).shared();
                }
                Ok(()) = offers.changed() => {}
                () = refresh => {}
            }
        }
    }

    /// Measures the speed of this machine. This takes one core about 0.2 seconds while the node
    /// works.
    async fn speed(&self) -> anyhow::Result<Option<Speed>> {
        // The rest of a nearly full disk is reserved for the journals.
        let has_space = self.disk_bytes().await >= MIN_DISK_BYTES;
        let (engine, dir) = (self.engine.clone(), self.dir.clone());
        let dir = has_space.then_some(dir);
        let measured = tokio::task::spawn_blocking(move || engine.measure(dir.as_deref()));
        match measured.await.context("measuring this machine")? {
            Ok(speed) => {
                tracing::info!(?speed, "measured the speed of this machine");
                Ok(Some(speed))
            }
            Err(error @ execution::Error::KnownAnswer { .. }) => Err(error.into()),
            Err(error) => {
                tracing::warn!(%error, "this machine cannot be measured");
                Ok(None)
            }
        }
    }

    /// Bytes that the store may still use; 0 if the store does not answer, which other parts of the
    /// node report.
    async fn disk_bytes(&self) -> u64 {
        let status = self.store.status().await;
        status.map_or(0, |status| status.free_bytes.saturating_sub(status.reserve_bytes))
    }

    async fn profile(&self, speed: Option<Speed>) -> Profile {
        let disk_bytes = self.disk_bytes().await;
        Profile {
            labels: self.labels.clone(),
            arch: std::env::consts::ARCH.into(),
            cores: self.cores,
            memory_bytes: machine::memory_bytes(),
            disk_bytes,
            gpus: machine::gpus(&(self.box_gpus)()),
            speed,
            price: self.price,
            offers: self.offers.borrow().clone(),
            at: self.clock.now(),
        }
    }

    fn sign(&self, profile: &Profile) -> Vec<Signed<Profile>> {
        let network = self.chain.network();
        self.keys.iter().map(|key| Signed::new(profile.clone(), network, key)).collect()
    }
}

/// Whether a profile changed enough to influence how homes choose workers. Every member of a
/// cluster stores each update, so small changes are not published.
fn is_significant_change(before: &Profile, now: &Profile) -> bool {
    let disk = before.disk_bytes.abs_diff(now.disk_bytes) > before.disk_bytes / 8;
    disk || Profile { at: now.at, disk_bytes: now.disk_bytes, ..before.clone() } != *now
}

/// Requests a new measurement when a new dispute involves a node of this process.
async fn measure_after_disputes(chain: &Chain, keys: &[SecretKey], own: &OwnProfiles) {
    let nodes: Vec<_> = keys.iter().map(SecretKey::public).collect();
    let mut head = chain.head();
    let mut last_height = chain.ledger().tip().height;
    while head.changed().await.is_ok() {
        head.borrow_and_update();
        let ledger = chain.ledger();
        let is_involved = |claims: &[(PublicKey, protocol::OutcomeDigest)]| {
            claims.iter().any(|(node, _)| nodes.contains(node))
        };
        let is_new = |opened: Height| opened > last_height;
        if ledger.disputes().any(|dispute| is_new(dispute.opened) && is_involved(&dispute.claims)) {
            own.request_measurement();
        }
        last_height = ledger.tip().height;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::Time;

    #[test]
    fn only_significant_changes_are_published() {
        let before = Profile { cores: 4, disk_bytes: 800, at: Time(1), ..Profile::default() };
        let later = Profile { at: Time(2), disk_bytes: 750, ..before.clone() };
        assert!(!is_significant_change(&before, &later));
        assert!(is_significant_change(&before, &Profile { disk_bytes: 600, ..later.clone() }));
        assert!(is_significant_change(&before, &Profile { cores: 8, ..later.clone() }));
        let speed = Some(Speed { mflops: 1, ..Speed::default() });
        assert!(is_significant_change(&before, &Profile { speed, ..later }));
    }
}
