//! The home accepted an order, and draws the nodes of its tasks at once.

use crate::{
    Effect, Work,
    state::{Draw, JobRecord, Timer},
    step::StepContext,
};
use identity::{Digest, Signed};
use protocol::{Height, Job, JobEvent, JobId, NotAgreed};

impl Work {
    pub(crate) fn on_submit(
        &mut self,
        order: Signed<Job>,
        drawn: Height,
        beacon: Digest,
        step: &mut StepContext<'_>,
    ) {
        let job = order.payload.id();
        let (_, root) = self.roster.unwrap_or_default();
        let roster = self.rosters.entry(root).or_default();
        let parties = roster.parties();
        let draw =
            Draw::new(drawn, beacon, root, roster, self.config.places_by_score(&order.payload));
        if self.admit(order, Some(draw), step) {
            self.start_job(job, parties, step);
        }
    }

    /// Creates the job of an order. Returns false if the home has the job already or has no
    /// capacity.
    pub(crate) fn admit(
        &mut self,
        order: Signed<Job>,
        draw: Option<Draw>,
        step: &mut StepContext<'_>,
    ) -> bool {
        let job = order.payload.id();
        if self.knows(&job) {
            self.counts.repeated += 1;
            return false;
        }
        let (tasks, verification) = (order.payload.tasks, order.payload.verification);
        // The deadline may have passed since the node admitted the order. The job runs anyway,
        // late.
        if let Err(error) = self.check_submission(&Job::submitter(&order), tasks, step.now, None) {
            step.effect(Effect::Refused { job, error });
            return false;
        }
        self.timers.set(order.payload.expires, Timer::Expiry(job));
        let record = JobRecord::new(order, draw, step.now, self.turns);
        let drawn = record.drawn();
        self.jobs.insert(job, record);
        step.event(job, JobEvent::Admitted { job, tasks, drawn, verification });
        true
    }

    /// Starts a job that was drawn, if the roster has enough parties.
    pub(crate) fn start_job(&mut self, job: JobId, parties: usize, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get(&job) else { return };
        if parties >= usize::from(record.order.payload.verification.k) {
            self.earmark_tasks(&job);
            self.begin_grouping(&job, parties);
            step.jobs_to_schedule.insert(job);
            self.end_jobs_without_lenders(step);
        } else {
            self.unsettle_all(job, &NotAgreed::NoCandidates, step);
        }
    }
}
