//! What this machine knows about jobs besides the replicated state.

use super::Home;
use crate::{errors::internal, job_events::JobEventBus, metrics};
use api::{ApiError, JobError};
use objects::Cid;
use protocol::JobId;
use std::collections::BTreeSet;
use work::Work;

impl Home {
    /// The number of tasks that got a result under this node's lead since it started.
    pub fn agreed_tasks(&self) -> u64 {
        self.metrics.agreed_tasks()
    }

    pub fn job_events(&self) -> &JobEventBus {
        &self.job_events
    }

    /// The steps of a job that keep failing here.
    pub fn errors_of(&self, job: &JobId) -> Vec<JobError> {
        self.job_errors.of(job)
    }

    /// A job's receipt from the result cache, which keeps it after the job itself is forgotten.
    pub async fn cached_receipt(&self, job: &JobId) -> Result<Option<Cid>, ApiError> {
        self.known.receipt(job).await.map_err(internal)
    }

    /// The objects of the result cache.
    pub async fn cached_objects(&self) -> Result<BTreeSet<Cid>, ApiError> {
        self.known.objects().await.map_err(internal)
    }

    /// Measures how long blocks take to become final, until the node ends.
    pub async fn count_blocks(self) -> anyhow::Result<()> {
        metrics::count_blocks(self.chain, self.clock, self.metrics).await
    }

    /// The metrics of jobs, store, ledger and process.
    pub async fn render_metrics(&self) -> String {
        let counts = |work: &Work| (work.totals(), work.counts().copies);
        let (totals, copies) = self.cluster.read_if_attached(counts);
        let store = self.store.status().await.ok();
        let peers = self.streams.peers().len();
        self.metrics.render(&totals, copies, store, &self.chain, self.clock.now(), peers)
    }
}
