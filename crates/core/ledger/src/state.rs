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
    kv::KvState,
    orders::Orders,
    quota::PARTY_RULES,
    roster_history::{ChangeLog, RosterChange},
    rules::Rules,
    standing::Standing,
    trie::Trie,
    tx_stamp::TxStamp,
};
use identity::{Digest, NetworkId, PublicKey};
use protocol::{
    AuditCount, Block, Cause, Finding, Genesis, Header, Height, JobId, Machine, NodeRecord,
    OwnerRecord, Params, Right, Roster, Sanction, TaskIndex, Time, ValidatorsVote,
    merkle::GrowingTree, proofs::state_hash,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The state of the ledger. Copies share everything that did not change.
///
/// Memory: 32 bytes for each recent block (`draw_age_blocks` of the genesis), one bit for each task
/// and about 200 bytes for each job that has not expired, 500 bytes for each dispute about such a
/// job, up to 10,000 findings and as many sanctions. [`crate::Quota`] limits what one party adds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    pub(crate) network: NetworkId,
    pub(crate) params: Arc<Params>,
    pub(crate) validators: Arc<Vec<PublicKey>>,
    pub(crate) tip: Header,
    pub(crate) roster: Hashed<Roster>,
    /// Whole rosters with the first height of each, the oldest first.
    pub(crate) rosters: Arc<Vec<(Height, Arc<Roster>)>>,
    #[serde(default, skip_serializing_if = "ChangeLog::is_empty")]
    pub(crate) roster_changes: ChangeLog,
    pub(crate) beacons: Beacons,
    /// Facts that consist of their expiry: used and withdrawn invitations, removed nodes whose
    /// owners answer for them, votes to expel an owner, and quotas that are not full.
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
    #[serde(default, skip_serializing_if = "KvState::is_empty")]
    pub(crate) kv: KvState,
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
            roster_changes: ChangeLog::default(),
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
            kv: KvState::default(),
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

    /// The current roster.
    pub fn roster(&self) -> &Arc<Roster> {
        self.roster.shared()
    }

    /// The beacon of block `height`, if jobs can still be drawn with it.
    pub fn beacon_at(&self, height: Height) -> Option<&Digest> {
        self.beacons.at(height)
    }

    /// Whether a task is final. Known until its job expires.
    pub fn is_final(&self, job: &protocol::JobId, task: TaskIndex) -> bool {
        self.jobs.is_final(job, task)
    }

    /// The number of tasks that have ever become final.
    pub fn final_tasks(&self) -> u64 {
        self.settled.len()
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
        self.check_party_has(owner, Right::Dispute).is_ok()
    }

    /// Checks that no sanction has taken a right from the party of an owner.
    pub(crate) fn check_party_has(&self, owner: &PublicKey, right: Right) -> Result<(), Refusal> {
        let active = self.sanctions_of_party(owner, right).filter(|it| it.released.is_none());
        match active.map(|sanction| sanction.until).max() {
            Some(until) => Err(Refusal::Barred { owner: *owner, until }),
            None => Ok(()),
        }
    }

    fn sanctions_of_party(
        &self,
        owner: &PublicKey,
        right: Right,
    ) -> impl Iterator<Item = &Sanction> {
        let party = self.accountable_party(owner);
        let of_right = self.sanctions().iter().filter(move |sanction| sanction.right == right);
        of_right.filter(move |sanction| self.accountable_party(&sanction.owner) == party)
    }

    /// Records a finding with the next strike of its owner's party. See
    /// [`Standing::record_finding`].
    fn sanction(&mut self, finding: Finding, effects: &mut Vec<Effect>) -> Option<Time> {
        let (owner, right) = (finding.owner, finding.cause.right());
        let earlier = self.sanctions_of_party(&owner, right);
        let strike = if self.rules() < PARTY_RULES {
            u32::try_from(earlier.count() + 1).unwrap_or(u32::MAX)
        } else {
            // Owners that are caught during one sanction of their party share its strike.
            let is_new = self.check_party_has(&owner, right).is_ok();
            earlier.map(|sanction| sanction.strike).max().unwrap_or(0).saturating_add(is_new.into())
        };
        self.standing.record_finding(finding, strike, &self.params, effects)
    }

    /// The number of failed disputes and accusations of an owner's party since one succeeded.
    pub fn failures(&self, owner: &PublicKey) -> u32 {
        self.standing.failures(&self.accountable_party(owner))
    }

    /// Clears the failures of a party whose filing has exposed these nodes. Exposing only its own
    /// nodes does not count, because a party can do that at will.
    pub(crate) fn record_success(&mut self, filer: &PublicKey, exposed: &[PublicKey]) {
        let party = self.accountable_party(filer);
        let is_own =
            |node| self.owner_ever(node).is_ok_and(|it| self.accountable_party(&it) == party);
        if self.rules() < PARTY_RULES || !exposed.iter().all(is_own) {
            self.standing.reset_failures(&party);
        }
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

    /// Whether the next block is needed: its beacon by a sealed order for its draw, or by final
    /// tasks for their audit; or the block itself because adopted rules and elected validators
    /// count blocks.
    pub fn needs_next_block(&self) -> bool {
        let audits = self.params.audit_per_mille > 0 && self.params.auditors > 0;
        (audits && !self.audits.recent.is_empty())
            || self.orders.is_waiting(self.tip.height)
            || self.rules.next.is_some()
            || self.election.next.is_some()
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
        if let Some(until) = self.sanction(finding, effects) {
            let party = self.roster.party(&owner);
            self.change_roster(height, RosterChange::Bar { owner, party, until });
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
        let party = self.accountable_party(&owner);
        if let Some(failed) = self.standing.record_failure(&party, &self.params) {
            let TxStamp { tx, height, time } = at;
            let cause = Cause::Unfounded { failed };
            let finding = Finding { node, owner, cause, tx, height, time };
            self.sanction(finding, effects);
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
        if unfounded && self.rules() >= protocol::VERDICT_RULES {
            self.charge_unfinished(&job, task, at.time);
        } else if unfounded {
            self.record_failure(filer, filed_by, at, effects);
        }
    }

    /// Restores rights whose sanctions have ended.
    pub(crate) fn release(&mut self, height: Height, time: Time, effects: &mut Vec<Effect>) {
        for (owner, right) in self.standing.release(height, time) {
            effects.push(Effect::Released { owner, right, height });
            if right == Right::Execute {
                self.change_roster(height, RosterChange::Release(owner));
                effects.push(Effect::RosterChanged { height });
            }
        }
    }

    /// The state root in the header. The beacon, the height and the validators are separate fields
    /// of the header.
    pub(crate) fn root(&self) -> Digest {
        let rest = self.root_without_kv();
        if self.kv.is_empty() { rest } else { state_hash::with_kv(rest, self.kv.root()) }
    }

    pub(crate) fn root_without_kv(&self) -> Digest {
        // A part counts only while it has content, so that the roots under older rules stay the
        // same.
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
