//! A node is gone, and the home waits only for its long tasks.

use crate::{Work, state::Timer, step::StepContext};
use identity::PublicKey;

impl Work {
    pub(crate) fn on_gone(&mut self, node: PublicKey, step: &mut StepContext<'_>) {
        self.heartbeats = true;
        // The home's own node always counts as connected.
        if node == self.me {
            return;
        }
        self.end_dial(&node, step);
        let until = step.now;
        if let Some(before) = self.workers.leave(&node, until) {
            self.timers.remove(before, Timer::Away(node));
        }
        self.on_away(node, until, step);
        self.forget_boot(node, step);
        self.end_jobs_without_lenders(step);
    }
}
