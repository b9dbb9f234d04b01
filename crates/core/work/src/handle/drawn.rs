//! An order that waited gets its draw: a sealed one from the beacon after it, a held one from the
//! latest beacon.

use crate::{Work, state::Draw, step::StepContext};
use identity::Digest;
use protocol::{Height, JobEvent, JobId, Roster};

impl Work {
    pub(crate) fn on_drawn(
        &mut self,
        job: JobId,
        drawn: Height,
        beacon: Digest,
        roster: Roster,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        if record.draw.is_some() {
            self.counts.repeated += 1;
            return;
        }
        // The job was cancelled, has expired, or is still held.
        if !record.awaits_draw() {
            self.counts.late += 1;
            return;
        }
        let root = roster.root();
        let scored = self.config.places_by_score(&record.order.payload);
        record.draw = Some(Draw::new(drawn, beacon, root, &roster, scored));
        let parties = roster.parties();
        self.rosters.insert(root, roster);
        self.stop_draw_requests(job);
        step.event(job, JobEvent::Drawn { drawn });
        self.start_job(job, parties, step);
    }
}
