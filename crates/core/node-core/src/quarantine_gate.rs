//! Refuses reads by quarantined nodes, except for shards, audits, verdicts and witnesses.
//!
//! Auditors, judges and witnesses get the inputs of a task, or an author could stop them with a
//! block. Shards stay readable, so that a quarantine loses nobody's data. After a start, other
//! owners wait until this node knows whom its owner has quarantined.

use crate::{chain::Chain, restrictions::Restrictions};
use cluster::Cluster;
use concurrency::lock;
use identity::PublicKey;
use ledger::{DisputeRecord, Ledger};
use objects::Cid;
use protocol::{Height, port::Answer};
use std::{
    collections::HashSet,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};
use storage::{
    erasure::{self, ShardManager},
    exchange::Serve,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use work::Work;

/// The pause after listing the shards, as a multiple of the time that it took.
const PAUSE_FACTOR: u32 = 10;
/// The pause after a failed listing.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Adds the quarantine to the gate of an exchange.
pub struct QuarantineGate {
    inner: Arc<dyn Serve>,
    me: PublicKey,
    chain: Chain,
    restrictions: Restrictions,
    /// Starts later than the exchange.
    cluster: OnceLock<Cluster<Work>>,
    /// Listed only while somebody is quarantined.
    shards: watch::Sender<Option<HashSet<Cid>>>,
    /// The result of [`checkers`], and the height for which it holds.
    checkers: Mutex<(Height, HashSet<PublicKey>)>,
}

impl QuarantineGate {
    pub fn new(
        inner: Arc<dyn Serve>,
        me: PublicKey,
        chain: Chain,
        restrictions: Restrictions,
    ) -> Self {
        let checkers = Mutex::new((Height(0), HashSet::new()));
        Self {
            inner,
            me,
            chain,
            restrictions,
            cluster: OnceLock::new(),
            shards: watch::Sender::new(None),
            checkers,
        }
    }

    /// Names the cluster whose jobs may ask for witnesses.
    pub fn attach(&self, cluster: &Cluster<Work>) {
        self.cluster.get_or_init(|| cluster.clone());
    }

    /// Keeps the list of shards current.
    ///
    /// # Errors
    /// If the node is stopping.
    pub async fn follow_shards(self: Arc<Self>, manager: ShardManager) -> anyhow::Result<()> {
        let mut restrictions = self.restrictions.watch();
        let mut placements = manager.changes();
        loop {
            let began = Instant::now();
            let mut has_failed = false;
            if self.restrictions.excludes_anybody() {
                let listing = manager.pinned_blocks().await;
                has_failed = listing.is_err();
                self.note_shards(listing);
            } else {
                self.shards.send_replace(None);
            }
            sleep(began.elapsed() * PAUSE_FACTOR).await;
            tokio::select! {
                () = sleep(RETRY_PAUSE), if has_failed => {}
                changed = restrictions.changed() => changed?,
                changed = placements.changed() => changed?,
            }
        }
    }

    /// A failed listing leaves the last list in force, or an empty one.
    fn note_shards(&self, listing: Result<HashSet<Cid>, erasure::Error>) {
        self.shards.send_modify(|shards| match listing {
            Ok(blocks) => *shards = Some(blocks),
            Err(error) => {
                tracing::warn!(%error, "cannot list the shards that quarantined nodes may read");
                shards.get_or_insert_default();
            }
        });
    }

    fn is_shard(&self, cid: &Cid) -> bool {
        self.shards.borrow().as_ref().is_some_and(|shards| shards.contains(cid))
    }

    /// Whether the peer is quarantined, or still could be. An owner never quarantines itself, and
    /// has no judgement of IPFS peers.
    fn may_be_quarantined(&self, peer: &PublicKey) -> bool {
        if self.restrictions.is_known() {
            return self.restrictions.of(peer).is_excluded;
        }
        let is_member = self.chain.ledger().roster().owner_of(peer).is_some();
        is_member && !self.chain.has_same_owner(peer, &self.me)
    }

    fn is_witness(&self, peer: &PublicKey) -> bool {
        let Some(owner) = self.chain.ledger().roster().owner_of(peer) else { return false };
        let Some(cluster) = self.cluster.get() else { return false };
        cluster.read_if_attached(|work| work.awaits_witness(&owner))
    }

    fn is_checker(&self, peer: &PublicKey) -> bool {
        let ledger = self.chain.ledger();
        let (height, nodes) = &mut *lock(&self.checkers);
        if *height != ledger.tip().height {
            *height = ledger.tip().height;
            *nodes = checkers(&ledger);
        }
        nodes.contains(peer)
    }
}

impl Serve for QuarantineGate {
    fn may_serve(&self, peer: PublicKey, cid: &Cid) -> bool {
        let is_allowed = !self.may_be_quarantined(&peer)
            || self.is_shard(cid)
            || self.is_checker(&peer)
            || self.is_witness(&peer);
        is_allowed && self.inner.may_serve(peer, cid)
    }

    fn ready(&self, peer: PublicKey) -> Answer<'_, ()> {
        Box::pin(async move {
            let mut restrictions = self.restrictions.watch();
            let mut shards = self.shards.subscribe();
            while self.may_be_quarantined(&peer) && shards.borrow_and_update().is_none() {
                let changed = tokio::select! {
                    changed = restrictions.changed() => changed,
                    changed = shards.changed() => changed,
                };
                changed.expect("the gate holds both senders");
            }
        })
    }
}

/// The nodes from which the ledger awaits an audit or a ruling.
fn checkers(ledger: &Ledger) -> HashSet<PublicKey> {
    let mut nodes = HashSet::new();
    for audit in ledger.pending_audits() {
        nodes.extend(audit.auditors.iter().filter(|node| !audit.answered.contains(node)).copied());
    }
    if ledger.disputes().any(DisputeRecord::is_open) {
        nodes.extend(ledger.validators().iter().copied());
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restrictions::Treatment;
    use futures::FutureExt;
    use identity::{NetworkId, SecretKey, Signed};
    use objects::Codec;
    use protocol::{Founder, Genesis, Params, Time, port::BlobError};

    fn key(seed: u8) -> SecretKey {
        SecretKey::from_seed([seed; 32])
    }

    /// The gate of node 101, which has just started. Nodes 102 and 103 have other owners.
    async fn starting_gate() -> QuarantineGate {
        let founders = (1..=3).map(|owner| {
            let node = key(100 + owner).public();
            let founder = Founder { node, name: format!("owner {owner}"), addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key(owner))
        });
        let genesis =
            Genesis::found("gate".into(), Time(1), founders.collect(), 1, Params::default());
        let chain = Chain::in_memory(genesis.unwrap()).await;
        let open = Arc::new(|_: PublicKey, _: &Cid| true);
        QuarantineGate::new(open, key(101).public(), chain, Restrictions::pending())
    }

    fn quarantine(gate: &QuarantineGate, node: u8) {
        let treatment = Treatment { is_excluded: true, ..Treatment::default() };
        gate.restrictions.set([(key(node).public(), treatment)].into());
    }

    fn cid(content: &str) -> Cid {
        Cid::of(Codec::Raw, content.as_bytes())
    }

    fn serves(gate: &QuarantineGate, node: u8, content: &str) -> bool {
        gate.may_serve(key(node).public(), &cid(content))
    }

    fn has_ended(wait: &mut Answer<'_, ()>) -> bool {
        wait.now_or_never().is_some()
    }

    #[tokio::test]
    async fn other_owners_wait_for_the_judgement_after_a_start() {
        let gate = starting_gate().await;
        for own_or_stranger in [101, 50] {
            assert!(has_ended(&mut gate.ready(key(own_or_stranger).public())));
            assert!(serves(&gate, own_or_stranger, "input"));
        }
        let [mut liar, mut honest] = [102, 103].map(|node| gate.ready(key(node).public()));
        assert!(!has_ended(&mut liar) && !has_ended(&mut honest));
        assert!(!serves(&gate, 102, "input"));

        quarantine(&gate, 102);
        assert!(has_ended(&mut honest) && serves(&gate, 103, "input"));
        assert!(!has_ended(&mut liar), "it may be asking for a shard");
        gate.note_shards(Ok([cid("shard")].into()));
        assert!(has_ended(&mut liar));
        assert!(serves(&gate, 102, "shard") && !serves(&gate, 102, "input"));
    }

    #[tokio::test]
    async fn a_failed_listing_of_shards_opens_no_other_block() {
        let gate = starting_gate().await;
        let failure = || Err(BlobError::Io("the disk fails".into()).into());
        quarantine(&gate, 102);
        gate.note_shards(failure());
        assert!(has_ended(&mut gate.ready(key(102).public())));
        assert!(!serves(&gate, 102, "input") && serves(&gate, 103, "input"));

        gate.note_shards(Ok([cid("shard")].into()));
        gate.note_shards(failure());
        assert!(serves(&gate, 102, "shard") && !serves(&gate, 102, "input"));
    }
}
