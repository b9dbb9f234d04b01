//! Decides which provisional writes win, and turns that into changes of the ledger's keys.
//!
//! A write wins if its key is still as its node saw it. The ledger stores a verdict on each write, in
//! the same operation as the value and only if it has none yet. So any node can replay any write, at
//! any time, and it applies once. Readers make the same decision ahead of the ledger.

use crate::reads;
use api::kv::{Consistency, Guarantee, KeyInfo, LostWrite, text_or_base64};
use bytes::Bytes;
use identity::PublicKey;
use protocol::{
    DAY_MS, Time,
    catalog::{Name, RecordNumber},
    kv::{Action, Change, Entry, Prefixes, View},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How long the ledger keeps a verdict at least.
pub(super) const VERDICT_KEPT_MS: u64 = DAY_MS;

/// A write of a hybrid key that a node took without the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ProvisionalWrite {
    pub(super) id: u64,
    pub(super) node: PublicKey,
    pub(super) time: Time,
    /// `None` for a removal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) value: Option<Bytes>,
    base: Base,
    /// The provisional write that this one replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<u64>,
    /// The number of writes that lead to this one by `after`.
    step: u64,
}

/// A key as of one version of the owner's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Base {
    table_version: u64,
    is_present: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The key got its value.
    Set,
    Removed,
    /// It won, and the next write replaced it in the same operation.
    Replaced,
    Lost,
}

/// A verdict on the ledger.
pub(super) struct Recorded {
    pub(super) verdict: Verdict,
    pub(super) version: u64,
    pub(super) kept_until: Time,
}

/// One hybrid key, by one state of the ledger and of the catalog.
#[derive(Clone, Copy)]
pub(super) struct HybridKey<'a> {
    pub(super) key: &'a str,
    /// In any order.
    pub(super) writes: &'a [ProvisionalWrite],
    pub(super) view: View<'a>,
    /// The time of the last block.
    pub(super) now: Time,
}

impl ProvisionalWrite {
    /// Far above the ledger's versions, so that no condition takes it for one.
    pub(super) fn version(&self) -> u64 {
        let version = RecordNumber::at(self.time).0.saturating_add(self.step);
        if self.value.is_some() { version } else { 0 }
    }

    fn order(&self) -> (u64, Time, u64) {
        (self.step, self.time, self.id)
    }

    /// Whether the ledger may have had a verdict on it, and dropped that.
    fn is_old(&self, now: Time) -> bool {
        now.since_ms(self.time) >= VERDICT_KEPT_MS
    }
}

impl Verdict {
    const ALL: [Self; 4] = [Self::Set, Self::Removed, Self::Replaced, Self::Lost];

    fn as_str(self) -> &'static str {
        match self {
            Self::Set => "set",
            Self::Removed => "removed",
            Self::Replaced => "replaced",
            Self::Lost => "lost",
        }
    }
}

impl Recorded {
    pub(super) fn of(view: View<'_>, id: u64) -> Option<Self> {
        Self::parse(view.get(verdict_key(id).as_str())?)
    }

    pub(super) fn parse(entry: &Entry) -> Option<Self> {
        let (word, time) = std::str::from_utf8(entry.value.as_ref()?).ok()?.split_once(' ')?;
        let verdict = Verdict::ALL.into_iter().find(|verdict| verdict.as_str() == word)?;
        Some(Self { verdict, version: entry.version, kept_until: Time(time.parse().ok()?) })
    }
}

pub(super) fn verdict_key(id: u64) -> Name {
    format!("{}{id:016x}", Prefixes::REPLAYED).parse().expect("digits can be part of a key")
}

impl<'a> HybridKey<'a> {
    /// The state after a replay. `guarantee` holds if no write waits for one.
    pub(super) fn describe(self, guarantee: Guarantee) -> KeyInfo {
        let judged = self.judge(usize::MAX);
        let guarantee = if judged.is_empty() { guarantee } else { Guarantee::Provisional };
        let absent = KeyInfo::absent(self.key, Consistency::Hybrid, guarantee);
        let state = match (winner(&judged), self.view.get(self.key)) {
            (Some(write), _) => match &write.value {
                Some(value) => KeyInfo { version: write.version(), ..absent }.with_value(value),
                None => absent,
            },
            (None, Some(entry)) => reads::describe(entry, Consistency::Hybrid, guarantee),
            (None, None) => absent,
        };
        let losing = judged.iter().filter(|(_, verdict)| *verdict == Verdict::Lost);
        let mut lost = self.decided(|verdict| verdict == Verdict::Lost);
        lost.extend(losing.map(|(write, _)| *write));
        lost.sort_by_key(|write| (write.time, write.step, write.id));
        let lost = lost.into_iter().map(|write| {
            let (value, base64) = write.value.as_ref().map_or((None, None), text_or_base64);
            LostWrite { value, base64, node: write.node, time: write.time }
        });
        KeyInfo { lost: lost.collect(), ..state }
    }

    /// A write that replaces what [`Self::describe`] shows.
    pub(super) fn next_write(
        self,
        id: u64,
        node: PublicKey,
        time: Time,
        value: Option<Bytes>,
    ) -> ProvisionalWrite {
        let before = winner(&self.judge(usize::MAX));
        let base = Base { table_version: self.view.state.version, is_present: self.version() > 0 };
        let time = before.map_or(time, |before| time.max(before.time));
        let step = before.map_or(0, |before| before.step.saturating_add(1));
        ProvisionalWrite { id, node, time, value, base, after: before.map(|it| it.id), step }
    }

    /// At most `room` changes that decide the first waiting writes. All of them lose unless the key
    /// still `is_hybrid`.
    pub(super) fn replay(self, room: usize, is_hybrid: bool) -> Vec<Change> {
        let mut judged = self.judge(room.saturating_sub(1));
        if !is_hybrid {
            judged.iter_mut().for_each(|(_, verdict)| *verdict = Verdict::Lost);
        }
        let value = winner(&judged).map(|write| {
            let action = write.value.clone().map_or(Action::Remove, Action::Set);
            let change = Change::new(Name::lower_bound(self.key), action);
            Change { if_version: Some(self.version()), ..change }
        });
        let verdicts = judged.iter().map(|(write, verdict)| {
            let kept_until = self.now.max(write.time).after_ms(VERDICT_KEPT_MS);
            let text = format!("{} {}", verdict.as_str(), kept_until.0);
            let change = Change::new(verdict_key(write.id), Action::Set(text.into()));
            Change { if_version: Some(0), ..change }
        });
        verdicts.chain(value).collect()
    }

    /// The writes without a verdict, each after the one that it replaces.
    pub(super) fn waiting(self) -> Vec<&'a ProvisionalWrite> {
        let all = self.writes.iter();
        let mut waiting: Vec<_> =
            all.filter(|it| Recorded::of(self.view, it.id).is_none()).collect();
        waiting.sort_by_key(|write| write.order());
        waiting
    }

    /// The writes whose verdicts on the ledger are wanted.
    pub(super) fn decided(self, is_wanted: impl Fn(Verdict) -> bool) -> Vec<&'a ProvisionalWrite> {
        let has_it = |write: &&ProvisionalWrite| {
            Recorded::of(self.view, write.id).is_some_and(|it| is_wanted(it.verdict))
        };
        self.writes.iter().filter(has_it).collect()
    }

    /// Whether other nodes may have a record that changes a verdict: a write that a waiting one
    /// replaces, or the deletion of an old one.
    pub(super) fn may_lack_records(self) -> bool {
        let known: BTreeSet<_> = self.writes.iter().map(|write| write.id).collect();
        let is_missing = |id: u64| !known.contains(&id) && Recorded::of(self.view, id).is_none();
        self.waiting()
            .iter()
            .any(|write| write.is_old(self.now) || write.after.is_some_and(is_missing))
    }

    /// The verdicts on the first `limit` waiting writes. Of concurrent writes the earliest wins.
    fn judge(self, limit: usize) -> Vec<(&'a ProvisionalWrite, Verdict)> {
        let mut judged: Vec<(&'a ProvisionalWrite, Verdict)> = Vec::new();
        let (mut last_winner, mut lost) = (None::<usize>, BTreeSet::<u64>::new());
        for write in self.waiting().into_iter().take(limit) {
            let wins = match last_winner {
                Some(at) => write.after == Some(judged[at].0.id),
                None => write.after.is_none_or(|id| !lost.contains(&id)) && self.fits(write),
            };
            if !wins {
                lost.insert(write.id);
                judged.push((write, Verdict::Lost));
                continue;
            }
            if let Some(at) = last_winner.replace(judged.len()) {
                judged[at].1 = Verdict::Replaced;
            }
            judged
                .push((write, if write.value.is_some() { Verdict::Set } else { Verdict::Removed }));
        }
        judged
    }

    /// Whether the ledger has the state that a write replaces.
    fn fits(self, write: &ProvisionalWrite) -> bool {
        let base = match write.after.and_then(|id| Recorded::of(self.view, id)) {
            Some(Recorded { verdict: Verdict::Replaced | Verdict::Lost, .. }) => return false,
            Some(Recorded { verdict, version, .. }) => {
                Base { table_version: version, is_present: verdict == Verdict::Set }
            }
            None => write.base,
        };
        match self.view.get(self.key) {
            Some(entry) => entry.version <= base.table_version,
            // This node's ledger is behind that of the writer.
            None if self.view.state.version < base.table_version => true,
            None if base.is_present => false,
            // An old write may have been applied and removed again, and the ledger has forgotten both.
            None => !write.is_old(self.now) || self.view.state.horizon <= base.table_version,
        }
    }

    /// The version on the ledger; 0 if the key is absent there.
    fn version(self) -> u64 {
        self.view.get(self.key).filter(|it| it.value.is_some()).map_or(0, |entry| entry.version)
    }
}

fn winner<'a>(judged: &[(&'a ProvisionalWrite, Verdict)]) -> Option<&'a ProvisionalWrite> {
    let found =
        judged.iter().find(|(_, verdict)| matches!(verdict, Verdict::Set | Verdict::Removed));
    found.map(|(write, _)| *write)
}
