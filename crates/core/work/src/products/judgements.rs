//! Applies the owner's judgement of nodes to placement: levels, trust, and measured boots.

use crate::{JobRecord, Work, queue::place::Readmission, step::StepContext};
use identity::PublicKey;
use protocol::{
    Ineligible, JobId, Time,
    draw::SkipReason,
    pairs,
    trust::{Judgement, Level, Trust},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Judgements {
    #[serde(with = "pairs")]
    nodes: BTreeMap<PublicKey, Judgement>,
    observed: BTreeSet<PublicKey>,
    /// The highest trust in a node of another owner, and at least neutral.
    best_trust: Trust,
    /// When the histories of nodes last faded.
    pub(crate) faded: Time,
}

impl Work {
    /// The content of the last [`crate::Input::Judgements`], if the log has one.
    pub fn judgements(&self) -> Option<&BTreeMap<PublicKey, Judgement>> {
        self.judgements.as_ref().map(|all| &all.nodes)
    }

    pub fn judgement(&self, node: &PublicKey) -> Judgement {
        self.judgements().and_then(|all| all.get(node)).copied().unwrap_or_default()
    }

    /// The unfinished jobs that ask for a measured boot, with the nodes that have proven theirs.
    pub fn measured_jobs(&self) -> Vec<(JobId, Option<BTreeSet<PublicKey>>)> {
        let asks =
            |it: &&JobRecord| it.order.payload.terms.needs.measured_boot && !it.is_finished();
        self.jobs.values().filter(asks).map(|it| (it.id, it.measured.clone())).collect()
    }

    pub(crate) fn on_judgements(
        &mut self,
        all: Vec<(PublicKey, Judgement)>,
        step: &mut StepContext<'_>,
    ) {
        let nodes = BTreeMap::from_iter(all);
        let known = self.judgements().into_iter().flatten().chain(&nodes).map(|(node, _)| *node);
        let differs =
            |node: &PublicKey| self.judgement(node) != nodes.get(node).copied().unwrap_or_default();
        let changed: BTreeSet<_> = known.filter(differs).collect();
        let roster = self.roster.and_then(|(_, root)| self.rosters.get(&root));
        let owner = |node: &PublicKey| Some(roster?.node(node)?.owner);
        let foreign = nodes.iter().filter(|(node, _)| owner(node) != owner(&self.me));
        let observed = nodes.iter().filter(|(_, it)| it.level == Level::Observed);
        self.judgements = Some(Judgements {
            best_trust: foreign.map(|(_, it)| it.trust).fold(Trust::NEUTRAL, Trust::max),
            observed: observed.map(|(node, _)| *node).collect(),
            faded: self.judgements.as_ref().map_or(step.now, |before| before.faded),
            nodes,
        });
        changed.into_iter().for_each(|node| self.trust_changed(node, step));
        // A quarantine may outlast the sanction for which a task skipped the node.
        for (job, task) in self.tasks_lacking_candidates.clone() {
            self.readmit_and_place(job, task, Readmission::Released, step);
        }
    }

    pub(crate) fn on_boot(
        &mut self,
        job: JobId,
        nodes: BTreeSet<PublicKey>,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let changed = match &record.measured {
            Some(before) => before ^ &nodes,
            None => {
                let in_use = |node: &&PublicKey| !self.workers.open_replicas(node).is_empty();
                record.drawn_nodes().filter(in_use).chain(&nodes).copied().collect()
            }
        };
        record.measured = Some(nodes);
        for node in changed {
            for replica in self.workers.open_replicas(&node).into_iter().filter(|it| it.0 == job) {
                self.resend(&node, replica, step);
            }
            self.trust_changed(node, step);
        }
        step.jobs_to_schedule.insert(job);
    }

    /// A node without a connection may reboot, so its quotes no longer count.
    pub(crate) fn forget_boot(&mut self, node: PublicKey, step: &mut StepContext<'_>) {
        let sets = self.jobs.values_mut().filter_map(|record| record.measured.as_mut());
        if node != self.me && sets.filter_map(|nodes| nodes.take(&node)).count() > 0 {
            self.trust_changed(node, step);
        }
    }

    /// Takes back the uncommitted replicas that the owner no longer wants on a node. Those of a
    /// liar stay, as they do under a sanction: its claims are evidence.
    fn trust_changed(&mut self, node: PublicKey, step: &mut StepContext<'_>) {
        for (job, task) in self.workers.open_replicas(&node) {
            let Some(record) = self.jobs.get(&job) else { continue };
            let Some(candidate) = record.candidate(&node) else { continue };
            let replica = record.attempts(task).zip(record.attempt(task, candidate));
            let is_unwanted = match self.distrust(record, &node) {
                Some(Ineligible::Blocked | Ineligible::Trust) => true,
                // A wrong quote puts the node under observation. A missing one does not.
                Some(Ineligible::Boot) => record.measured.is_some() && self.is_observed(&node),
                // It may also quarantine the node. Members without the wide-area rules lack this arm.
                Some(Ineligible::Quarantined) if self.wide_area => {
                    record.measured.as_ref().is_some_and(|passed| !passed.contains(&node))
                }
                _ => false,
            };
            if is_unwanted && replica.is_some_and(|(all, at)| all.replica(at).commit.is_none()) {
                self.skip(job, task, candidate, SkipReason::Unfit, step);
                self.advance(job, task, step);
            }
        }
        self.eligibility_changed(node, step);
    }

    /// Why a node may run no replica of a job, if its level, trust or boot is the reason.
    pub(crate) fn distrust(&self, record: &JobRecord, node: &PublicKey) -> Option<Ineligible> {
        let needs = &record.order.payload.terms.needs;
        let is_measured = record.measured.as_ref().is_some_and(|all| all.contains(node));
        let boot = (needs.measured_boot && !is_measured).then_some(Ineligible::Boot);
        let mut judgement = self.judgement(node);
        if self.ignores_levels(record) {
            judgement = Judgement { trust: judgement.trust, ..Judgement::default() };
        }
        judgement.ineligibility(needs).or(boot)
    }

    /// Whether an unfinished job asks this owner to witness a result, whatever its level.
    pub fn awaits_witness(&self, owner: &PublicKey) -> bool {
        self.jobs.values().any(|record| {
            self.ignores_levels(record)
                && !record.is_finished()
                && record.order.payload.terms.needs.owners.contains(owner)
        })
    }

    /// No quarantine removes a witness, unless the data is private. Members without the wide-area
    /// rules know no witnesses.
    fn ignores_levels(&self, record: &JobRecord) -> bool {
        let job = &record.order.payload;
        self.wide_area
            && job.is_for_witness()
            && job.kind.is_compared()
            && !job.kind.is_private()
            && !job.has_additions()
            && job.terms.needs.owners.len() == 1
    }

    /// Whether [`Self::distrust`] or an observation keeps a node from a job.
    pub(crate) fn is_kept_away(&self, record: &JobRecord, node: &PublicKey) -> bool {
        self.distrust(record, node).is_some()
            || self.unmet_requirement(record, node) == Some(Ineligible::Observed)
    }

    pub(crate) fn observed(&self) -> impl Iterator<Item = &PublicKey> {
        self.judgements.iter().flat_map(|all| &all.observed)
    }

    pub(crate) fn is_observed(&self, node: &PublicKey) -> bool {
        self.judgements.as_ref().is_some_and(|all| all.observed.contains(node))
    }

    /// An observed node gets a first replica only of a job that no other node may run. Otherwise
    /// mere suspicion would stop a job that names the node.
    pub(crate) fn may_be_first(&self, record: &JobRecord, node: &PublicKey) -> bool {
        let is_better = |other| !self.is_observed(other) && self.is_eligible(record, other);
        !self.is_observed(node)
            || record.order.payload.compares_native_results()
            || !record.drawn_nodes().any(is_better)
    }

    /// Scales a factor of the score by the trust in a node, compared with the most trusted one.
    pub(crate) fn scale_by_trust(&self, factor: u32, node: &PublicKey) -> u32 {
        let Some(Judgements { best_trust, .. }) = self.judgements else { return factor };
        factor * u32::from(self.judgement(node).trust.min(best_trust).0) / u32::from(best_trust.0)
    }
}
