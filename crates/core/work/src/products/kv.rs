//! The keys and locks that the cluster's log orders, and the commits that wait for the ledger.
//!
//! A member proposes many steps in one input, and finds their outcomes in its session. Leases
//! follow the time of the log.

use identity::{Digest, PublicKey};
use protocol::{
    Time,
    catalog::Name,
    kv::{
        Applied, Entries, Entry, LedgerWrite, Limits, Operation, Outcome, Plan, Rejection,
        Selection, Table, View,
    },
    pairs,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Bound,
    sync::Arc,
};

/// Maximum number of commits that wait for the ledger at a time.
pub const MAX_PREPARED: usize = 256;
/// Applied commits that are kept, for the member that began them and to acknowledge their
/// decisions.
const MAX_FINISHED: usize = LedgerWrite::MAX_DECISIONS;
/// Sessions that are kept. Only machines that have left the cluster can exceed this number.
const MAX_SESSIONS: usize = 4_096;
const LIMITS: Limits = Limits::CLUSTER;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KvInput {
    pub by: PublicKey,
    /// The id of this member's last applied input. A repeated or late input thus has no effect.
    pub previous: u64,
    /// Random, and not 0.
    pub id: u64,
    pub steps: Vec<Step>,
}

/// `routes` is the version of the last removal of a prefix, in the state of the ledger from which
/// the member knows that the keys belong to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Step {
    Apply {
        routes: u64,
        operation: Operation,
    },
    /// Checks the cluster's part of a commit, and holds its keys until the ledger has decided its
    /// own.
    Prepare {
        routes: u64,
        operation: Operation,
        ledger: Box<LedgerWrite>,
    },
    Finish {
        id: Digest,
        decision: Decision,
    },
    /// Drops the locks whose leases have ended.
    EndLeases,
    /// As `Apply`, with the reserve for locks. Needs [`protocol::kv::LOCK_RESERVE_RULES`].
    ApplyWithReserve {
        routes: u64,
        operation: Operation,
    },
}

impl Step {
    /// The size of its keys and values.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Apply { operation, .. } | Self::ApplyWithReserve { operation, .. } => {
                operation.size_bytes()
            }
            Self::Prepare { operation, ledger, .. } => {
                operation.size_bytes() + ledger.operation.size_bytes()
            }
            Self::Finish { .. } | Self::EndLeases => 0,
        }
    }
}

/// What a final block shows of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Decision {
    /// The ledger has applied its part, with this version.
    Commit(u64),
    Abort,
}

/// A commit that waits for the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Prepared {
    /// The member that began it.
    pub by: PublicKey,
    pub since: Time,
    /// The cluster's keys that it writes or checks.
    pub keys: BTreeSet<Name>,
    /// The ledger's part, which any node of the owner can sign.
    pub ledger: LedgerWrite,
    plan: Plan,
}

impl Prepared {
    /// The prefix that it removes, with its slash.
    pub fn prefix(&self) -> Option<String> {
        match &self.ledger.operation {
            Operation::RemovePrefix { prefix, .. } => Some(format!("{prefix}/")),
            _ => None,
        }
    }

    fn holds(&self, key: &str) -> bool {
        self.keys.contains(&Name::lower_bound(key))
            || self.prefix().is_some_and(|prefix| key.starts_with(&prefix))
    }

    fn size_bytes(&self) -> u64 {
        self.plan.size_bytes() + self.ledger.operation.size_bytes() as u64
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Session {
    id: u64,
    at: Time,
    outcomes: Vec<Outcome>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KvTable {
    table: Table<SortedEntries>,
    /// The ledger's version of the last removal of one of the cluster's prefixes.
    routes: u64,
    #[serde(with = "pairs")]
    prepared: BTreeMap<Digest, Prepared>,
    finished: VecDeque<(Digest, u64)>,
    #[serde(with = "pairs")]
    sessions: BTreeMap<PublicKey, Session>,
}

impl KvTable {
    pub fn is_unused(&self) -> bool {
        self.sessions.is_empty()
    }

    pub fn view(&self) -> View<'_> {
        self.table.view()
    }

    /// The commits that wait for the ledger, by their ids.
    pub fn prepared(&self) -> &BTreeMap<Digest, Prepared> {
        &self.prepared
    }

    /// Whether this is one of the latest commits that this cluster has applied.
    pub fn has_finished(&self, id: &Digest) -> bool {
        self.finished.iter().any(|(other, _)| other == id)
    }

    /// Whether a prefix was removed after a member looked at the ledger.
    pub fn is_rerouted(&self, routes: u64) -> bool {
        routes < self.routes
    }

    /// One of these keys whose value may be outdated: a prepared commit writes it, or removes its
    /// prefix, and the ledger may show that commit already.
    pub fn undecided(&self, keys: &Selection) -> Option<Name> {
        self.prepared.values().find_map(|prepared| {
            let mut written = prepared.plan.writes.iter().map(|(key, _)| key);
            let is_removed = prepared.prefix().is_some_and(|it| keys.start.starts_with(&it));
            let key = written.find(|key| keys.contains(key.as_str())).cloned();
            key.or_else(|| is_removed.then(|| Name::lower_bound(&keys.start)))
        })
    }

    /// Whether a prepared commit keeps others from writing or locking a key.
    pub fn is_held(&self, key: &str) -> bool {
        self.prepared.values().any(|prepared| prepared.holds(key))
    }

    /// The id of a member's last applied input, or 0.
    pub fn last_input(&self, member: &PublicKey) -> u64 {
        self.sessions.get(member).map_or(0, |session| session.id)
    }

    /// The outcome of each step, if this is the last applied input of its member.
    pub fn outcomes(&self, input: &KvInput) -> Option<&[Outcome]> {
        let session = self.sessions.get(&input.by).filter(|session| session.id == input.id)?;
        Some(&session.outcomes)
    }

    pub(crate) fn apply(&mut self, now: Time, input: KvInput) {
        let KvInput { by, previous, id, steps } = input;
        if self.last_input(&by) != previous {
            return;
        }
        let outcomes = steps.into_iter().map(|step| self.step(now, by, step)).collect();
        self.sessions.insert(by, Session { id, at: now, outcomes });
        if self.sessions.len() > MAX_SESSIONS {
            let others = self.sessions.iter().filter(|(member, _)| **member != by);
            let oldest = others.min_by_key(|(_, session)| session.at).map(|(member, _)| *member);
            self.sessions.retain(|member, _| Some(*member) != oldest);
        }
    }

    /// The time of the log has gone back, or comes from another leader's clock now. The difference
    /// says nothing about how much time has passed, so it does not count against any lease.
    pub(crate) fn change_clock(&mut self, before: Time, now: Time) {
        self.table.carry_leases_over(before, now);
    }

    /// Skips the versions and fencing numbers that a lost log may have given out. It cannot have
    /// given out more than one in a microsecond.
    pub(crate) fn skip_versions(&mut self, now: Time) {
        if !self.is_unused() {
            self.table.restart_at(now.0.saturating_mul(1_000));
        }
    }

    fn step(&mut self, now: Time, by: PublicKey, step: Step) -> Outcome {
        match step {
            Step::Apply { routes, operation } => {
                self.admit(routes, &operation)?;
                self.table.apply(&operation, None, now, self.room_bytes(0), LIMITS)
            }
            Step::ApplyWithReserve { routes, operation } => {
                self.admit(routes, &operation)?;
                let room_bytes = self.room_bytes(LIMITS.reserve_bytes(&operation));
                self.table.apply(&operation, None, now, room_bytes, LIMITS)
            }
            Step::Prepare { routes, operation, ledger } => {
                self.admit(routes, &operation)?;
                self.prepare(now, by, &operation, *ledger)
            }
            Step::Finish { id, decision } => self.finish(id, decision),
            Step::EndLeases => {
                self.table.end_leases(now);
                Ok(Applied::at(self.table.state().version))
            }
        }
    }

    fn admit(&mut self, routes: u64, operation: &Operation) -> Result<(), Rejection> {
        if self.is_rerouted(routes) {
            return Err(Rejection::Rerouted);
        }
        // The keys may have been on the ledger before, with versions up to this one.
        self.table.raise_version(routes);
        let held = match operation {
            Operation::Renew { .. } | Operation::Release { .. } => None,
            Operation::RemovePrefix { prefix, .. } => {
                let start = format!("{prefix}/");
                let mut keys = self.prepared.values().flat_map(|prepared| &prepared.keys);
                let below = keys.find(|key| key.as_str().starts_with(&start));
                below.or(self.is_held(&start).then_some(prefix))
            }
            _ => operation.keys().into_iter().find(|key| self.is_held(key.as_str())),
        };
        held.map_or(Ok(()), |key| Err(Rejection::Prepared(key.clone())))
    }

    /// Prepared commits have their room already, so that finishing one cannot fail.
    fn room_bytes(&self, extra_bytes: u64) -> u64 {
        let reserved: u64 = self.prepared.values().map(Prepared::size_bytes).sum();
        (LIMITS.table_bytes + extra_bytes).saturating_sub(self.table.state().size_bytes + reserved)
    }

    fn prepare(
        &mut self,
        now: Time,
        by: PublicKey,
        operation: &Operation,
        mut ledger: LedgerWrite,
    ) -> Outcome {
        if self.prepared.len() >= MAX_PREPARED {
            return Err(Rejection::TooManyCommits);
        }
        let version = self.table.state().version;
        let plan = match operation {
            Operation::Write(changes) => self.table.plan(changes, now, self.room_bytes(0))?,
            Operation::RemovePrefix { prefix, .. } => {
                self.table.check_empty(prefix, now)?;
                Plan::default()
            }
            _ => return Err(Rejection::Aborted),
        };
        if let Operation::RemovePrefix { floor, .. } = &mut ledger.operation {
            *floor = version;
        }
        // The member saw these decisions before this entry. So each commit was prepared earlier in
        // the log, and is finished unless it still waits.
        ledger.acknowledged.retain(|id| !self.prepared.contains_key(id));
        let applied = Applied { sums: plan.sums.clone(), ..Applied::at(version) };
        let keys = operation.keys().into_iter().cloned().collect();
        self.prepared.insert(ledger.id, Prepared { by, since: now, keys, ledger, plan });
        Ok(applied)
    }

    fn finish(&mut self, id: Digest, decision: Decision) -> Outcome {
        let Some(prepared) = self.prepared.remove(&id) else {
            let finished = self.finished.iter().find(|(other, _)| *other == id);
            return finished.map(|(_, version)| Applied::at(*version)).ok_or(Rejection::Aborted);
        };
        let Decision::Commit(ledger_version) = decision else { return Err(Rejection::Aborted) };
        if prepared.prefix().is_some() {
            self.routes = self.routes.max(ledger_version);
        }
        let applied = self.table.write(prepared.plan, None, LIMITS);
        if self.finished.len() == MAX_FINISHED {
            self.finished.pop_front();
        }
        self.finished.push_back((id, applied.version));
        Ok(applied)
    }
}

/// Stored as the list of its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct SortedEntries {
    by_key: BTreeMap<Arc<str>, Entry>,
    by_version: BTreeSet<(u64, Arc<str>)>,
}

impl Entries for SortedEntries {
    fn get(&self, key: &str) -> Option<&Entry> {
        self.by_key.get(key)
    }

    fn insert(&mut self, entry: Entry) {
        self.remove(entry.key.as_str());
        let key: Arc<str> = entry.key.as_str().into();
        self.by_version.insert((entry.version, key.clone()));
        self.by_key.insert(key, entry);
    }

    fn remove(&mut self, key: &str) {
        if let Some((key, entry)) = self.by_key.remove_entry(key) {
            self.by_version.remove(&(entry.version, key));
        }
    }

    fn by_key(&self, start: &str) -> Box<dyn Iterator<Item = &Entry> + '_> {
        let from = (Bound::Included(start), Bound::Unbounded);
        Box::new(self.by_key.range::<str, _>(from).map(|(_, entry)| entry))
    }

    fn by_version(&self, after: u64) -> Box<dyn Iterator<Item = &Entry> + '_> {
        let first: (u64, Arc<str>) = (after.saturating_add(1), "".into());
        Box::new(self.by_version.range(first..).map(|(_, key)| &self.by_key[key]))
    }
}

impl Serialize for SortedEntries {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_seq(self.by_key.values())
    }
}

impl<'de> Deserialize<'de> for SortedEntries {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let mut entries = Self::default();
        Vec::<Entry>::deserialize(d)?.into_iter().for_each(|entry| entries.insert(entry));
        Ok(entries)
    }
}
