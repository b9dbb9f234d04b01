//! The keys and locks of one owner in one place, and how operations change them.
//!
//! One counter gives all versions and fencing numbers, so none is used twice.

use super::{Action, Applied, Change, Limits, Operation, Outcome, Rejection, View};
use crate::{Time, catalog::Name};
use bytes::Bytes;
use identity::Digest;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
    sync::Arc,
};

/// What a key, a lock or a prefix counts against a quota, on top of its strings.
pub(super) const ITEM_BYTES: u64 = 96;
/// The same for a place in the list of removals.
const REMOVAL_BYTES: u64 = 16;

/// The last write of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    pub key: Name,
    pub version: u64,
    /// `None` after a removal. Such an entry stays for a while, so that watchers see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Bytes>,
    /// On the ledger, the id of the [`super::LedgerWrite`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<Digest>,
}

impl Entry {
    /// Where the ledger's trie of an owner's keys has the entry of a key.
    pub fn path(key: &str) -> Digest {
        Digest::of("polity kv key", &[key.as_bytes()])
    }

    /// What stands for the entry in that trie, so that a proof need not show a neighbour's value.
    pub fn digest(&self) -> Digest {
        Digest::of("polity kv entry", &[&identity::canonical::encode(self)])
    }

    pub(super) fn size_bytes(&self) -> u64 {
        entry_bytes(&self.key, self.value.as_ref())
    }
}

fn entry_bytes(key: &Name, value: Option<&Bytes>) -> u64 {
    ITEM_BYTES + (key.as_str().len() + value.map_or(0, Bytes::len)) as u64
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    /// What the holder calls itself; unverified.
    pub holder: String,
    pub fence: u64,
    pub since: Time,
    pub expires: Time,
}

fn lock_bytes(key: &str, holder: &str) -> u64 {
    ITEM_BYTES + (key.len() + holder.len()) as u64
}

/// Where a table keeps its entries: sorted in a cluster, and in a Merkle trie on the ledger.
pub trait Entries {
    fn get(&self, key: &str) -> Option<&Entry>;

    /// Adds an entry, or replaces that of its key.
    fn insert(&mut self, entry: Entry);

    fn remove(&mut self, key: &str);

    /// The entries from a key on, sorted by key.
    fn by_key(&self, start: &str) -> Box<dyn Iterator<Item = &Entry> + '_>;

    /// The entries above a version, sorted by version and key.
    fn by_version(&self, after: u64) -> Box<dyn Iterator<Item = &Entry> + '_>;
}

/// A table without its entries. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableState {
    pub version: u64,
    /// Changes up to this version may have left no entry.
    pub horizon: u64,
    /// The number of keys that have a value.
    pub keys: u64,
    pub size_bytes: u64,
    pub locks: Arc<BTreeMap<String, Lock>>,
    /// The latest removals with their versions, the oldest first.
    removals: Arc<VecDeque<(u64, Name)>>,
}

impl TableState {
    fn lock(&self, key: &Name, now: Time) -> Option<&Lock> {
        self.locks.get(key.as_str()).filter(|lock| lock.expires > now)
    }

    fn check_fence(&self, key: &Name, fence: u64, now: Time) -> Result<(), Rejection> {
        match self.lock(key, now) {
            Some(lock) if lock.fence == fence => Ok(()),
            _ => Err(Rejection::LockLost(key.clone())),
        }
    }

    fn unlock(&mut self, key: &str) {
        if let Some(lock) = Arc::make_mut(&mut self.locks).remove(key) {
            self.size_bytes -= lock_bytes(key, &lock.holder);
        }
    }
}

/// Writes whose conditions have been checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Keys with their new values, or with `None` for a removal.
    pub writes: Vec<(Name, Option<Bytes>)>,
    pub sums: Vec<i64>,
}

impl Plan {
    pub fn size_bytes(&self) -> u64 {
        self.writes.iter().map(|(key, value)| entry_bytes(key, value.as_ref())).sum()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Table<E> {
    state: TableState,
    entries: E,
}

impl<E: Entries> Table<E> {
    pub fn state(&self) -> &TableState {
        &self.state
    }

    pub fn entries(&self) -> &E {
        &self.entries
    }

    pub fn view(&self) -> View<'_> {
        View { state: &self.state, entries: &self.entries }
    }

    /// Applies an operation at the replicated time `now`. The table may grow by `room_bytes`.
    /// Written entries get the id `write`. The caller keeps the list of prefixes.
    ///
    /// # Errors
    /// Why the operation changes nothing.
    pub fn apply(
        &mut self,
        operation: &Operation,
        write: Option<Digest>,
        now: Time,
        room_bytes: u64,
        limits: Limits,
    ) -> Outcome {
        match operation {
            Operation::Write(changes) => {
                let plan = self.plan(changes, now, room_bytes)?;
                return Ok(self.write(plan, write, limits));
            }
            Operation::Acquire { key, holder, lease_ms } => {
                let size_bytes = lock_bytes(key.as_str(), holder);
                if self.state.lock(key, now).is_some() {
                    return Err(Rejection::Locked(key.clone()));
                }
                if size_bytes > room_bytes {
                    return Err(Rejection::Full);
                }
                if self.state.locks.len() >= limits.locks {
                    return Err(Rejection::TooManyLocks);
                }
                self.state.unlock(key.as_str());
                self.state.version += 1;
                self.state.size_bytes += size_bytes;
                let (fence, expires) = (self.state.version, now.after_ms(*lease_ms));
                let lock = Lock { holder: holder.clone(), fence, since: now, expires };
                Arc::make_mut(&mut self.state.locks).insert(key.to_string(), lock);
                return Ok(Applied { expires: Some(expires), ..Applied::at(fence) });
            }
            Operation::Renew { key, fence, lease_ms } => {
                self.state.check_fence(key, *fence, now)?;
                let lock = Arc::make_mut(&mut self.state.locks).get_mut(key.as_str());
                let lock = lock.expect("the key is locked with this fence");
                // A renewal that arrives late must not shorten a lease on which the holder relies.
                lock.expires = lock.expires.max(now.after_ms(*lease_ms));
                let expires = Some(lock.expires);
                return Ok(Applied { expires, ..Applied::at(self.state.version) });
            }
            Operation::Release { key, fence } => {
                self.state.check_fence(key, *fence, now)?;
                self.state.unlock(key.as_str());
            }
            Operation::CreatePrefix { .. } => {}
            Operation::RemovePrefix { prefix, floor, .. } => {
                self.check_empty(prefix, now)?;
                self.raise_version(*floor);
                self.state.version += 1;
            }
        }
        Ok(Applied::at(self.state.version))
    }

    /// Checks the conditions of changes to different keys, and computes the new values.
    ///
    /// # Errors
    /// The first condition that fails.
    pub fn plan(&self, changes: &[Change], now: Time, room_bytes: u64) -> Result<Plan, Rejection> {
        let (mut plan, mut freed_bytes) = (Plan::default(), 0);
        for Change { key, action, if_version, fence } in changes {
            match fence {
                Some(fence) => self.state.check_fence(key, *fence, now)?,
                None if *action != Action::Check && self.state.lock(key, now).is_some() => {
                    return Err(Rejection::Locked(key.clone()));
                }
                None => {}
            }
            let entry = self.entries.get(key.as_str());
            let old = entry.and_then(|entry| entry.value.as_ref());
            let version = entry.filter(|_| old.is_some()).map_or(0, |entry| entry.version);
            if if_version.is_some_and(|expected| expected != version) {
                return Err(Rejection::StaleVersion(key.clone(), version));
            }
            let value = match action {
                Action::Set(value) => Some(value.clone()),
                Action::Remove if old.is_some() => None,
                Action::Check | Action::Remove => continue,
                Action::Add(more) => {
                    let sum = add(old, *more).ok_or_else(|| Rejection::NotANumber(key.clone()))?;
                    plan.sums.push(sum);
                    Some(Bytes::from(sum.to_string()))
                }
            };
            freed_bytes += entry.map_or(0, Entry::size_bytes);
            plan.writes.push((key.clone(), value));
        }
        if plan.size_bytes().saturating_sub(freed_bytes) > room_bytes {
            return Err(Rejection::Full);
        }
        Ok(plan)
    }

    /// Applies a plan. All its keys get the same version.
    pub fn write(&mut self, plan: Plan, write: Option<Digest>, limits: Limits) -> Applied {
        self.state.version += u64::from(!plan.writes.is_empty());
        let version = self.state.version;
        for (key, value) in plan.writes {
            if let Some(old) = self.entries.get(key.as_str()) {
                self.state.size_bytes -= old.size_bytes();
                self.state.keys -= u64::from(old.value.is_some());
            }
            if value.is_some() {
                self.state.keys += 1;
            } else {
                self.state.size_bytes += REMOVAL_BYTES + key.as_str().len() as u64;
                Arc::make_mut(&mut self.state.removals).push_back((version, key.clone()));
            }
            let entry = Entry { key, version, value, write };
            self.state.size_bytes += entry.size_bytes();
            self.entries.insert(entry);
        }
        while self.state.removals.len() > limits.removals {
            self.forget_oldest_removal();
        }
        Applied { sums: plan.sums, ..Applied::at(version) }
    }

    fn forget_oldest_removal(&mut self) {
        let oldest = Arc::make_mut(&mut self.state.removals).pop_front();
        let Some((version, key)) = oldest else { return };
        let key = key.as_str();
        self.state.size_bytes -= REMOVAL_BYTES + key.len() as u64;
        if let Some(entry) = self.entries.get(key).filter(|entry| entry.version == version) {
            self.state.size_bytes -= entry.size_bytes();
            self.state.horizon = self.state.horizon.max(version);
            self.entries.remove(key);
        }
    }

    /// # Errors
    /// If a key below the prefix has a value or a lock.
    pub fn check_empty(&self, prefix: &Name, now: Time) -> Result<(), Rejection> {
        let start = format!("{prefix}/");
        let key = self.view().list(&start, "", 1).0.first().map(|entry| entry.key.to_string());
        let from = (Bound::Included(start.as_str()), Bound::Unbounded);
        let locks = self.state.locks.range::<str, _>(from);
        let mut below = locks.take_while(|(key, _)| key.starts_with(&start));
        let locked = below.find(|(_, lock)| lock.expires > now).map(|(key, _)| key.clone());
        key.or(locked).map_or(Ok(()), |key| Err(Rejection::NotEmpty(key)))
    }

    /// Drops the locks whose leases have ended.
    pub fn end_leases(&mut self, now: Time) {
        let ended = self.state.locks.iter().filter(|(_, lock)| lock.expires <= now);
        let ended: Vec<_> = ended.map(|(key, _)| key.clone()).collect();
        ended.iter().for_each(|key| self.state.unlock(key));
    }

    /// Lets every lease have as much time left at `now` as it had at `before`.
    pub fn carry_leases_over(&mut self, before: Time, now: Time) {
        self.end_leases(before);
        for lock in Arc::make_mut(&mut self.state.locks).values_mut() {
            lock.expires = now.after_ms(lock.expires.since_ms(before));
        }
    }

    /// Makes all later versions higher than this one.
    pub fn raise_version(&mut self, version: u64) {
        self.state.version = self.state.version.max(version);
    }

    /// As [`Self::raise_version`], after changes were lost: all watchers must start again.
    pub fn restart_at(&mut self, version: u64) {
        self.raise_version(version);
        self.state.horizon = self.state.version;
    }
}

fn add(value: Option<&Bytes>, more: i64) -> Option<i64> {
    let Some(value) = value else { return Some(more) };
    std::str::from_utf8(value.trim_ascii()).ok()?.parse::<i64>().ok()?.checked_add(more)
}
