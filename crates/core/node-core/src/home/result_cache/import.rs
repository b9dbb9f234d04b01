//! Adds results from receipts that another member of the cluster wrote.

use super::entries_of;
use crate::home::{Home, HomeError, mirror::other_voters};
use concurrency::blocking;
use objects::Cid;
use protocol::{JobId, Receipt, TaskIndex, limits, port::Sequential};

const RECEIPT_BYTES: u64 = limits::RECEIPT_BYTES as u64;

impl Home {
    /// Adds the results of a finished job, whichever member wrote its receipt. Only voters do this,
    /// because only they keep copies of receipts and outputs. Receipts are read one after the
    /// other. A receipt that cannot be read only costs time later.
    pub(in crate::home) async fn import_results(
        self,
        job: JobId,
        receipt: Cid,
    ) -> Result<(), HomeError> {
        let Ok(_permit) = self.known.import_permit.acquire().await else { return Ok(()) };
        // A job that the queue has forgotten meanwhile may have been a guest's.
        let is_left_out = |work: &work::Work| {
            let done = work.finished().find(|done| done.job == job);
            done.is_none_or(|done| done.of_flow || done.private.is_some())
                || work.guests().of_job(&job).is_some()
        };
        // The task that writes the receipt also writes the cache entries.
        if self.known.is_being_written(&job) || self.cluster.read_local(is_left_out).0 {
            return Ok(());
        }
        match self.known.receipt(&job).await {
            Ok(None) => {}
            Ok(Some(_)) => return Ok(()),
            Err(error) => {
                tracing::warn!(%job, %error, "the results of this job will not be reused");
                return Ok(());
            }
        }
        let (others, votes) = other_voters(&self.cluster, self.streams.me());
        if !votes {
            return Ok(());
        }
        // A majority had the receipt before the job counted as finished, but this node may not be
        // one of them.
        let bytes = match self.fetcher.read_file(receipt, &others, RECEIPT_BYTES).await {
            Ok(bytes) => bytes,
            Err(error) => {
                tracing::debug!(%job, %receipt, %error, "the results of this job will not be reused");
                return Ok(());
            }
        };
        let network = self.chain.network();
        let found = blocking(move || {
            let (read, report) = Receipt::verify_abridged(&bytes, |_| Some(network), &Sequential)
                .map_err(|error| error.to_string())?;
            if read.body.order.payload.is_for_witness() {
                return Ok(None);
            }
            let settled = |task: TaskIndex| {
                let task = report.settled.get(&task)?;
                Some((task.height, task.executors.iter().map(|(node, _)| *node).collect()))
            };
            Ok::<_, String>(Some(entries_of(&read.body, &report.segments, settled, receipt)))
        });
        let found = match found.await? {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(()),
            Err(reason) => {
                tracing::error!(%job, %receipt, reason, "the receipt does not verify");
                return Ok(());
            }
        };
        if let Some(written) = self.known.write(job, found).await
            && let Err(error) = self.known.add_to_index(written).await
        {
            tracing::warn!(%job, %error, "the results of this job will not be reused");
        }
        Ok(())
    }
}
