//! The receipt of a finished job is stored, and the home forgets the job itself.

use crate::{Progress, Work, is_keyed_nonce, state::Summary, state::Timer, step::StepContext};
use objects::Cid;
use protocol::{JobEvent, JobId};

/// Summaries of the orders of flows that stay. Flows would displace those of all other jobs.
const FLOW_SUMMARIES: usize = 32;

impl Work {
    pub(crate) fn on_receipt_stored(
        &mut self,
        job: JobId,
        receipt: Cid,
        step: &mut StepContext<'_>,
    ) {
        if !self.jobs.get(&job).is_some_and(|record| record.is_finished()) {
            self.counts.late += 1;
            return;
        }
        let Some(record) = self.jobs.remove(&job) else { return };
        self.locality.remove_job(&job);
        if let Some(again) = record.receipt_retry_at {
            self.timers.remove(again, Timer::Store(job));
        }
        self.timers.remove(record.order.payload.expires, Timer::Expiry(job));
        self.capped.remove(&job);
        for added in &record.additions {
            self.additions.remove(&added.id);
        }
        self.drop_rosters();
        let succeeded = record.succeeded();
        let cancelled = record.tasks.has_cancelled() || record.has_cancelled_segments();
        let Progress { settled, unsettled, .. } = record.task_progress();
        let of_flow = record.is_of_flow();
        step.event(job, JobEvent::Finished { settled, unsettled, receipt });
        self.finished.push_back(Summary {
            job,
            submitter: record.submitter(),
            nonce: Some(record.order.payload.nonce).filter(is_keyed_nonce),
            admitted: record.admitted,
            finished: step.now,
            settled,
            unsettled,
            covered: record.covered_count(),
            succeeded,
            cancelled,
            times: record.times,
            left: record.unfinished,
            receipt,
            of_flow,
            has_states: record.order.payload.has_checkpoints(),
            private: record.order.payload.kind.is_private().then(|| Box::new(record.order)),
        });
        if of_flow {
            self.record_flow_receipt(job, receipt, step);
            let mut of_flows = self.finished.iter().enumerate().filter(|(_, job)| job.of_flow);
            if let Some((oldest, _)) = of_flows.nth_back(FLOW_SUMMARIES) {
                self.finished.remove(oldest);
            }
        }
        while self.finished.len() > self.config.finished_jobs {
            // States stay until their job is removed, unless such jobs fill half of the list.
            let mut older = self.finished.iter().take(self.config.finished_jobs / 2 + 1);
            let oldest = older.position(|job| !job.has_states).unwrap_or(0);
            self.finished.remove(oldest);
        }
    }
}
