//! The state of the ledger after a block.

use crate::{
    DisputeRecord, DisputeStatus, Effect, PendingAudit, Refusal,
    audits::Audits,
    beacons::Beacons,
    catalog::CatalogState,
    checkpoint::CheckpointTracking,
    disputes::Disputes,
    election::{Election, PastEpoch},
    fleet::Fleet,
    hashed::Hashed,
    jobs::Jobs,
    keys::Keys,
    orders::Orders,
    rules::Rules,
    standing::Standing,
    trie::Trie,
    tx_stamp::TxStamp,
};
use identity::{Digest, NetworkId, PublicKey};
use protocol::{
    AuditCount, Block, Cause, Finding, Genesis, Header, Height, JobId, Machine, NodeRecord,
    OwnerRecord, Params, Right, Roster, Sanction, TaskIndex, Time, ValidatorsVote,
    merkle::GrowingTree,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Maximum number of rosters that are kept for checking draws.
const ROSTERS: usize = 1024;

/// The state of the ledger. Copies share everything that did not change.
///
/// Memory: 32 bytes for each recent block (`draw_age_blocks` of the genesis), one bit for each task
/// and about 200 bytes for each job that has not expired, 500 bytes for each dispute about such a
/// job, up to 1,024 rosters, up to 10,000 findings and as many sanctions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    pub(crate) network: NetworkId,
    pub(crate) params: Arc<Params>,
    pub(crate) validators: Arc<Vec<PublicKey>>,
    pub(crate) tip: Header,
    pub(crate) roster: Hashed<Roster>,
    /// Rosters with the first height of each, the oldest first.
    rosters: Arc<Vec<(Height, Arc<Roster>)>>,
    pub(crate) beacons: Beacons,
    /// One-time keys of used invitations, until these expire; and removed nodes, while their owners
    /// answer for them.
    pub(crate) spent: Trie<Time>,
    pub(crate) jobs: Jobs,
    /// Sealed orders.
    pub(crate) orders: Orders,
    pub(crate) disputes: Hashed<Disputes>,
    pub(crate) audits: Audits,
    /// Findings and sanctions.
    pub(crate) standing: Hashed<Standing>,
    /// All final tasks in their order, as (job, task, outcome).
    pub(crate) settled: GrowingTree,
    #[serde(default, skip_serializing_if = "Rules::is_default")]
    pub(crate) rules: Rules,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) election: Hashed<Election>,
    #[serde(default, skip_serializing_if = "Keys::is_empty")]
    pub(crate) keys: Hashed<Keys>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) checkpoints: Option<CheckpointTracking>,
    #[serde(default, skip_serializing_if = "Fleet::is_empty")]
    pub(crate) fleet: Fleet,
    #[serde(default, skip_serializing_if = "CatalogState::is_empty")]
    pub(crate) catalog: CatalogState,
}

fn is_default(election: &Election) -> bool {
    election.is_default()
}

impl Ledger {
    /// The state after block 0.
    pub fn genesis(genesis: &Genesis) -> Self {
        let mut roster = Roster::new(genesis.params.distinct);
        for founder in &genesis.founders {
            let name = founder.payload.name.clone();
            let record =
                OwnerRecord { name, sponsor: None, seconds: Default::default(), barred: None };
            roster.set_owner(founder.by, record);
            roster
                .set_node(founder.payload.node, NodeRecord { owner: founder.by, since: Height(0) });
        }
        let roster = Hashed::from(roster);
        let mut ledger = Self {
            network: genesis.network(),
            params: Arc::new(genesis.params.clone()),
            validators: Arc::new(genesis.validators.clone()),
            tip: Header::of_genesis(genesis, Digest::default()),
            rosters: Arc::new(vec![(Height(0), roster.shared().clone())]),
            roster,
            beacons: Beacons::new(
                protocol::beacon::of_genesis(genesis),
                genesis.params.draw_age_blocks,
            ),
            spent: Trie::default(),
            jobs: Jobs::default(),
            orders: Orders::default(),
            disputes: Hashed::default(),
            audits: Audits::default(),
            standing: Hashed::default(),
            settled: GrowingTree::default(),
            rules: Rules { current: genesis.params.rules, next: None },
            election: Hashed::default(),
            keys: Hashed::default(),
            checkpoints: None,
            fleet: Fleet::default(),
            catalog: CatalogState::default(),
        };
        ledger.tip.state_root = ledger.root();
        ledger
    }

    pub fn tip(&self) -> &Header {
        &self.tip
    }

    pub fn network(&self) -> NetworkId {
        self.network
    }

    /// The parameters of the genesis.
    pub fn params(&self) -> &Params {
        &self.params
    }

    /// The validators that certify the next block.
    pub fn validators(&self) -> &[PublicKey] {
        &self.validators
    }

    /// The number of sets of validators before the present one.
    pub fn epoch(&self) -> u64 {
        self.election.epoch()
    }

    /// The epochs that have ended, in order.
    pub fn past_epochs(&self) -> &[PastEpoch] {
        &self.election.past
    }

    /// Whether a node is a validator, or was one.
    pub(crate) fn was_validator(&self, node: &PublicKey) -> bool {
        self.validators.contains(node)
            || self.election.past.iter().any(|epoch| epoch.validators.contains(node))
    }

    /// The last block of the epoch and the validators that follow, once these are elected.
    pub fn next_validators(&self) -> Option<(Height, &[PublicKey])> {
        self.election.next.as_ref().map(|(last, validators)| (*last, validators.as_slice()))
    }

    /// The latest vote of each validator for another set.
    pub fn votes_for_validators(&self) -> &[(PublicKey, ValidatorsVote)] {
        &self.election.votes
    }

    /// The rules that the ledger follows.
    pub fn rules(&self) -> u32 {
        self.rules.current
    }

    /// The rules that the next block follows.
    pub fn rules_of_next_block(&self) -> u32 {
        let mut rules = self.rules;
        rules.start_block(self.tip.height.next());
        rules.current
    }

    /// Adopted rules that are not in force yet, with the first block that follows them.
    pub fn next_rules(&self) -> Option<(u32, Height)> {
        self.rules.next
    }

    /// The number of nodes in all rosters that are kept together.
    pub(crate) fn roster_entries(&self) -> usize {
        self.rosters.iter().map(|(_, roster)| roster.nodes().count()).sum()
    }

    /// Drops the rosters that no draw can use, because the beacons of their blocks are gone.
    pub(crate) fn drop_unused_rosters(&mut self) {
        let successors = self.rosters.iter().skip(1);
        let unused = successors.take_while(|(from, _)| self.beacons.at(*from).is_none()).count();
        if unused > 0 {
            Arc::make_mut(&mut self.rosters).drain(..unused);
        }
    }

    /// The current roster.
    pub fn roster(&self) -> &Arc<Roster> {
        self.roster.shared()
    }

    /// The roster after block `height`; `None` if the height is in the future or the roster was
    /// dropped.
    pub fn roster_at(&self, height: Height) -> Option<&Arc<Roster>> {
        if height > self.tip.height {
            return None;
        }
        let after = self.rosters.partition_point(|(from, _)| *from <= height);
        self.rosters.get(after.checked_sub(1)?).map(|(_, roster)| roster)
    }

    /// The first height with the current roster.
    pub fn roster_since(&self) -> Height {
        self.rosters.last().map_or(Height(0), |(from, _)| *from)
    }

    /// The beacon of block `height`, if jobs can still be drawn with it.
    pub fn beacon_at(&self, height: Height) -> Option<&Digest> {
        self.beacons.at(height)
    }

    /// Whether a task is final. Known until its job expires.
    pub fn is_final(&self, job: &protocol::JobId, task: TaskIndex) -> bool {
        self.jobs.is_final(job, task)
    }

    /// The dispute about a task. Known until its job expires.
    pub fn dispute(&self, job: &JobId, task: TaskIndex) -> Option<&DisputeRecord> {
        self.disputes.get(job, task)
    }

    /// All disputes about jobs that have not expired.
    pub fn disputes(&self) -> impl Iterator<Item = &DisputeRecord> {
        self.disputes.iter()
    }

    /// The latest 10,000 findings, the oldest first.
    pub fn findings(&self) -> &[Finding] {
        self.standing.findings()
    }

    /// The latest 10,000 sanctions, the oldest first.
    pub fn sanctions(&self) -> &[Sanction] {
        self.standing.sanctions()
    }

    /// Whether a sanction of the owner itself excludes it from draws.
    pub fn is_barred(&self, owner: &PublicKey) -> bool {
        self.standing.active(owner, Right::Execute).is_some()
    }

    /// Whether an owner may file disputes and accusations.
    pub fn may_dispute(&self, owner: &PublicKey) -> bool {
        self.standing.active(owner, Right::Dispute).is_none()
    }

    /// The number of failed disputes and accusations of an owner since one succeeded.
    pub fn failures(&self, owner: &PublicKey) -> u32 {
        self.standing.failures(owner)
    }

    /// The number of final tasks of a job that were chosen for an audit, and of those that were
    /// audited. Known until the job expires.
    pub fn audit_count(&self, job: &JobId) -> AuditCount {
        self.jobs.audit_count(job)
    }

    /// Final tasks that auditors must run again.
    pub fn pending_audits(&self) -> impl Iterator<Item = &PendingAudit> {
        self.audits.pending_audits()
    }

    /// Height of the block that holds a sealed order. Known until the order expires.
    pub fn order_height(&self, job: &JobId) -> Option<Height> {
        self.orders.height(job)
    }

    /// Whether the next block is needed: its beacon by a sealed order for its draw, or by final tasks
    /// for their audit; or the block itself because adopted rules and elected validators count blocks.
    pub fn needs_next_block(&self) -> bool {
        let audits = self.params.audit_per_mille > 0 && self.params.auditors > 0;
        (audits && !self.audits.recent.is_empty())
            || self.orders.is_waiting(self.tip.height)
            || self.rules.next.is_some()
            || self.election.next.is_some()
    }

    /// Whether the party of a node was excluded from draws at any height from `since` on.
    pub(crate) fn was_barred_since(&self, node: &PublicKey, since: Height) -> bool {
        let at = self.rosters.partition_point(|(from, _)| *from <= since).saturating_sub(1);
        self.rosters[at..].iter().any(|(_, roster)| {
            let party = roster.party_of_node(node);
            party.is_some_and(|party| roster.barred_parties().contains(&party))
        })
    }

    /// The owner of a node.
    pub(crate) fn owner_of(&self, node: &PublicKey) -> Result<PublicKey, Refusal> {
        self.roster.node(node).map(|record| record.owner).ok_or(Refusal::NotANode(*node))
    }

    /// The owner of a node, also of one that was removed.
    pub(crate) fn owner_ever(&self, node: &PublicKey) -> Result<PublicKey, Refusal> {
        let removed = self.roster.removed_node(node).map(|record| record.owner);
        removed.map_or_else(|| self.owner_of(node), Ok)
    }

    /// Records a fault of a node and sanctions its owner, unless the fault is recorded already.
    pub(crate) fn record_finding(
        &mut self,
        node: PublicKey,
        cause: &Cause,
        TxStamp { tx, height, time }: TxStamp,
        effects: &mut Vec<Effect>,
    ) {
        let Ok(owner) = self.liable_owner(&node) else { return };
        if self.standing.has_finding(&node, cause) {
            return;
        }
        let finding = Finding { node, owner, cause: cause.clone(), tx, height, time };
        if let Some(until) = self.standing.record_finding(finding, &self.params, effects) {
            self.change_roster(height, |roster| {
                roster.bar(&owner, Some(until));
            });
            effects.push(Effect::RosterChanged { height });
        }
    }

    /// Counts a failed dispute or accusation of a node, and sanctions its owner if there were too
    /// many.
    pub(crate) fn record_failure(
        &mut self,
        owner: PublicKey,
        node: PublicKey,
        at: TxStamp,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(failed) = self.standing.record_failure(&owner, &self.params) {
            let TxStamp { tx, height, time } = at;
            let cause = Cause::Unfounded { failed };
            let finding = Finding { node, owner, cause, tx, height, time };
            self.standing.record_finding(finding, &self.params, effects);
        }
    }

    /// Ends a dispute that the validators could not decide.
    pub(crate) fn end_undecided(
        &mut self,
        job: JobId,
        task: TaskIndex,
        at: TxStamp,
        effects: &mut Vec<Effect>,
    ) {
        let validators = self.validators.len();
        let Some(record) = self.disputes.get_mut(&job, task) else { return };
        let (home, filer, filed_by, height) =
            (record.home, record.filer, record.filed_by, at.height);
        let unfounded = record.is_not_runnable(validators);
        record.status = DisputeStatus::Undecided { height };
        let refuted = Vec::new();
        effects.push(Effect::Ruled { job, task, home, outcome: None, refuted, height });
        if unfounded {
            self.record_failure(filer, filed_by, at, effects);
        }
    }

    /// Restores rights whose sanctions have ended.
    pub(crate) fn release(&mut self, height: Height, time: Time, effects: &mut Vec<Effect>) {
        for (owner, right) in self.standing.release(height, time) {
            effects.push(Effect::Released { owner, right, height });
            if right == Right::Execute {
                self.change_roster(height, |roster| {
                    roster.bar(&owner, None);
                });
                effects.push(Effect::RosterChanged { height });
            }
        }
    }

    /// Changes the roster in the block at `height`.
    pub(crate) fn change_roster(&mut self, height: Height, change: impl FnOnce(&mut Roster)) {
        change(&mut self.roster);
        let rosters = Arc::make_mut(&mut self.rosters);
        match rosters.last_mut() {
            Some((from, last)) if *from == height => *last = self.roster.shared().clone(),
            _ => rosters.push((height, self.roster.shared().clone())),
        }
        if rosters.len() > ROSTERS {
            rosters.remove(0);
        }
    }

    /// The state root in the header. The beacon, the height and the validators are separate fields
    /// of the header.
    pub(crate) fn root(&self) -> Digest {
        // A part counts only while it has content, so that the roots under older rules stay the same.
        let mut root = self.root_without_fleet();
        let mut add =
            |tag, part: Digest| root = Digest::of(tag, &[root.as_bytes(), part.as_bytes()]);
        if !self.fleet.is_empty() {
            add("polity state and fleet", self.fleet.root());
        }
        if !self.catalog.is_empty() {
            add("polity state and catalog", self.catalog.root());
        }
        root
    }

    fn root_without_fleet(&self) -> Digest {
        let root = Digest::of(
            "polity state",
            &[
                self.roster.root().as_bytes(),
                self.spent.root().as_bytes(),
                self.jobs.root().as_bytes(),
                self.orders.root().as_bytes(),
                self.disputes.root().as_bytes(),
                self.audits.root().as_bytes(),
                self.standing.root().as_bytes(),
                self.settled.root().as_bytes(),
                &self.settled.len().to_be_bytes(),
            ],
        );
        // Under the first rules the root is that of versions without rules.
        if self.rules.is_default() {
            return root;
        }
        let root =
            Digest::of("polity state and rules", &[root.as_bytes(), self.rules.root().as_bytes()]);
        // Before the first change it is that of versions whose validators and keys do not change.
        if self.election.is_default() && self.keys.is_empty() {
            return root;
        }
        let (election, keys) = (self.election.root(), self.keys.root());
        let parts: [&[u8]; 3] = [root.as_bytes(), election.as_bytes(), keys.as_bytes()];
        Digest::of("polity state, validators and keys", &parts)
    }
}

/// Applies final blocks. A block at or below the tip is ignored.
impl Machine for Ledger {
    type Input = Block;
    type Effect = Effect;

    fn step(&mut self, _now: Time, block: Block, effects: &mut Vec<Effect>) {
        if block.header.height <= self.tip.height {
            return;
        }
        match self.apply_final(&block) {
            Ok((next, news)) => {
                *self = next;
                effects.extend(news);
            }
            Err(error) => effects.push(Effect::Broken(error.to_string())),
        }
    }
}
