//! The ledger has a new roster: it admitted, barred or released nodes.

use crate::{Work, queue::place::Readmission, step::StepContext};
use protocol::{Height, Roster};
use std::collections::BTreeSet;

impl Work {
    pub(crate) fn on_roster(&mut self, height: Height, roster: Roster, step: &mut StepContext<'_>) {
        if self.roster.is_some_and(|(last, _)| last > height) {
            return;
        }
        let root = roster.root();
        let barred = roster.barred_nodes();
        self.update_unconnected(&roster);
        self.forget_temporary_nodes(&roster);
        self.rosters.insert(root, roster);
        self.roster = Some((height, root));
        self.drop_rosters();
        if barred != self.barred {
            self.barred = barred;
            let tasks: Vec<_> = self.tasks_lacking_candidates.iter().copied().collect();
            for (job, task) in tasks {
                self.readmit_and_place(job, task, Readmission::Released, step);
            }
            self.review_reassigned(step);
            // Released nodes may get first replicas again.
            step.free_nodes.extend(self.workers.with_slots().copied());
        }
    }

    /// Drops rosters that are neither the latest nor used by a live job.
    pub(crate) fn drop_rosters(&mut self) {
        let last = self.roster.map(|(_, root)| root);
        let used: BTreeSet<_> =
            self.jobs.values().filter_map(|record| record.roster()).chain(last).collect();
        self.rosters.retain(|root, _| used.contains(root));
    }
}
