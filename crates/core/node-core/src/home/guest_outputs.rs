//! Counts the outputs of guests against the storage of their grants.

use super::{Home, HomeError, outputs::JobOutcome};
use objects::{Cid, FileWalker};
use protocol::{JobId, port::Blobs};
use std::collections::BTreeMap;
use work::{
    Input,
    guests::{Allowance, GuestInput, MIN_CHARGED_BYTES},
};

impl Home {
    /// The grant of this owner under which a guest has ordered the job.
    pub(super) fn guest_grant(&self, job: &JobId) -> Option<Allowance> {
        self.cluster.read_local(|work| Some(work.guests().of_job(job)?.root)).0
    }

    /// Runs after the fetch, because an outcome does not have the sizes of stdout and stderr.
    pub(super) async fn count_guest_outputs(
        &self,
        outcomes: &[JobOutcome],
    ) -> Result<(), HomeError> {
        let mut totals = BTreeMap::new();
        for (job, outcome) in outcomes {
            let Some(root) = self.guest_grant(job) else { continue };
            let mut printed = 0_u64;
            for stream in [outcome.stdout, outcome.stderr] {
                printed = printed.saturating_add(self.stored_size(stream).await.unwrap_or(0));
            }
            let sizes = outcome.outputs.iter().map(|output| output.size_bytes).chain([printed]);
            let (_, total) = totals.entry(root.grant).or_insert((root, 0));
            *total =
                sizes.map(|size| size.max(MIN_CHARGED_BYTES)).fold(*total, u64::saturating_add);
        }
        for (root, bytes) in totals.into_values() {
            self.submit_input(Input::Guest(GuestInput::Stored { root, bytes })).await?;
        }
        Ok(())
    }

    /// `None` if the fetch has failed, which the job's errors show.
    async fn stored_size(&self, file: Cid) -> Option<u64> {
        let block = self.store.get(file).await.ok()??;
        let mut walker = FileWalker::new(file, u64::MAX);
        walker.give(file, block).ok()?;
        walker.size_bytes()
    }
}
