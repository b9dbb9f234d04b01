//! Probes: further replicas on observed nodes, for tasks that need only one.
//!
//! An observed node runs no task alone. Without probes it would sit out its observation wherever
//! jobs use `single`, and then lie again. A probe is not part of the agreement, but its outcome is
//! a claim: if it differs, the validators rule.

use crate::{
    Work,
    state::{CandidateIndex, Readiness},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{JobId, Params, TaskIndex};

/// A task waits for its probe this long, or for a quarter of its run time if that is longer.
const MIN_WAIT_MS: u64 = 2_000;
/// A node that kept a task waiting in vain gets no probes for this long.
const PAUSE_MS: u64 = 60_000;

impl Work {
    /// The content of the last [`crate::Input::VerdictFuel`], or that of a default genesis.
    pub fn verdict_fuel(&self) -> u64 {
        self.verdict_fuel.unwrap_or_else(|| Params::default().verdict_fuel)
    }

    /// Gives a task that has just started to a free observed node too, if there is one.
    pub(crate) fn start_probe(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let Some(candidate) = self.node_to_probe(&job, task) else { return };
        if let Some((attempts, _)) =
            self.jobs.get_mut(&job).and_then(|record| record.attempts_mut(task))
        {
            attempts.probe = Some(candidate);
            self.start(job, task, candidate, step);
        }
    }

    fn node_to_probe(&self, job: &JobId, task: TaskIndex) -> Option<CandidateIndex> {
        self.observed().next()?;
        let record = self.jobs.get(job)?;
        let order = &record.order.payload;
        let [first] = record.tasks.assigned(task)[..] else { return None };
        // Where no verdict is possible, a lying probe would spoil the task and go unpunished.
        let allows_verdict = order.kind.is_audited() && order.limits.fuel <= self.verdict_fuel();
        if order.verification.k > 1 || !allows_verdict || record.is_of_flow() {
            return None;
        }
        let is_free = |node: &&PublicKey| {
            let missed = self.workers.state(node).and_then(|state| state.info.missed_probe);
            missed.is_none_or(|at| self.now.0.abs_diff(at.0) >= PAUSE_MS)
                && self.readiness_of(record, node) == Readiness::Free
                && self.ineligibility(record, node) == Some(protocol::Ineligible::Observed)
        };
        let free = self.observed().filter(is_free).filter_map(|node| record.candidate(node));
        let free: Vec<_> =
            free.filter(|other| record.party(*other) != record.party(first)).collect();
        free.get((task.0 as usize).checked_rem(free.len())?).copied()
    }

    /// Limits the wait for a probe once the first replica has committed.
    pub(crate) fn await_probe(
        &mut self,
        job: JobId,
        task: TaskIndex,
        by: CandidateIndex,
        step: &StepContext<'_>,
    ) {
        let Some(attempts) = self.jobs.get(&job).and_then(|record| record.attempts(task)) else {
            return;
        };
        if attempts.probe.is_some() && attempts.first == Some(by) {
            let took_ms =
                attempts.replicas.first().and_then(|replica| replica.took_ms).unwrap_or(0);
            self.check_straggler_at(job, task, step.now.after_ms((took_ms / 4).max(MIN_WAIT_MS)));
        }
    }

    /// Counts a probe as failed if its time is up although the first replica has committed.
    pub(crate) fn note_missed_probe(&mut self, job: JobId, task: TaskIndex) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let Some(probe) = record.attempts(task).and_then(|attempts| attempts.probe) else { return };
        if let Some(state) = self.workers.state_mut(&record.node(probe))
            && let Some((attempts, _)) = record.attempts_mut(task)
            && let [first, probe] = &mut attempts.replicas[..]
            && first.commit.is_some()
        {
            probe.failed = true;
            state.info.missed_probe = Some(self.now);
        }
    }

    /// Stops waiting for the probe of a task. Returns false if there is none.
    pub(crate) fn end_probe(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) -> bool {
        let attempts = self.jobs.get_mut(&job).and_then(|record| record.attempts_mut(task));
        let Some(probe) = attempts.and_then(|(it, _)| it.probe.take()) else { return false };
        self.release_replica(job, task, probe, step);
        true
    }
}
