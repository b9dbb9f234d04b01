//! The ledger refuses a transaction, because executors were sanctioned or removed after the draw.

use crate::{Work, step::StepContext};
use identity::{Digest, PublicKey};
use protocol::{JobId, draw::SkipReason};
use std::collections::BTreeMap;

impl Work {
    pub(crate) fn on_replace_executors(
        &mut self,
        job: JobId,
        tx: Digest,
        refused: PublicKey,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get(&job) else { return };
        let Some(pending) = record.pending_txs.get(&tx) else { return };
        let roster = self.roster.and_then(|(_, root)| self.rosters.get(&root));
        let exclusion = |node: PublicKey| {
            let reason = match roster?.node(&node) {
                // The ledger still accepts the results of some removed nodes.
                None if node == refused => SkipReason::Unfit,
                Some(_) if self.barred.contains(&node) => SkipReason::Sanctioned,
                _ => return None,
            };
            Some((record.candidate(&node)?, reason))
        };
        let mut excluded = BTreeMap::new();
        for task in pending.task_indexes() {
            let skips: Vec<_> = record.executors(task).into_iter().filter_map(exclusion).collect();
            // The ledger takes the outcome of a verdict from any executor.
            if !skips.is_empty() && record.ruling(task).is_none() {
                excluded.insert(task, skips);
            }
        }
        let tasks: Vec<_> = excluded.keys().copied().collect();
        if tasks.is_empty() || self.withdraw(job, tx, step).is_empty() {
            return;
        }
        for task in self.reopen(job, &tasks, step) {
            for (candidate, reason) in &excluded[&task] {
                self.skip(job, task, *candidate, *reason, step);
            }
            if self.jobs[&job].has_contest(task) {
                self.begin_contest(job, task, step);
            } else {
                self.advance(job, task, step);
            }
        }
    }
}
