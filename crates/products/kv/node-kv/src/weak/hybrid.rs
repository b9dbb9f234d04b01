//! Reads hybrid keys, and writes them to the ledger or provisionally.
//!
//! A write goes only one of the two ways, and a fresh block decides which before anything is sent. So
//! a provisional write has no earlier attempt that could still apply.

use super::{
    provisional::{HybridKey, ProvisionalWrite, Verdict},
    records::{self, RecordChange},
    short_id, value_of,
};
use crate::{
    Kv, QUORUM_TIMEOUT,
    errors::{SEE_DOCTOR, check},
    ledger_txs::outcome_of,
    random_id,
    route::Route,
};
use api::{
    ApiError, Code,
    kv::{Consistency, Guarantee, KeyInfo},
};
use catalog::CheckedRecord;
use identity::PublicKey;
use ledger::{KvTable, Ledger, WriteStatus};
use node_catalog::{pack, unpack};
use protocol::{
    Time,
    kv::{Action, Change, LedgerWrite, Limits, Operation, Selection},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};
use tokio::time::timeout;

/// A request waits for a block this long, and for [`MISSED_LEADERS`] leaders that do not answer.
const BLOCK_TIMEOUT_MS: u64 = 1_500;
const MISSED_LEADERS: u64 = 4;
/// An owner's writes that wait or are shown as lost. Their verdicts take a quarter of its room on the
/// ledger.
const MAX_PROVISIONAL_WRITES: usize = 2_000;

/// Provisional writes by their keys.
pub(super) type Writes = BTreeMap<String, Vec<ProvisionalWrite>>;

/// Some hybrid keys of one owner.
pub(super) struct HybridKeys {
    owner: PublicKey,
    writes: Writes,
    pub(super) table: KvTable,
    pub(super) now: Time,
}

impl HybridKeys {
    /// The ledger must be read after the writes: a record is deleted once the ledger has its value.
    pub(super) fn new(owner: PublicKey, writes: Writes, ledger: &Ledger) -> Self {
        Self { owner, writes, table: ledger.kv_table(&owner), now: ledger.tip().time }
    }

    fn key<'a>(&'a self, key: &'a str) -> HybridKey<'a> {
        let writes = self.writes.get(key).map(Vec::as_slice).unwrap_or_default();
        HybridKey { key, writes, view: self.table.view(), now: self.now }
    }

    /// The keys that have provisional writes, decided or not.
    pub(super) fn written(&self) -> impl Iterator<Item = HybridKey<'_>> {
        self.writes.keys().map(|key| self.key(key))
    }

    pub(super) fn has_waiting(&self) -> bool {
        self.written().any(|key| !key.waiting().is_empty())
    }

    pub(super) fn describe(&self, key: &str, guarantee: Guarantee) -> KeyInfo {
        self.key(key).describe(guarantee)
    }

    /// The first `limit` keys after a text, of the ledger and of provisional writes.
    pub(super) fn keys(&self, start: &str, after: &str, limit: usize) -> Vec<String> {
        // A whole table of the ledger is smaller than a page, so only `limit` ends this list.
        let on_ledger = self.table.view().list(start, after, limit).0;
        let mut keys: BTreeSet<_> = on_ledger.iter().map(|entry| entry.key.as_str()).collect();
        keys.extend(self.writes.keys().map(String::as_str).filter(|key| *key > after));
        keys.into_iter().take(limit).map(String::from).collect()
    }

    /// Deletes the records of the writes whose verdicts are wanted.
    pub(super) fn deletions(&self, is_wanted: fn(Verdict) -> bool) -> Vec<RecordChange> {
        let mut deletions = Vec::new();
        for key in self.written() {
            for write in key.decided(is_wanted) {
                let id = Some(write.id);
                deletions
                    .push((records::entry_key(self.owner, Consistency::Hybrid, key.key, id), None));
            }
        }
        deletions
    }
}

impl Kv {
    pub(super) fn provisional_records(
        &self,
        owner: PublicKey,
        keys: &Selection,
    ) -> Vec<Arc<CheckedRecord>> {
        let ledger = self.home().chain.ledger();
        let is_removed = |node: &PublicKey| ledger.roster().node(node).is_none();
        records::provisional(&self.catalog.lock(), owner, keys, is_removed)
    }

    pub(super) fn provisional_writes(&self, owner: PublicKey, keys: &Selection) -> Writes {
        let found = self.provisional_records(owner, keys);
        let mut writes = Writes::new();
        for record in found {
            if let Some(write) = unpack::<ProvisionalWrite>(&record) {
                writes.entry(records::key_of(&record.key).into()).or_default().push(write);
            }
        }
        writes
    }

    pub(super) fn hybrid_keys(&self, owner: PublicKey, keys: &Selection) -> HybridKeys {
        let writes = self.provisional_writes(owner, keys);
        HybridKeys::new(owner, writes, &self.home().chain.ledger())
    }

    /// Gets a fresh block. After one failure it gives up at once, until the replay has got one.
    pub(super) async fn reaches_ledger(&self) -> bool {
        if self.weak.is_cut_off.load(SeqCst) {
            return false;
        }
        let leader_ms = self.home().chain.ledger().params().leader_timeout_ms;
        let max_wait = Duration::from_millis(BLOCK_TIMEOUT_MS + MISSED_LEADERS * leader_ms);
        let is_reached = matches!(timeout(max_wait, self.fresh_ledger()).await, Ok(Ok(_)));
        if !is_reached {
            self.note_cut_off();
        }
        is_reached
    }

    fn note_cut_off(&self) {
        self.weak.is_cut_off.store(true, SeqCst);
        self.weak.cut_off.notify_one();
    }

    pub(super) async fn write_hybrid(
        &self,
        route: &Route,
        change: Change,
    ) -> Result<KeyInfo, ApiError> {
        check(&Operation::Write(vec![change.clone()]), Limits::LEDGER)?;
        // A write that loses from now on stays, because this writer cannot have seen that.
        let before = self.hybrid_keys(route.owner, &route.keys);
        if !self.reaches_ledger().await || !self.replay_before_write(route).await {
            return self.write_provisionally(route, change).await;
        }
        let written = self.write_confirmed(route, change).await?;
        for write in before.key(&route.keys.start).decided(|it| it == Verdict::Lost) {
            let (key, node, time) = (&route.keys.start, write.node, write.time);
            tracing::info!(%key, %node, %time, "a new write ends the report of a lost one");
        }
        // The write has taken effect, so it must not fail any more.
        if let Err(error) = self.write_records(before.deletions(|it| it == Verdict::Lost)).await {
            tracing::warn!(%error, "a key still shows its lost writes");
        }
        Ok(written)
    }

    /// Lets the key's waiting writes go first. Gives whether the ledger has answered.
    async fn replay_before_write(&self, route: &Route) -> bool {
        match timeout(QUORUM_TIMEOUT, self.replay(route.owner, &route.keys)).await {
            Ok(Ok(())) => true,
            // The table is full, and this write may be the removal that makes room.
            Ok(Err(error)) => error.code == Code::TooLarge,
            Err(_) => false,
        }
    }

    async fn write_confirmed(&self, route: &Route, change: Change) -> Result<KeyInfo, ApiError> {
        let is_removal = change.action == Action::Remove;
        let issued = self.home().chain.ledger().next_time(self.home().clock.now());
        let write = LedgerWrite::new(random_id()?, issued, Operation::Write(vec![change]));
        let status = self.submit_write(&write, QUORUM_TIMEOUT).await?;
        if status == WriteStatus::Open {
            self.note_cut_off();
        }
        let applied = outcome_of(status)?.0.map_err(|rejection| self.rejected(rejection))?;
        let absent = KeyInfo::absent(&route.keys.start, route.consistency, Guarantee::Linearizable);
        Ok(KeyInfo { version: if is_removal { 0 } else { applied.version }, ..absent })
    }

    async fn write_provisionally(
        &self,
        route: &Route,
        change: Change,
    ) -> Result<KeyInfo, ApiError> {
        let (owner, key) = (route.owner, route.keys.start.as_str());
        if change.if_version.is_some() {
            let message =
                format!("only the ledger can check the version of {key}, and it does not answer");
            return Err(ApiError::new(Code::Unavailable, message)
                .next(format!("write without the condition, or {SEE_DOCTOR}")));
        }
        let _writing = self.weak.writing.lock().await;
        self.check_provisional_room(owner)?;
        let (id, me, now) = (short_id(random_id()?), self.context.me(), self.home().clock.now());
        let state = self.hybrid_keys(owner, &route.keys);
        let write = state.key(key).next_write(id, me, now, value_of(change));
        let record = records::entry_key(owner, Consistency::Hybrid, key, Some(id));
        self.write_records(vec![(record, Some(pack(&write)))]).await?;
        let absent = KeyInfo::absent(key, route.consistency, Guarantee::Provisional);
        Ok(KeyInfo { version: write.version(), ..absent })
    }

    fn check_provisional_room(&self, owner: PublicKey) -> Result<(), ApiError> {
        let (all, limit) = (all_keys(), MAX_PROVISIONAL_WRITES);
        if self.provisional_records(owner, &all).len() < limit {
            return Ok(());
        }
        let message =
            format!("{limit} provisional writes wait for the ledger or are shown as lost");
        Err(ApiError::new(Code::Busy, message)
            .next("wait for the validators; then write or remove the keys that show lost writes"))
    }
}

pub(super) fn all_keys() -> Selection {
    Selection { start: String::new(), is_exact: false }
}
