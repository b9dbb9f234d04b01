//! Lenders: which nodes of other owners may get a native task, and how many.
//!
//! No draw chooses them. Every replica goes to the next free node whose party lacks the task, in
//! the same way as the only replica of any other job.

use crate::{JobRecord, Work, state::CandidateIndex, step::StepContext};
use identity::PublicKey;
use protocol::{Ineligible, JobId, NotAgreed, TaskIndex};
use std::collections::BTreeSet;

impl Work {
    /// Why a node of another owner does not lend to this job, if so.
    pub(crate) fn lending_problem(
        &self,
        record: &JobRecord,
        node: &PublicKey,
    ) -> Option<Ineligible> {
        if !record.order.payload.terms.borrows || self.belongs_to_submitter(record, node) {
            return None;
        }
        let Some(profile) = self.workers.profile(node) else { return Some(Ineligible::Unknown) };
        let problem = profile.offer_problem(&record.submitter(), &record.order.payload)?;
        Some(Ineligible::Lending { problem })
    }

    /// Whether a node belongs to the submitter of a job.
    pub(crate) fn belongs_to_submitter(&self, record: &JobRecord, node: &PublicKey) -> bool {
        let roster = record.roster().and_then(|root| self.rosters.get(&root));
        roster.and_then(|roster| roster.owner_of(node)) == Some(record.submitter())
    }

    /// Whether a node has no core for one more task of a job that borrows. A task in a node's queue
    /// could not move to a lender that becomes free sooner.
    pub(crate) fn is_full_for_borrower(&self, record: &JobRecord, node: &PublicKey) -> bool {
        if !record.order.payload.terms.borrows {
            return false;
        }
        let cpus_of =
            |record: &JobRecord| usize::from(record.order.payload.terms.needs.cpus.max(1));
        let borrowers = self.jobs.values().filter(|other| other.order.payload.terms.borrows);
        let taken: usize =
            borrowers.map(|other| cpus_of(other) * self.uncommitted(node, other).count()).sum();
        let offer =
            self.workers.profile(node).and_then(|profile| profile.offer_to(&record.submitter()));
        let cores = offer.map_or_else(|| self.cores(node), |offer| offer.cores.into());
        taken > 0 && taken + cpus_of(record) > cores
    }

    /// Whether a node stays ineligible for a job that borrows until a person acts.
    pub(crate) fn is_ruled_out(&self, record: &JobRecord, node: &PublicKey) -> bool {
        record.order.payload.terms.borrows
            && match self.unmet_requirement(record, node) {
                None
                | Some(
                    Ineligible::Cordoned { .. }
                    | Ineligible::Window
                    | Ineligible::Observed
                    | Ineligible::Boot,
                ) => false,
                Some(Ineligible::Unknown) => !self.workers.is_up(node),
                Some(_) => true,
            }
    }

    /// Ends the waiting tasks of every job to which too few parties lend. Their author then learns
    /// the cause at once, and not when the job expires.
    pub(crate) fn end_jobs_without_lenders(&mut self, step: &mut StepContext<'_>) {
        let lacks_lenders = |record: &&JobRecord| {
            let job = &record.order.payload;
            if !job.terms.borrows || record.draw.is_none() || record.progress.waiting == 0 {
                return false;
            }
            let mut candidates = record.candidates();
            candidates.retain(|candidate| !self.is_ruled_out(record, &record.node(*candidate)));
            let parties: BTreeSet<_> =
                candidates.into_iter().map(|candidate| record.party(candidate)).collect();
            parties.len() < usize::from(job.verification.k)
        };
        let jobs: Vec<JobId> =
            self.jobs.values().filter(lacks_lenders).map(|record| record.id).collect();
        for job in jobs {
            self.unsettle_rest(job, &NotAgreed::NoCandidates, step);
            step.changed_jobs.insert(job);
        }
    }
}

impl JobRecord {
    /// Whether the party of a candidate has a replica of a task whose native results are compared.
    pub(crate) fn has_replica_in_party(&self, task: TaskIndex, candidate: CandidateIndex) -> bool {
        let party = self.party(candidate);
        self.order.payload.compares_native_results()
            && self.live_candidates(task).into_iter().any(|other| self.party(other) == party)
    }
}
