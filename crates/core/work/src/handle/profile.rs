//! A node sent its profile.

use crate::{Work, step::StepContext};
use identity::PublicKey;
use protocol::Profile;

impl Work {
    pub(crate) fn on_profile(
        &mut self,
        node: PublicKey,
        profile: Box<Profile>,
        rtt_ms: Option<u32>,
        step: &mut StepContext<'_>,
    ) {
        match self.workers.set_profile(node, profile, rtt_ms) {
            Some(true) => {
                self.eligibility_changed(node, step);
                self.end_jobs_without_lenders(step);
            }
            Some(false) => {}
            None => self.counts.over_bounds += 1,
        }
    }
}
