//! The rosters of earlier blocks, against which draws are checked.
//!
//! The ledger keeps one whole roster, and every change since for as long as it keeps the beacon of
//! that block. Under older rules it keeps a limited number of whole rosters instead.

use crate::Ledger;
use identity::PublicKey;
use protocol::{Height, NodeRecord, OwnerRecord, Roster, Time};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeSet, VecDeque},
    sync::{Arc, Mutex, PoisonError},
};

/// The first rules under which the ledger keeps changes.
const CHANGE_LOG_RULES: u32 = 8;
/// Maximum number of whole rosters under older rules.
const MAX_WHOLE_ROSTERS: usize = 1024;
const MAX_CACHED_ROSTERS: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum RosterChange {
    AddOwner { owner: PublicKey, name: String, sponsor: PublicKey },
    AddNode { node: PublicKey, owner: PublicKey },
    RemoveNode(PublicKey),
    Endorse { owner: PublicKey, by: PublicKey },
    Bar { owner: PublicKey, party: PublicKey, until: Time },
    Release(PublicKey),
    Expel(PublicKey),
    MarkTemporary(PublicKey),
    SetSpared(BTreeSet<PublicKey>),
}

impl RosterChange {
    /// The handlers have checked that the owners and nodes exist.
    fn apply(&self, height: Height, roster: &mut Roster) {
        match self {
            Self::AddOwner { owner, name, sponsor } => {
                let (name, sponsor, seconds) = (name.clone(), Some(*sponsor), Default::default());
                roster.set_owner(*owner, OwnerRecord { name, sponsor, seconds, barred: None });
            }
            Self::AddNode { node, owner } => {
                roster.set_node(*node, NodeRecord { owner: *owner, since: height });
            }
            Self::RemoveNode(node) => _ = roster.remove_node(node),
            Self::Endorse { owner, by } => _ = roster.endorse(owner, *by),
            Self::Bar { owner, until, .. } => _ = roster.bar(owner, Some(*until)),
            Self::Release(owner) => _ = roster.bar(owner, None),
            Self::Expel(owner) => roster.mark_expelled(*owner),
            Self::MarkTemporary(node) => roster.mark_temporary(*node),
            Self::SetSpared(owners) => roster.set_spared(owners.clone()),
        }
    }
}

type Entry = Arc<(Height, RosterChange)>;

/// The changes after the last whole roster, the oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct ChangeLog {
    entries: Arc<Vec<Entry>>,
    /// All copies of the state share it.
    #[serde(skip)]
    cache: Arc<Mutex<VecDeque<CachedRoster>>>,
}

#[derive(Debug)]
struct CachedRoster {
    /// Compared by address, because two proposals can have equal entries after different ones.
    last: Entry,
    roster: Arc<Roster>,
}

impl PartialEq for ChangeLog {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for ChangeLog {}

impl ChangeLog {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn heights(&self) -> impl Iterator<Item = Height> {
        self.entries.iter().map(|entry| entry.0)
    }

    /// The entries up to and including the block at `height`, and the later ones.
    fn split_after(&self, height: Height) -> (&[Entry], &[Entry]) {
        self.entries.split_at(self.entries.partition_point(|entry| entry.0 <= height))
    }

    /// The roster that the changes up to `height` make of `base`.
    fn replay(&self, base: &Arc<Roster>, height: Height) -> Arc<Roster> {
        let (entries, _) = self.split_after(height);
        let Some(last) = entries.last() else { return base.clone() };
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = cache.iter().find(|cached| Arc::ptr_eq(&cached.last, last)) {
            return cached.roster.clone();
        }
        let mut roster = Roster::clone(base);
        entries.iter().for_each(|entry| entry.1.apply(entry.0, &mut roster));
        let roster = Arc::new(roster);
        cache.truncate(MAX_CACHED_ROSTERS - 1);
        cache.push_front(CachedRoster { last: last.clone(), roster: roster.clone() });
        roster
    }
}

impl Ledger {
    /// The roster after block `height`; `None` if the height is in the future or the roster was
    /// dropped.
    pub fn roster_at(&self, height: Height) -> Option<Arc<Roster>> {
        if height >= self.roster_since() {
            return (height <= self.tip.height).then(|| self.roster().clone());
        }
        let after = self.rosters.partition_point(|(from, _)| *from <= height);
        let (_, base) = self.rosters.get(after.checked_sub(1)?)?;
        Some(self.roster_changes.replay(base, height))
    }

    /// The first height with the current roster.
    pub fn roster_since(&self) -> Height {
        let changed = self.roster_changes.entries.last().map(|entry| entry.0);
        changed.or(self.rosters.last().map(|(from, _)| *from)).unwrap_or_default()
    }

    /// Whether the party of a node was excluded from draws at any height from `since` on.
    pub(crate) fn was_barred_since(&self, node: &PublicKey, since: Height) -> bool {
        let Some(first) = self.roster_at(since) else { return false };
        let is_barred = |roster: &Roster| {
            let party = roster.party_of_node(node);
            party.is_some_and(|party| roster.barred_parties().contains(&party))
        };
        // Parties only ever split, so a party that was barred later lies within one of `first`.
        let own = first.node(node).map(|record| first.party(&record.owner));
        let bars_node = |entry: &Entry| match &entry.1 {
            RosterChange::Bar { party, .. } => own == Some(first.party(party)),
            _ => false,
        };
        is_barred(&first)
            || self.rosters.iter().any(|(from, roster)| *from > since && is_barred(roster))
            || self.roster_changes.split_after(since).1.iter().any(bars_node)
    }

    /// Changes the roster in the block at `height`.
    pub(crate) fn change_roster(&mut self, height: Height, change: RosterChange) {
        change.apply(height, &mut self.roster);
        if self.rules() >= CHANGE_LOG_RULES {
            Arc::make_mut(&mut self.roster_changes.entries).push(Arc::new((height, change)));
            return;
        }
        let rosters = Arc::make_mut(&mut self.rosters);
        match rosters.last_mut() {
            Some((from, last)) if *from == height => *last = self.roster.shared().clone(),
            _ => rosters.push((height, self.roster.shared().clone())),
        }
        if rosters.len() > MAX_WHOLE_ROSTERS {
            rosters.remove(0);
        }
    }

    /// The number of nodes in all whole rosters together.
    pub(crate) fn roster_entries(&self) -> usize {
        self.rosters.iter().map(|(_, roster)| roster.nodes().count()).sum()
    }

    /// Drops the rosters that no draw can use, because the beacons of their blocks are gone.
    pub(crate) fn drop_unused_rosters(&mut self) {
        let is_gone = |height: &Height| self.beacons.at(*height).is_none();
        let last_gone = self.roster_changes.heights().take_while(is_gone).last();
        if let Some(height) = last_gone
            && let Some(base) = self.roster_at(height)
        {
            self.rosters = Arc::new(vec![(height, base)]);
            self.roster_changes.entries = self.roster_changes.split_after(height).1.to_vec().into();
        }
        let successors = self.rosters.iter().skip(1);
        let unused = successors.take_while(|(from, _)| self.beacons.at(*from).is_none()).count();
        if unused > 0 {
            Arc::make_mut(&mut self.rosters).drain(..unused);
        }
    }
}
