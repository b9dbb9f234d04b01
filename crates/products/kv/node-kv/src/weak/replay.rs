//! Takes the owner's provisional writes to the ledger, whichever node made them, and cleans up.

use super::{
    hybrid::{HybridKeys, all_keys},
    provisional::{HybridKey, Recorded, Verdict, verdict_key},
};
use crate::Kv;
use api::{ApiError, Code, kv::Consistency};
use identity::PublicKey;
use protocol::kv::{Action, Change, MAX_CHANGES, Operation, Prefixes, Rejection, Selection};
use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until};

/// New records start a round at most this often.
const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// The pause after the ledger had no room for a replay.
const FULL_PAUSE: Duration = Duration::from_secs(10);
/// How long after the start, and then how often, a node removes old verdicts.
const FIRST_PRUNING: Duration = Duration::from_secs(60);
const PRUNING_PAUSE: Duration = Duration::from_secs(3_600);
/// The peers that are asked for missing records before a replay.
const ASKED_PEERS: usize = 8;

impl Kv {
    pub(crate) async fn replay_regularly(self: Arc<Self>) -> anyhow::Result<()> {
        let mut records = self.catalog.watch_keys();
        let mut next_pruning = Instant::now() + FIRST_PRUNING;
        loop {
            records.mark_unchanged();
            if Instant::now() >= next_pruning {
                next_pruning = Instant::now() + PRUNING_PAUSE;
                if let Err(error) = self.prune_verdicts().await {
                    tracing::debug!(%error, "old verdicts on provisional writes stay for now");
                }
            }
            let settled = self.settle().await;
            sleep(ROUND_PAUSE).await;
            match settled {
                Ok(()) => tokio::select! {
                    changed = records.changed() => changed?,
                    () = self.weak.cut_off.notified() => {}
                    () = sleep_until(next_pruning) => {}
                },
                Err(error) if error.code == Code::Unavailable => {
                    tracing::debug!(%error, "hybrid keys wait for the ledger");
                }
                Err(error) => {
                    tracing::warn!(%error, "provisional writes cannot be replayed yet");
                    sleep(FULL_PAUSE).await;
                }
            }
        }
    }

    /// Finds out whether the ledger answers again, replays all waiting writes, and deletes the records
    /// of those that have won.
    async fn settle(&self) -> Result<(), ApiError> {
        // A node that is not admitted has no records of its own.
        let Ok(owner) = self.owner() else { return Ok(()) };
        let all = all_keys();
        if self.weak.is_cut_off.load(SeqCst) || self.hybrid_keys(owner, &all).has_waiting() {
            let fresh = self.fresh_ledger().await;
            self.weak.is_cut_off.store(fresh.is_err(), SeqCst);
            fresh?;
            self.replay(owner, &all).await?;
        }
        let won = self.hybrid_keys(owner, &all).deletions(|verdict| verdict != Verdict::Lost);
        self.write_records(won).await.map(drop)
    }

    /// Returns when the ledger has a verdict on every write of these keys. Each round takes a block, and
    /// is rejected only if another write has changed one of its keys.
    pub(super) async fn replay(&self, owner: PublicKey, keys: &Selection) -> Result<(), ApiError> {
        loop {
            let state = self.hybrid_keys(owner, keys);
            if !state.has_waiting() {
                return Ok(());
            }
            let may_lack_records = state.written().any(HybridKey::may_lack_records);
            if may_lack_records {
                self.catalog.reconcile_with_some(ASKED_PEERS).await;
            }
            // A verdict needs every block that the writers and the deleters of these records had.
            let writes = self.provisional_writes(owner, keys);
            let ledger = self.fresh_ledger().await?;
            let changes = next_changes(&HybridKeys::new(owner, writes, &ledger));
            if changes.is_empty() {
                continue;
            }
            match self.write_ledger(Operation::Write(changes)).await?.0 {
                Ok(_) | Err(Rejection::StaleVersion(..) | Rejection::Rerouted) => {}
                Err(rejection) => return Err(self.rejected(rejection)),
            }
        }
    }

    async fn prune_verdicts(&self) -> Result<(), ApiError> {
        let removals = old_verdicts(&self.hybrid_keys(self.owner()?, &all_keys()));
        for batch in removals.chunks(MAX_CHANGES) {
            let (outcome, _) = self.write_ledger(Operation::Write(batch.to_vec())).await?;
            outcome.map_err(|rejection| self.rejected(rejection))?;
        }
        Ok(())
    }
}

fn next_changes(state: &HybridKeys) -> Vec<Change> {
    let mut changes = Vec::new();
    for key in state.written() {
        let prefix = state.table.prefixes().find(key.key);
        let is_hybrid = matches!(prefix, Some((_, Consistency::Hybrid)));
        changes.extend(key.replay(MAX_CHANGES - changes.len(), is_hybrid));
    }
    changes
}

/// Removes the verdicts whose time is up and whose records are gone.
fn old_verdicts(state: &HybridKeys) -> Vec<Change> {
    let writes = state.written().flat_map(|key| key.writes);
    let needed: BTreeSet<_> = writes.map(|write| verdict_key(write.id)).collect();
    let mut all = state.table.view().list(Prefixes::REPLAYED, "", usize::MAX).0;
    all.retain(|entry| Recorded::parse(entry).is_some_and(|it| it.kept_until < state.now));
    all.retain(|entry| !needed.contains(&entry.key));
    let removals = all.into_iter().map(|entry| Change {
        if_version: Some(entry.version),
        ..Change::new(entry.key.clone(), Action::Remove)
    });
    removals.collect()
}
