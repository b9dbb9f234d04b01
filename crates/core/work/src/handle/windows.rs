//! The owner of a node announces its maintenance windows.

use crate::{Window, Work, queue::place::Readmission, state::Timer, step::StepContext};
use identity::PublicKey;
use protocol::draw::SkipReason;

impl Work {
    pub(crate) fn on_windows(
        &mut self,
        node: PublicKey,
        windows: Vec<Window>,
        step: &mut StepContext<'_>,
    ) {
        if let Some(due) = self.workers.next_change(&node, step.now) {
            self.timers.remove(due, Timer::Window(node));
        }
        if self.workers.set_windows(node, windows, step.now) {
            self.eligibility_changed(node, step);
        } else {
            self.counts.over_bounds += 1;
        }
    }

    /// Updates queued tasks after the eligibility of a node changed: jobs that it may no longer run
    /// skip it, and jobs that it may now run can use it.
    pub(crate) fn eligibility_changed(&mut self, node: PublicKey, step: &mut StepContext<'_>) {
        if let Some(due) = self.workers.next_change(&node, step.now) {
            self.timers.set(due, Timer::Window(node));
        }
        for (job, task) in self.workers.queue(&node) {
            let Some(record) = self.jobs.get(&job) else { continue };
            let Some(candidate) = record.candidate(&node) else { continue };
            if self.unmet_requirement(record, &node).is_some() {
                self.skip(job, task, candidate, SkipReason::Unfit, step);
                self.advance(job, task, step);
            }
        }
        let tasks: Vec<_> = self.tasks_lacking_candidates.iter().copied().collect();
        for (job, task) in tasks {
            self.readmit_and_place(job, task, Readmission::Eligible(node), step);
        }
        self.review_reassigned(step);
        // Observed nodes take over a job that no other node may run.
        step.free_nodes.extend(self.observed());
        step.free_nodes.insert(node);
    }
}
