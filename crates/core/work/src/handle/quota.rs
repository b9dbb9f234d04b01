//! An owner sets or removes the quota of a submitter.

use crate::{Work, queue::quota::QUOTAS, step::StepContext};
use identity::PublicKey;
use protocol::Quota;

impl Work {
    pub(crate) fn on_quota(
        &mut self,
        submitter: PublicKey,
        quota: Option<Quota>,
        step: &mut StepContext<'_>,
    ) {
        match quota {
            Some(_) if self.quotas.len() >= QUOTAS && !self.quotas.contains_key(&submitter) => {
                self.counts.over_bounds += 1;
            }
            Some(quota) => {
                self.quotas.insert(submitter, quota);
            }
            None => {
                self.quotas.remove(&submitter);
            }
        }
        step.jobs_to_schedule.append(&mut self.capped);
    }
}
