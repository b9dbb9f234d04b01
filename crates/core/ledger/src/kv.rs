//! The keys of all owners on the ledger, the outcomes of recent writes, and the decisions of
//! commits in two phases.
//!
//! The state root leads to a key through two tries: that of the owners, and that of one owner's
//! entries.

use crate::{
    Ledger, Quota, Refusal,
    checkpoint::content_digest,
    trie::{Expires, Trie},
};
use identity::{Digest, PublicKey, Signed, canonical};
use protocol::{
    Height, Time,
    catalog::Name,
    kv::{
        Consistency, Entries, Entry, KV_RULES, KvTx, LOCK_RESERVE_RULES, LedgerWrite, Limits,
        Operation, Outcome, Prefixes, Refresh, Rejection, Table, View,
    },
    merkle::{self, Inclusion},
    proofs::{
        ChallengeAnswer, ChallengePath, Freshness, KeyPath, Refreshed, TablePath, state_hash,
    },
};
use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, sync::Arc};

/// How long the outcome of a write stays after the write has expired, for a node that lags.
const OUTCOME_KEPT_MS: u64 = 60_000;
/// How far the `issued` of a write may be ahead of its block.
const AHEAD_MS: u64 = 60_000;
/// The bytes that a decision counts against the quota.
const DECISION_BYTES: u64 = 48;
/// This many acknowledgements take as much of a block as a key with the largest value.
const ACKNOWLEDGEMENTS_PER_KEY: usize = 32;
const NEVER: Time = Time(u64::MAX);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KvState {
    /// By the key of the owner.
    owners: Trie<KvTable>,
    outcomes: Trie<Decided>,
    /// The last refresh of each node, by its key.
    refreshes: Trie<Refreshed>,
}

/// What the ledger keeps of one owner's keys. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KvTable {
    table: Table<TrieEntries>,
    prefixes: Arc<Prefixes>,
    routes: u64,
    rewinds: u64,
    /// The ids and versions of applied commits that the cluster has not acknowledged, the oldest
    /// first.
    decisions: Arc<Vec<(Digest, u64)>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct TrieEntries(Trie<Entry>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Decided {
    outcome: Outcome,
    height: Height,
    expires: Time,
}

/// What a state of the ledger shows of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteStatus {
    /// A later block may hold it.
    Open,
    /// The block at this height holds it.
    Decided(Outcome, Height),
    /// No block holds it, and none will.
    Expired,
    /// No later block will hold it, and its outcome, if it had one, is gone.
    Forgotten,
}

impl Expires for KvTable {
    fn expires(&self) -> Time {
        NEVER
    }

    fn hashed_bytes(&self) -> Vec<u8> {
        let entries = self.table.entries().0.root();
        state_hash::table_bytes(entries, self.prefixes_root(), self.rest_digest())
    }
}

impl Expires for Entry {
    fn hashed_bytes(&self) -> Vec<u8> {
        self.digest().0.to_vec()
    }

    fn expires(&self) -> Time {
        NEVER
    }
}

impl Expires for Decided {
    fn expires(&self) -> Time {
        self.expires
    }
}

impl Expires for Refreshed {
    fn expires(&self) -> Time {
        self.refresh.issued.after_ms(Refresh::LIFETIME_MS)
    }
}

/// An owner has about ten thousand entries at most, so sorting them on demand is cheap.
impl Entries for TrieEntries {
    fn get(&self, key: &str) -> Option<&Entry> {
        self.0.get(&Entry::path(key))
    }

    fn insert(&mut self, entry: Entry) {
        self.0.insert(Entry::path(entry.key.as_str()), entry);
    }

    fn remove(&mut self, key: &str) {
        self.0.remove(&Entry::path(key));
    }

    fn by_key(&self, start: &str) -> Box<dyn Iterator<Item = &Entry> + '_> {
        let all = self.0.iter().map(|(_, entry)| entry);
        let mut found: Vec<_> = all.filter(|entry| entry.key.as_str() >= start).collect();
        found.sort_unstable_by_key(|&entry| &entry.key);
        Box::new(found.into_iter())
    }

    fn by_version(&self, after: u64) -> Box<dyn Iterator<Item = &Entry> + '_> {
        let all = self.0.iter().map(|(_, entry)| entry);
        let mut found: Vec<_> = all.filter(|entry| entry.version > after).collect();
        found.sort_unstable_by_key(|&entry| (entry.version, &entry.key));
        Box::new(found.into_iter())
    }
}

impl KvState {
    pub(crate) fn is_empty(&self) -> bool {
        self.owners.is_empty() && self.outcomes.is_empty() && self.refreshes.is_empty()
    }

    pub(crate) fn prune(&mut self, time: Time) {
        self.outcomes.prune(time);
        self.refreshes.prune(time);
    }

    /// Frees the quota that an expelled owner has used.
    pub(crate) fn remove_owner(&mut self, owner: &PublicKey) {
        self.owners.remove(&Digest(owner.0));
    }

    pub(crate) fn root(&self) -> Digest {
        state_hash::kv(self.owners.root(), self.outcomes.root(), self.refreshes.root())
    }
}

impl KvTable {
    /// The keys with the consistencies `ledger` and `hybrid`.
    pub fn view(&self) -> View<'_> {
        self.table.view()
    }

    /// The prefixes of all consistencies.
    pub fn prefixes(&self) -> &Prefixes {
        &self.prefixes
    }

    /// The version at which a prefix was last removed. With it a cluster tells that a node has
    /// looked at outdated prefixes.
    pub fn routes(&self) -> u64 {
        self.routes
    }

    /// How often block time has gone back. Every write names this number.
    pub fn rewinds(&self) -> u64 {
        self.rewinds
    }

    /// The version with which the ledger applied a commit, until the cluster acknowledges that.
    pub fn decision(&self, id: &Digest) -> Option<u64> {
        self.decisions.iter().find(|(other, _)| other == id).map(|(_, version)| *version)
    }

    /// The ids of all such commits, the oldest first.
    pub fn decisions(&self) -> impl DoubleEndedIterator<Item = Digest> {
        self.decisions.iter().map(|(id, _)| *id)
    }

    /// The bytes that it counts against the quota.
    pub fn size_bytes(&self) -> u64 {
        let decisions = self.decisions.len() as u64 * DECISION_BYTES;
        self.table.state().size_bytes + self.prefixes.size_bytes() + decisions
    }

    fn prefix_leaves(&self) -> impl Iterator<Item = Vec<u8>> {
        self.prefixes.iter().map(|prefix| canonical::encode(&prefix))
    }

    fn prefixes_root(&self) -> Digest {
        merkle::root(self.prefix_leaves())
    }

    fn rest_digest(&self) -> Digest {
        let rest = (self.table.state(), self.routes, self.rewinds, &self.decisions);
        Digest::of("polity kv table", &[&canonical::encode(&rest)])
    }

    fn path_to(&self, key: &str) -> TablePath {
        let (entries, place) = (&self.table.entries().0, Entry::path(key));
        let leaves: Vec<_> = self.prefix_leaves().collect();
        let found = self.prefixes.iter().enumerate().find(|(_, it)| key.starts_with(it.0));
        let prefix = found.and_then(|(at, (prefix, consistency))| {
            Some((prefix.to_owned(), consistency, Inclusion::of(&leaves, at)?))
        });
        TablePath {
            entry: entries.get(&place).cloned(),
            entries: entries.path_to(&place),
            prefix,
            prefixes_root: self.prefixes_root(),
            rest: self.rest_digest(),
        }
    }

    fn apply(&mut self, write: &LedgerWrite, time: Time, limit_bytes: u64) -> Outcome {
        let LedgerWrite { id, operation, is_prepared, acknowledged, .. } = write;
        self.table.end_leases(time);
        if !acknowledged.is_empty() {
            Arc::make_mut(&mut self.decisions).retain(|(id, _)| !acknowledged.contains(id));
        }
        let mut room_bytes = limit_bytes.saturating_sub(self.size_bytes());
        if *is_prepared {
            if self.decisions.len() >= LedgerWrite::MAX_DECISIONS {
                return Err(Rejection::TooManyCommits);
            }
            room_bytes = room_bytes.checked_sub(DECISION_BYTES).ok_or(Rejection::Full)?;
        }
        self.check_prefixes(operation, room_bytes)?;
        let applied = self.table.apply(operation, Some(*id), time, room_bytes, Limits::LEDGER)?;
        match operation {
            Operation::CreatePrefix { prefix, consistency } => {
                Arc::make_mut(&mut self.prefixes).insert(format!("{prefix}/"), *consistency);
            }
            Operation::RemovePrefix { prefix, .. } => {
                Arc::make_mut(&mut self.prefixes).remove(&format!("{prefix}/"));
                self.routes = applied.version;
            }
            _ => {}
        }
        if *is_prepared {
            Arc::make_mut(&mut self.decisions).push((*id, applied.version));
        }
        Ok(applied)
    }

    fn check_prefixes(&self, operation: &Operation, room_bytes: u64) -> Result<(), Rejection> {
        let is_routed = match operation {
            Operation::CreatePrefix { prefix, .. } => {
                let prefix = format!("{prefix}/");
                return match self.prefixes.overlap(&prefix) {
                    Some((other, its)) => Err(Rejection::PrefixExists(other.into(), its)),
                    None if self.prefixes.is_full() => Err(Rejection::TooManyPrefixes),
                    None if Prefixes::size_of(&prefix) > room_bytes => Err(Rejection::Full),
                    None => Ok(()),
                };
            }
            Operation::RemovePrefix { prefix, consistency, .. } => {
                let prefix = format!("{prefix}/");
                self.prefixes.find(&prefix) == Some((prefix.as_str(), *consistency))
            }
            _ => operation.keys().iter().all(|key| match self.prefixes.find(key.as_str()) {
                Some((_, Consistency::Ledger)) => true,
                Some((_, Consistency::Hybrid)) => operation.is_plain_write(),
                None => key.as_str().starts_with(Prefixes::REPLAYED) && operation.is_plain_write(),
                Some(_) => false,
            }),
        };
        if is_routed { Ok(()) } else { Err(Rejection::Rerouted) }
    }
}

fn outcome_key(owner: &PublicKey, id: &Digest) -> Digest {
    Digest::of("polity kv write", &[&owner.0, id.as_bytes()])
}

fn check_time(issued: Time, lifetime_ms: u64, ahead_ms: u64, time: Time) -> Result<(), Refusal> {
    let expires = issued.after_ms(lifetime_ms);
    if time >= expires {
        return Err(Refusal::Expired { expires, time });
    }
    if issued > time.after_ms(ahead_ms) {
        return Err(Refusal::Early { issued, time });
    }
    Ok(())
}

impl Ledger {
    /// The prefixes, keys and locks of an owner.
    pub fn kv_table(&self, owner: &PublicKey) -> KvTable {
        self.kv.owners.get(&Digest(owner.0)).cloned().unwrap_or_default()
    }

    /// The path from a key to the state root of the last block. `None` if the state has nothing
    /// about keys, or lacks the refresh of `answer`. At a checkpoint this encodes the whole state.
    pub fn key_path(
        &self,
        owner: PublicKey,
        key: Name,
        answer: Option<ChallengeAnswer>,
    ) -> Option<KeyPath> {
        let kv = Some(&self.kv).filter(|kv| !kv.is_empty())?;
        let freshness = match answer {
            None => Freshness::Unchallenged(kv.refreshes.root()),
            Some(answer) => {
                let node = Digest(answer.node.0);
                let refreshed =
                    *kv.refreshes.get(&node).filter(|it| it.refresh.nonce == answer.nonce())?;
                let refreshes = kv.refreshes.path_to(&node);
                Freshness::Answered(Box::new(ChallengePath { answer, refreshed, refreshes }))
            }
        };
        Some(KeyPath {
            table: kv.owners.get(&Digest(owner.0)).map(|table| table.path_to(key.as_str())),
            owners: kv.owners.path_to(&Digest(owner.0)),
            outcomes_root: kv.outcomes.root(),
            rest_root: self.root_without_kv(),
            checkpoint: self.checkpoint().map(|it| content_digest(&it.content)),
            owner,
            key,
            freshness,
        })
    }

    pub fn write_status(&self, owner: &PublicKey, write: &LedgerWrite) -> WriteStatus {
        let rewinds = self.kv.owners.get(&Digest(owner.0)).map_or(0, KvTable::rewinds);
        match self.kv.outcomes.get(&outcome_key(owner, &write.id)) {
            Some(decided) => WriteStatus::Decided(decided.outcome.clone(), decided.height),
            None if write.rewinds < rewinds => WriteStatus::Forgotten,
            // A state from before the write's rewind has a time that says nothing about it.
            None if write.rewinds > rewinds || self.tip.time < write.expires() => WriteStatus::Open,
            None if self.tip.time.since_ms(write.expires()) <= OUTCOME_KEPT_MS => {
                WriteStatus::Expired
            }
            None => WriteStatus::Forgotten,
        }
    }

    /// The last refresh of a node, for [`Refresh::LIFETIME_MS`].
    pub fn last_refresh(&self, node: &PublicKey) -> Option<Refresh> {
        self.kv.refreshes.get(&Digest(node.0)).map(|last| last.refresh)
    }

    /// The present block's time has gone back. That ends all writes that were issued before, and
    /// leases keep their remaining time.
    pub(crate) fn rewind_keys(&mut self, back_ms: u64) {
        let only_owner = self.roster.owners().next().map(|(owner, _)| *owner);
        let Some(owner) = only_owner.filter(|_| self.rules() >= KV_RULES) else { return };
        let mut table = self.kv_table(&owner);
        table.rewinds += 1;
        table.table.carry_leases_over(self.tip.time.after_ms(back_ms), self.tip.time);
        self.kv.owners.insert(Digest(owner.0), table);
    }

    pub(crate) fn apply_kv(
        &mut self,
        height: Height,
        time: Time,
        signed: &Signed<KvTx>,
    ) -> Result<(), Refusal> {
        if self.rules() < KV_RULES {
            return Err(Refusal::OlderRules(KV_RULES));
        }
        let owner = self.represented_owner(&signed.by)?;
        match &signed.payload {
            KvTx::Write(write) => self.write_keys(height, time, &owner, write),
            KvTx::Refresh(refresh) => self.refresh(height, time, &signed.by, *refresh),
        }
    }

    fn write_keys(
        &mut self,
        height: Height,
        time: Time,
        owner: &PublicKey,
        write: &LedgerWrite,
    ) -> Result<(), Refusal> {
        let (key, mut table) = (outcome_key(owner, &write.id), self.kv_table(owner));
        match write.rewinds.cmp(&table.rewinds) {
            Ordering::Less => return Err(Refusal::Outdated),
            Ordering::Equal => check_time(write.issued, LedgerWrite::LIFETIME_MS, AHEAD_MS, time)?,
            Ordering::Greater => return Err(Refusal::Early { issued: write.issued, time }),
        }
        if self.kv.outcomes.get(&key).is_some() || table.decision(&write.id).is_some() {
            return Err(Refusal::NothingNew);
        }
        let acknowledgements = write.acknowledged.len() / ACKNOWLEDGEMENTS_PER_KEY;
        let cost = (write.operation.keys().len().max(1) + acknowledgements) as u64;
        self.charge(self.account(owner), &[(Quota::KeyWrites, cost)], time)?;
        let mut limit_bytes = Limits::LEDGER.table_bytes;
        if self.rules() >= LOCK_RESERVE_RULES {
            limit_bytes += Limits::LEDGER.reserve_bytes(&write.operation);
        }
        let limit_bytes = limit_bytes.saturating_sub(self.bytes_of_others(owner));
        let outcome = table.apply(write, time, limit_bytes);
        // The version must outlive all keys, or it would be used again.
        if table.size_bytes() == 0 && table.table.state().version == 0 && table.rewinds == 0 {
            self.kv.remove_owner(owner);
        } else {
            self.kv.owners.insert(Digest(owner.0), table);
        }
        let expires = write.expires().after_ms(OUTCOME_KEPT_MS);
        self.kv.outcomes.insert(key, Decided { outcome, height, expires });
        Ok(())
    }

    /// The size of the tables of the other owners with whom this one shares its quotas.
    fn bytes_of_others(&self, owner: &PublicKey) -> u64 {
        if self.accountable_party(owner) == *owner {
            return 0;
        }
        let all = self.kv.owners.iter().map(|(key, table)| (PublicKey(key.0), table));
        let others = all.filter(|(other, _)| other != owner && self.share_quotas(other, owner));
        others.map(|(_, table)| table.size_bytes()).sum()
    }

    /// Needs no quota: a node has one entry, and gets one refresh into a block.
    fn refresh(
        &mut self,
        height: Height,
        time: Time,
        node: &PublicKey,
        refresh: Refresh,
    ) -> Result<(), Refusal> {
        check_time(refresh.issued, Refresh::LIFETIME_MS, Refresh::LIFETIME_MS, time)?;
        let last = self.kv.refreshes.get(&Digest(node.0));
        let last = last.filter(|last| !last.refresh.is_ahead_of(time));
        if last.is_some_and(|last| last.refresh.issued >= refresh.issued || last.height == height) {
            return Err(Refusal::Outdated);
        }
        self.kv.refreshes.insert(Digest(node.0), Refreshed { refresh, height });
        Ok(())
    }
}
