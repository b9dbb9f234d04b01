//! The state machine `trust` with the inputs that it has had, so that it gets only what is new.

use crate::{
    Trust, boot, overview,
    records::{self, DECISIONS, Decision, OBSERVATIONS, Observation},
    signs::Signs,
    stored::Stored,
};
use api::TrustInfo;
use identity::{Digest, PublicKey};
use ledger::Ledger;
use node_core::restrictions::Treatment;
use protocol::{
    Finding, Height, Machine, Roster, Time,
    trust::{Judgement, Level, LevelChange, LevelReason, Opinion},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;
use trust::{Input, Judge};

/// The longest time for which evidence that changes no level stays unsaved.
const SAVE_MS: u64 = 600_000;

pub(crate) struct State {
    pub(crate) judge: Judge,
    me: PublicKey,
    now: Time,
    roster: Arc<Roster>,
    ledger_version: Option<LedgerVersion>,
    record_changes: watch::Receiver<()>,
    /// By the ids of their records, so that each record is decoded once.
    opinions: BTreeMap<Digest, Option<Opinion>>,
    decisions: BTreeMap<PublicKey, Decision>,
    observations: BTreeMap<PublicKey, Observation>,
    signs: Signs,
    save_at: Time,
}

/// Differs between two states of the ledger if their members or their findings do.
#[derive(PartialEq, Eq)]
pub(crate) struct LedgerVersion(Height, Option<Finding>, u32);

impl LedgerVersion {
    pub(crate) fn of(ledger: &Ledger) -> Self {
        Self(ledger.roster_since(), ledger.findings().last().cloned(), ledger.rules())
    }
}

impl State {
    pub(crate) fn load(parts: &Trust, me: PublicKey) -> Self {
        let Stored { memory, decisions } = Stored::load(parts.context.data.root());
        let now = parts.context.home.clock.now();
        Self {
            judge: Judge::new(parts.config.clone(), me, memory),
            me,
            now,
            roster: Arc::default(),
            ledger_version: None,
            record_changes: parts.catalog.watch_trust(),
            opinions: BTreeMap::new(),
            decisions,
            observations: BTreeMap::new(),
            signs: Signs::default(),
            save_at: now.after_ms(SAVE_MS),
        }
    }

    /// Gives the judge everything that is new, saves the result, and applies it to this node.
    pub(crate) fn update(&mut self, parts: &Trust) {
        let context = &parts.context;
        self.now = context.home.clock.now();
        let ledger = context.home.chain.ledger();
        let version = Some(LedgerVersion::of(&ledger));
        if version != self.ledger_version {
            (self.ledger_version, self.roster) = (version, ledger.roster().clone());
            let (findings, sanctions) = (ledger.findings().to_vec(), ledger.sanctions().to_vec());
            self.feed([
                Input::Roster(Roster::clone(&self.roster)),
                Input::Standing { findings, sanctions },
            ]);
            self.record_changes.mark_changed();
        }
        if self.record_changes.borrow_and_update().has_changed() {
            self.read_opinions(parts);
            self.read_decisions(parts);
            self.read_observations(parts);
            let failures = boot::failures(&parts.catalog).into_iter();
            self.feed([Input::BootFailures(
                failures.map(|(node, it)| (node, it.reason)).collect(),
            )]);
        }
        let events = self.signs.events(context, &self.roster);
        self.feed(events.into_iter().chain([Input::Tick]));
        if self.save_at <= self.now {
            self.save(parts);
        }
        self.restrict(parts);
    }

    /// Called once a minute.
    pub(crate) fn sample(&mut self, parts: &Trust) {
        let samples = self.signs.samples(&parts.context, &parts.peer_info);
        self.feed(samples);
        // The catalog drops the late records of a removed node without a signal.
        self.record_changes.mark_changed();
    }

    pub(crate) fn opinions(&self) -> impl Iterator<Item = Opinion> {
        self.opinions.values().flatten().copied()
    }

    pub(crate) fn summary(&self) -> TrustInfo {
        let mut own: Vec<_> = self.opinions().filter(|it| it.by == self.me).collect();
        own.sort_by_key(|it| it.subject);
        overview::summary(&self.judge, &self.roster, self.me, own)
    }

    /// The nodes that this machine observes for what it has seen itself, unless the owner's other
    /// machines already do so until `until`.
    pub(crate) fn unshared_suspects(&self, until: Time) -> Vec<PublicKey> {
        if self.roster.nodes().filter(|(_, it)| it.owner == self.me).count() < 2 {
            return Vec::new();
        }
        let owners = self.roster.owners().filter(|(it, _)| self.judge.level(it) == Level::Observed);
        let nodes = owners.filter_map(|(it, _)| self.judge.assess(it)).flat_map(|it| it.nodes);
        nodes
            .filter(|it| matches!(it.reason, LevelReason::Suspicion { .. }))
            .map(|it| it.node)
            .filter(|node| self.observations.get(node).is_none_or(|it| it.until < until))
            .collect()
    }

    fn feed(&mut self, inputs: impl IntoIterator<Item = Input>) {
        let mut changes = Vec::new();
        inputs.into_iter().for_each(|input| self.judge.step(self.now, input, &mut changes));
        for LevelChange { owner, status, .. } in changes {
            let (owner, now, reason) = (owner.short(), status.level, status.reason);
            tracing::info!(%owner, %now, %reason, "an owner's level has changed");
            self.save_at = self.now;
        }
    }

    fn read_opinions(&mut self, parts: &Trust) {
        let all = records::opinion_records(&parts.catalog.lock(), &self.roster, self.me);
        let known = |id| self.opinions.get(id).copied();
        let opinions =
            all.iter().map(|it| (it.id, known(&it.id).unwrap_or_else(|| records::opinion(it))));
        let opinions = opinions.collect();
        if self.opinions != opinions {
            self.opinions = opinions;
            self.feed([Input::Opinions(self.opinions().collect())]);
        }
    }

    fn read_decisions(&mut self, parts: &Trust) {
        let mut all = records::by_key::<Decision>(&parts.catalog, DECISIONS);
        // A decision waits until this node's ledger has its owner.
        all.retain(|owner, _| self.roster.owner(owner).is_some());
        for (owner, decision) in all {
            let before = self.decisions.insert(owner, decision).unwrap_or_default();
            if decision != before {
                let lifted = decision
                    .lifted
                    .filter(|_| decision.lifted != before.lifted || !decision.blocked);
                self.feed(lifted.map(|at| Input::Unblock { owner, at }));
                self.feed(
                    decision.blocked.then_some(Input::Block { owner, until: decision.until }),
                );
                self.save_at = self.now;
            }
        }
    }

    fn read_observations(&mut self, parts: &Trust) {
        let mut all = records::by_key::<Observation>(&parts.catalog, OBSERVATIONS);
        let lifted = |node: &PublicKey| self.decisions.get(&self.roster.node(node)?.owner)?.lifted;
        all.retain(|node, it| lifted(node) < Some(it.since));
        self.feed([Input::ObservedElsewhere(
            all.iter().map(|(node, it)| (*node, (it.machine, it.until))).collect(),
        )]);
        self.observations = all;
    }

    fn save(&mut self, parts: &Trust) {
        let stored =
            Stored { memory: self.judge.memory().clone(), decisions: self.decisions.clone() };
        // A full disk must not stop the node: strikes and blocks are durable elsewhere.
        if let Err(error) = stored.save(parts.context.data.root()) {
            tracing::warn!(%error, "cannot save the evidence about other owners");
        }
        self.save_at = self.now.after_ms(SAVE_MS);
    }

    fn restrict(&self, parts: &Trust) {
        let (mut treatments, mut relays) = (BTreeMap::new(), Vec::new());
        for (node, record) in self.roster.nodes() {
            let judgement = self.judge.judgement(node);
            let of_node = Treatment {
                is_limited: judgement.level >= Level::Observed && record.owner != self.me,
                is_excluded: judgement.level.is_excluded(),
                is_blocked: judgement.blocked,
                preference: i64::from(tier(&judgement)) * 10_000 + i64::from(judgement.trust.0),
            };
            treatments.insert(*node, of_node);
            relays.push((*node, tier(&judgement)));
            // An owner is treated like its worst node.
            let of_owner = treatments.entry(record.owner).or_insert(of_node);
            if of_node.preference < of_owner.preference {
                *of_owner = of_node;
            }
        }
        parts.context.restrictions.set(treatments);
        parts.context.network.set_relay_trust(relays.into_iter().collect());
    }
}

/// Orders nodes by level and then by grade. A node about which nothing is known has 0.
fn tier(judgement: &Judgement) -> i8 {
    match judgement.level {
        Level::Banned | Level::Quarantined => -3,
        Level::Observed => -2,
        Level::Released | Level::Normal => u8::from(judgement.trust.grade()).cast_signed() - 1,
    }
}
