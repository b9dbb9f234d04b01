//! A node connected, perhaps again.

use crate::{Work, queue::place::Readmission, state::Timer, step::StepContext};
use identity::PublicKey;
use protocol::{JobId, TaskIndex};

impl Work {
    pub(crate) fn on_connected(&mut self, node: PublicKey, step: &mut StepContext<'_>) {
        let was_unconnected = self.end_dial(&node, step);
        let Some(waited) = self.workers.connect(node, step.now) else {
            self.counts.over_bounds += 1;
            return;
        };
        if let Some(until) = waited {
            self.timers.remove(until, Timer::Away(node));
        }
        self.end_absence(&node);
        self.resend_all(&node, step);
        if was_unconnected {
            // Its profile counts from now on.
            self.eligibility_changed(node, step);
        } else {
            self.ask_for_late_outcomes(&node, step);
        }
        step.free_nodes.insert(node);
        let tasks: Vec<_> = self.tasks_lacking_candidates.iter().copied().collect();
        for (job, task) in tasks {
            self.readmit_and_place(job, task, Readmission::Reconnected(node), step);
        }
    }

    /// Sends a node all messages about its open replicas again, because it may have missed them.
    pub(crate) fn resend_all(&self, node: &PublicKey, step: &mut StepContext<'_>) {
        for (job, task) in self.workers.open_replicas(node) {
            self.resend(node, (job, task), step);
        }
    }

    /// Sends a node all messages about one of its open replicas again.
    pub(crate) fn resend(
        &self,
        node: &PublicKey,
        (job, task): (JobId, TaskIndex),
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get(&job) else { return };
        let attempt = record.candidate(node).and_then(|candidate| record.attempt(task, candidate));
        let (Some(attempt), Some(attempts)) = (attempt, record.attempts(task)) else { return };
        // The node may have rebooted, and would then start the task again. Its next quote resends
        // it.
        if record.order.payload.terms.needs.measured_boot
            && !record.measured.as_ref().is_some_and(|all| all.contains(node))
        {
            return;
        }
        step.assign((*node, job), (task, attempt));
        if attempts.replica(attempt).shown.is_some() {
            step.show((*node, job), task);
        }
    }
}
