//! One replica of the catalog, and the rule by which records merge.

use crate::{
    CheckedRecord, Config, EntryKey, Refusal,
    index::{ByKey, Index},
    key_log::{KV_NAMES, KeyLog, memory_of_entries},
    merkle::MerkleSet,
    term::{Field, Term},
};
use identity::{Digest, NetworkId, PublicKey, SecretKey};
use protocol::{
    DAY_MS, Time,
    catalog::{
        CLOCK_DRIFT_MS, DELETION_KEPT_MS, Name, Record, RecordNumber, VersionChoice,
        sync::{Prefix, VectorClock},
    },
    proofs::CatalogPath,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A replica counts as outdated a day before the first deletion that it has missed can be gone.
const OUTDATED_MS: u64 = DELETION_KEPT_MS - DAY_MS;

/// What a replica knows beyond its records. A node stores it beside them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SyncState {
    pub clock: VectorClock,
    /// The start time of the oldest replica whose state this one has taken over. Only from then on
    /// does the lack of a record show that it was deleted.
    pub began: Time,
    /// When the replica was last equal to one that was not outdated.
    pub current: Time,
    /// Another replica has got the records that this node wrote until then.
    pub sent: Time,
}

impl SyncState {
    pub fn new(now: Time) -> Self {
        Self { clock: VectorClock::default(), began: now, current: now, sent: Time(0) }
    }
}

#[derive(Debug)]
pub struct Catalog {
    config: Config,
    pub(crate) sync_state: SyncState,
    /// The records of each key by rising rank. Only the first can be a deletion.
    pub(crate) keys: BTreeMap<Arc<EntryKey>, Vec<Arc<CheckedRecord>>>,
    pub(crate) index: Index,
    pub(crate) records: MerkleSet,
    pub(crate) key_logs: BTreeMap<PublicKey, KeyLog>,
    deletions: BTreeSet<(RecordNumber, Digest)>,
    /// The memory that the records of each owner take.
    usage: BTreeMap<PublicKey, u64>,
    /// The writers that have signed two records of one key with the same number.
    equivocators: BTreeSet<PublicKey>,
}

impl Catalog {
    pub fn new(config: Config, sync_state: SyncState) -> Self {
        Self {
            config,
            sync_state,
            keys: BTreeMap::new(),
            index: Index::default(),
            records: MerkleSet::default(),
            key_logs: BTreeMap::new(),
            deletions: BTreeSet::new(),
            usage: BTreeMap::new(),
            equivocators: BTreeSet::new(),
        }
    }

    /// Whether a record would change the replica. `writer` is what the ledger says about its
    /// signer: the owner, and until when the node was that owner's. `share_quota` says whether two
    /// owners have one limit together.
    ///
    /// # Errors
    /// Why the replica must not take the record.
    pub fn admits(
        &mut self,
        record: &CheckedRecord,
        writer: Option<(PublicKey, Time)>,
        share_quota: impl Fn(&PublicKey, &PublicKey) -> bool,
        now: Time,
    ) -> Result<bool, Refusal> {
        let owner = record.key.owner;
        let time = record.number.time();
        if !writer.is_some_and(|(of, until)| of == owner && time <= until) {
            return Err(Refusal::NotAWriter { writer: record.writer, owner });
        }
        if time > now.after_ms(CLOCK_DRIFT_MS) {
            return Err(Refusal::FromTheFuture(time));
        }
        let known = self.records_of(&record.key);
        let is_twin = |old: &Arc<CheckedRecord>| {
            (old.number, old.writer) == (record.number, record.writer) && old.id != record.id
        };
        let has_twin = known.iter().any(is_twin);
        let is_new = !known.iter().any(|old| replaces(old, record));
        let freed: u64 =
            known.iter().filter(|old| replaces(record, old)).map(|old| old.memory_bytes()).sum();
        self.equivocators.extend(has_twin.then_some(record.writer));
        let shared = self.usage.iter().filter(|(other, _)| share_quota(&owner, other));
        // The first sum is cheaper, and nearly always decides.
        let is_full = self.usage.values().sum::<u64>() >= self.config.owner_bytes
            && shared.map(|(_, bytes)| bytes).sum::<u64>() >= self.config.owner_bytes;
        if is_new && is_full && record.memory_bytes() > freed {
            return Err(Refusal::Full(owner));
        }
        Ok(is_new)
    }

    /// Merges a record that was admitted.
    pub fn merge(&mut self, mut record: CheckedRecord) {
        self.sync_state.clock.raise(record.writer, record.number);
        if let Some((key, known)) = self.keys.get_key_value(&record.key) {
            if known.iter().any(|old| replaces(old, &record)) {
                return;
            }
            record.key = key.clone();
        }
        self.index.share_terms(&mut record);
        let record = Arc::new(record);
        *self.usage.entry(record.key.owner).or_default() += record.memory_bytes();
        self.deletions.extend(record.is_deletion().then_some((record.number, record.id)));
        self.records.insert(record.clone());
        self.change(&record.key, Some(&record), |old| replaces(&record, old));
    }

    /// Drops the deletions that are older than [`DELETION_KEPT_MS`].
    pub fn expire(&mut self, now: Time) {
        while let Some(&(number, id)) = self.deletions.first()
            && now.since_ms(number.time()) > DELETION_KEPT_MS
        {
            self.forget(&id);
        }
    }

    /// Drops a record without a deletion.
    pub fn forget(&mut self, id: &Digest) {
        if let Some(key) = self.records.get(id).map(|record| record.key.clone()) {
            self.change(&key, None, |old| old.id == *id);
        }
    }

    /// Drops the records that a writer signed after a time, and returns whether it had any.
    pub fn forget_after(&mut self, writer: PublicKey, time: Time) -> bool {
        if self.sync_state.clock.of(&writer).time() <= time {
            return false;
        }
        self.sync_state.clock.0.insert(writer, RecordNumber::at(time));
        let late = self.records(None).filter(|it| it.writer == writer && it.number.time() > time);
        let late: Vec<_> = late.map(|record| record.id).collect();
        late.iter().for_each(|id| self.forget(id));
        !late.is_empty()
    }

    /// Drops the records from the future, which other replicas refuse, and returns them. `me`
    /// signs its winners among them again; other writers do that for theirs. If its owner has other
    /// nodes, it gives up the deletion of a plain name, which could erase their later writes.
    ///
    /// `now` must be right, because to a slow clock valid records look like these.
    pub fn redate(
        &mut self,
        me: &SecretKey,
        network: NetworkId,
        has_other_nodes: bool,
        now: Time,
    ) -> Vec<Arc<CheckedRecord>> {
        let is_ahead = |number: RecordNumber| number.time() > now.after_ms(CLOCK_DRIFT_MS);
        if !self.sync_state.clock.0.values().copied().any(is_ahead) {
            return Vec::new();
        }
        for number in self.sync_state.clock.0.values_mut().filter(|number| is_ahead(**number)) {
            *number = RecordNumber::at(now);
        }
        let mut ahead: Vec<_> =
            self.records(None).filter(|record| is_ahead(record.number)).cloned().collect();
        ahead.sort_by(|one, other| one.rank().cmp(&other.rank()));
        for old in &ahead {
            let is_winner = self.records_of(&old.key).last().is_some_and(|last| last.id == old.id);
            self.forget(&old.id);
            let may_erase = has_other_nodes && old.is_deletion() && old.key.version.is_none();
            if is_winner && old.writer == me.public() && !may_erase {
                let number = self.next_number(&old.writer, &old.key, now);
                let record = CheckedRecord::sign(Record { number, ..old.decode() }, network, me);
                self.merge(record.expect("a lower number keeps a record valid"));
            }
        }
        ahead
    }

    /// Adds a record to a key and removes others, and keeps the index in step.
    fn change(
        &mut self,
        key: &Arc<EntryKey>,
        added: Option<&Arc<CheckedRecord>>,
        is_removed: impl Fn(&CheckedRecord) -> bool,
    ) {
        let records = self.keys.entry(key.clone()).or_insert_with(|| Vec::with_capacity(1));
        let kv_bytes = key.name.as_str().starts_with(KV_NAMES).then(|| memory_of_entries(records));
        records.last().inspect(|winner| self.index.remove(winner));
        for old in records.extract_if(.., |old| is_removed(old)) {
            *self.usage.entry(key.owner).or_default() -= old.memory_bytes();
            self.deletions.remove(&(old.number, old.id));
            self.records.remove(&old.id);
        }
        records.extend(added.cloned());
        records.sort_by(|one, other| one.rank().cmp(&other.rank()));
        if let Some(before) = kv_bytes {
            let log = self.key_logs.entry(key.owner).or_default();
            log.note(key.clone(), before, memory_of_entries(records));
        }
        match records.last() {
            Some(winner) => self.index.add(winner),
            None => drop(self.keys.remove(key)),
        }
    }

    /// The number for the next record of a writer.
    pub fn next_number(&self, writer: &PublicKey, key: &EntryKey, now: Time) -> RecordNumber {
        let of_key = self.records_of(key).last().map(|winner| winner.number).unwrap_or_default();
        // A clock that was far ahead must not keep this writer from writing other names.
        let own = self.sync_state.clock.of(writer);
        let own = if own.time() > now.after_ms(CLOCK_DRIFT_MS) { of_key } else { own };
        RecordNumber(of_key.max(own).0.saturating_add(1)).max(RecordNumber::at(now))
    }

    /// The records of a key. The last one wins.
    pub fn records_of(&self, key: &EntryKey) -> &[Arc<CheckedRecord>] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }

    /// The entry of a key, unless it is deleted.
    pub fn entry(&self, key: &EntryKey) -> Option<&Arc<CheckedRecord>> {
        self.records_of(key).last().filter(|winner| !winner.is_deletion())
    }

    /// The winners of an owner's names that begin with `prefix`, deletions included.
    pub fn winners(
        &self,
        owner: PublicKey,
        prefix: &str,
    ) -> impl Iterator<Item = &Arc<CheckedRecord>> {
        let first = EntryKey { owner, name: Name::lower_bound(prefix), version: None };
        let winners =
            self.keys.range::<EntryKey, _>(first..).filter_map(|(_, records)| records.last());
        winners
            .take_while(move |it| it.key.owner == owner && it.key.name.as_str().starts_with(prefix))
    }

    /// The entries of a name: the one without a version, then its versions, the highest last.
    pub fn versions(&self, owner: PublicKey, name: &Name) -> Vec<&Arc<CheckedRecord>> {
        let first = EntryKey { owner, name: name.clone(), version: None };
        let of_name = self.keys.range::<EntryKey, _>(first..);
        let of_name = of_name.take_while(|(key, _)| key.owner == owner && key.name == *name);
        of_name.filter_map(|(_, all)| all.last().filter(|winner| !winner.is_deletion())).collect()
    }

    /// The entry that a reader asks for. Without a choice it is the one without a version, or the
    /// latest.
    pub fn choose(
        &self,
        owner: PublicKey,
        name: &Name,
        choice: Option<&VersionChoice>,
    ) -> Option<&Arc<CheckedRecord>> {
        let all = self.versions(owner, name);
        let highest = |choice: &VersionChoice| {
            let steps = if let VersionChoice::BeforeLatest(steps) = choice { *steps } else { 0 };
            let fits = |it: &&Arc<CheckedRecord>| {
                it.key.version.as_ref().is_some_and(|version| choice.matches(version))
            };
            all.iter().copied().rev().filter(fits).nth(steps)
        };
        let plain = all.first().copied().filter(|it| it.key.version.is_none());
        match choice {
            None => plain.or_else(|| highest(&VersionChoice::BeforeLatest(0))),
            Some(choice @ VersionChoice::BeforeLatest(0)) => highest(choice).or(plain),
            Some(choice) => highest(choice),
        }
    }

    /// All records in the order of their ids.
    pub fn records(&self, after: Option<Digest>) -> impl Iterator<Item = &Arc<CheckedRecord>> {
        self.records.after(after)
    }

    pub(crate) fn owners_with_records(&self) -> impl Iterator<Item = PublicKey> {
        self.usage.keys().copied()
    }

    pub fn record_count(&self) -> usize {
        self.records.len()
    }

    pub fn deletion_count(&self) -> usize {
        self.deletions.len()
    }

    /// Equal replicas have equal roots.
    pub fn root(&mut self) -> Digest {
        self.records.hash(Prefix::default())
    }

    /// The path from [`Self::root`] to the leaf where a record with this id belongs.
    pub fn path_to(&mut self, id: &Digest) -> CatalogPath {
        self.records.path_to(id)
    }

    pub fn sync_state(&self) -> &SyncState {
        &self.sync_state
    }

    pub fn equivocators(&self) -> &BTreeSet<PublicKey> {
        &self.equivocators
    }

    /// Notes that most nodes of the network have this replica's state. That makes it current even
    /// if all of them were away.
    pub fn confirm(&mut self, now: Time) {
        self.sync_state.current = now;
    }

    /// Whether an owner has an entry whose name begins with `prefix`. Deletions do not slow this
    /// down.
    pub fn has_names(&self, owner: PublicKey, prefix: &str) -> bool {
        let first = EntryKey { owner, name: Name::lower_bound(prefix), version: None };
        let is_inside =
            |ByKey(it): &ByKey| it.key.owner == owner && it.key.name.as_str().starts_with(prefix);
        let mut by_type =
            self.index.range(Term::text(Field::Type, "")..Term::text(Field::Type, "~"));
        by_type.any(|entries| entries.range::<EntryKey, _>(&first..).next().is_some_and(is_inside))
    }

    /// Whether the replica may have missed deletions that the others have dropped by now.
    pub fn is_outdated(&self, now: Time) -> bool {
        now.since_ms(self.sync_state.current) > OUTDATED_MS
    }
}

/// Whether one record makes another one of the same key superfluous. A record does so with itself.
fn replaces(record: &CheckedRecord, other: &CheckedRecord) -> bool {
    record.rank() >= other.rank()
        && (record.is_deletion() || (record.writer == other.writer && !other.is_deletion()))
}
