//! Eligibility: which nodes may run a job.

use crate::{JobRecord, Work};
use identity::PublicKey;
use protocol::{Class, Ineligible, Job, NodeRequirements, Profile, Roster, Time};

impl Work {
    pub fn is_cordoned(&self, node: &PublicKey) -> bool {
        self.workers.cordon(node).is_some()
    }

    /// Whether a node is cordoned, or a task of this job that starts `now` could run into one of
    /// its maintenance windows.
    pub fn is_out_of_service(&self, node: &PublicKey, job: &Job, now: Time) -> bool {
        self.is_cordoned(node) || self.workers.in_window(node, now, || job.limits.bounded().wall_ms)
    }

    /// Whether the log contains [`crate::Input::StrictClasses`].
    pub fn has_strict_classes(&self) -> bool {
        self.strict_classes
    }

    /// Whether a node may run a replica of a job now, regardless of its load.
    pub(crate) fn is_eligible(&self, record: &JobRecord, node: &PublicKey) -> bool {
        self.ineligibility(record, node).is_none()
    }

    /// Why a node may not run a replica of a job now; `None` if it may.
    pub(crate) fn ineligibility(&self, record: &JobRecord, node: &PublicKey) -> Option<Ineligible> {
        let Some(candidate) =
            record.candidate(node).filter(|candidate| record.is_candidate(*candidate))
        else {
            return Some(Ineligible::NotDrawn);
        };
        if self.barred.contains(node) {
            return Some(Ineligible::Barred);
        }
        if record.accused.contains(&candidate) {
            return Some(Ineligible::Accused);
        }
        self.unmet_requirement(record, node)
    }

    /// The requirement of a job that a node does not meet now, if there is one.
    pub(crate) fn unmet_requirement(
        &self,
        record: &JobRecord,
        node: &PublicKey,
    ) -> Option<Ineligible> {
        let runs_alone = record.order.payload.verification.k == 1;
        self.unmet_need(record, node).or_else(|| self.distrust(record, node)).or_else(|| {
            (runs_alone && !self.may_be_first(record, node)).then_some(Ineligible::Observed)
        })
    }

    fn unmet_need(&self, record: &JobRecord, node: &PublicKey) -> Option<Ineligible> {
        let needs = &record.order.payload.terms.needs;
        if let Some(reason) = self.workers.cordon(node) {
            return Some(Ineligible::Cordoned { reason: reason.into() });
        }
        let span_ms = || self.span_ms(record, node);
        if self.workers.in_window(node, self.now, span_ms) {
            return Some(Ineligible::Window);
        }
        if let Some(reason) = self.unmet_by_temporary(record, node) {
            return Some(reason);
        }
        let kind = record.order.payload.kind;
        if *needs == NodeRequirements::default() && kind.may_run(false) {
            return None;
        }
        let roster = record.roster().and_then(|root| self.rosters.get(&root));
        let owner = roster.and_then(|roster| roster.node(node)).map(|node| node.owner);
        if !record.order.payload.may_run(owner == Some(record.submitter())) {
            return Some(Ineligible::Owner);
        }
        if roster.is_some_and(|roster| !Job::is_open_to(&record.order, roster, node)) {
            return Some(Ineligible::Class);
        }
        let wrong_owner =
            roster.and_then(|roster| self.wrong_owner(needs, &record.submitter(), roster, node));
        // The profile of an unconnected node is missing or may be outdated. A dial fetches it.
        if wrong_owner.is_some() || self.workers.is_unconnected(node) {
            return wrong_owner;
        }
        self.unmet_by_profile(record, node)
    }

    pub(crate) fn unmet_by_profile(
        &self,
        record: &JobRecord,
        node: &PublicKey,
    ) -> Option<Ineligible> {
        let needs = &record.order.payload.terms.needs;
        self.lending_problem(record, node)
            .or_else(|| self.too_far(needs, node))
            .or_else(|| Self::missing_resource(record, self.workers.profile(node)))
    }

    fn too_far(&self, needs: &NodeRequirements, node: &PublicKey) -> Option<Ineligible> {
        let near_ms = needs.near_ms?;
        let rtt_ms = if *node == self.me { Some(0) } else { self.workers.rtt_ms(node) };
        rtt_ms.is_none_or(|rtt_ms| rtt_ms > near_ms).then_some(Ineligible::Far)
    }

    pub(crate) fn missing_resource(
        record: &JobRecord,
        profile: Option<&Profile>,
    ) -> Option<Ineligible> {
        let job = &record.order.payload;
        let needs = &job.terms.needs;
        let restricted = needs.class == Class::Restricted;
        let reserves = needs.cpus > 0 || needs.gpus > 0;
        let asks = restricted || reserves || needs.disk_bytes > 0;
        if !asks && needs.arch.is_none() && needs.labels.is_empty() {
            return None;
        }
        let Some(profile) = profile else { return Some(Ineligible::Unknown) };
        let (name, value) = Class::RESTRICTED;
        let own = restricted.then_some((name, value));
        let asked = needs.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let has = |(name, value): &(&str, &str)| {
            profile.labels.get(*name).is_some_and(|found| found == value)
        };
        if let Some((name, _)) = asked.chain(own).find(|label| !has(label)) {
            return Some(Ineligible::Label { name: name.into() });
        }
        if needs.arch.as_ref().is_some_and(|arch| *arch != profile.arch) {
            return Some(Ineligible::Arch);
        }
        if needs.cpus > profile.cores {
            return Some(Ineligible::Cpus);
        }
        if usize::from(needs.gpus) > profile.gpus.len() {
            return Some(Ineligible::Gpus);
        }
        if reserves && job.limits.bounded().memory_bytes > profile.memory_bytes {
            return Some(Ineligible::Memory);
        }
        (needs.disk_bytes > profile.disk_bytes).then_some(Ineligible::Disk)
    }

    /// Why the owner or the key of a node excludes it from a job, if they do.
    fn wrong_owner(
        &self,
        needs: &NodeRequirements,
        submitter: &PublicKey,
        roster: &Roster,
        node: &PublicKey,
    ) -> Option<Ineligible> {
        let Some(owner) = roster.node(node).map(|record| record.owner) else {
            return Some(Ineligible::NotDrawn);
        };
        // Earlier versions take the whole party for the submitter, and a log must give every
        // version the same state.
        let counts_as_submitter =
            !self.strict_classes && roster.party(&owner) == roster.party(submitter);
        let submitter = if counts_as_submitter { &owner } else { submitter };
        let is_left_out = !needs.nodes.is_empty() && !needs.nodes.contains(node);
        needs.excludes_owner(submitter, &owner).or(is_left_out.then_some(Ineligible::Node))
    }
}
