//! Fetches objects that live jobs need and this node lacks, from nodes that ran tasks of the jobs.
//! A home lacks objects if it was recovered from a backup, or was elected before its own copies
//! were complete.

use super::{Home, HomeError};
use crate::{private::PrivateStore, sources::sources};
use futures::{StreamExt, future, stream};
use identity::PublicKey;
use objects::{Cid, Codec};
use protocol::{JobId, TaskTable};
use std::collections::BTreeSet;

/// Maximum number of peers that are asked for an object.
const MAX_PEERS: usize = 16;
/// The first and the longest pause before another try.
const PAUSE_MS: (u64, u64) = (1_000, 60_000);

/// Jobs whose objects are fetched at once.
const JOBS_AT_ONCE: usize = 8;
/// Maximum number of tasks of a job whose executors are asked first.
const MAX_TASKS: usize = 64;

/// The objects that a job names, and nodes that were assigned tasks of the job.
pub(super) struct JobObjects {
    job: JobId,
    program: Cid,
    /// The table of the order, and those that were added to it.
    tables: Vec<Cid>,
    executors: BTreeSet<PublicKey>,
}

impl Home {
    /// Tries until all objects are here. Then this waits until the node loses the lead, because a
    /// leader's task that ends would be started again.
    pub(super) async fn fetch_missing_objects(self) -> Result<(), HomeError> {
        let mut remaining = self.cluster.read(live_job_objects).await?;
        let mut pause_ms = PAUSE_MS.0;
        loop {
            // A job whose objects cannot be found does not delay the others.
            let attempts =
                stream::iter(remaining).map(|job_objects| self.try_to_fetch(job_objects));
            remaining =
                attempts.buffer_unordered(JOBS_AT_ONCE).filter_map(future::ready).collect().await;
            if remaining.is_empty() {
                break;
            }
            self.clock.pause(pause_ms).await;
            pause_ms = (pause_ms * 2).min(PAUSE_MS.1);
        }
        std::future::pending().await
    }

    /// Gives the objects back if some are still missing.
    async fn try_to_fetch(&self, job_objects: JobObjects) -> Option<JobObjects> {
        let job = job_objects.job;
        let (ended, _) = self.cluster.read_local(|work| work.job(&job).is_none());
        if ended {
            return None;
        }
        let reason = self.fetch_job_objects(&job_objects).await.err()?;
        tracing::info!(%job, reason, "files of a job are missing; trying again");
        Some(job_objects)
    }

    pub(super) async fn fetch_job_objects(&self, job_objects: &JobObjects) -> Result<(), String> {
        let JobObjects { job, program, tables, .. } = job_objects;
        let private = self.private_store(*job).await.map_err(|error| error.to_string())?;
        let private = private.as_deref();
        self.fetch_missing(job_objects, private, tables.iter().chain([program]).copied()).await?;
        for table in tables {
            let bytes =
                self.blobs_of(private).get(*table).await.map_err(|error| error.to_string())?;
            let bytes = bytes.ok_or_else(|| format!("its task table {table} is gone"))?;
            let table = TaskTable::decode(&bytes).map_err(|error| error.to_string())?;
            let mut roots = table.roots();
            if let Some(terms) = table.private() {
                roots.insert(terms.program);
                roots.retain(|root| !terms.public.contains(root));
                self.fetch_missing(job_objects, None, terms.public.clone()).await?;
            }
            self.fetch_missing(job_objects, private, roots).await?;
        }
        Ok(())
    }

    async fn fetch_missing(
        &self,
        job_objects: &JobObjects,
        private: Option<&PrivateStore>,
        roots: impl IntoIterator<Item = Cid>,
    ) -> Result<(), String> {
        let roots: BTreeSet<Cid> = roots.into_iter().collect();
        let roots: Vec<Cid> = roots.into_iter().collect();
        let present =
            self.blobs_of(private).has(roots.clone()).await.map_err(|error| error.to_string())?;
        // Executors of this process share this node's store.
        let connected = self.streams.peers().into_iter().filter(|peer| !self.is_local(peer));
        let preferred: Vec<_> =
            job_objects.executors.iter().copied().filter(|node| !self.is_local(node)).collect();
        let from =
            sources(&self.chain, self.key.public(), connected.collect(), &preferred, MAX_PEERS);
        for (root, is_present) in roots.into_iter().zip(present) {
            let fetched = match root.codec() {
                // An earlier try may have fetched only a part of the file.
                Codec::DagPb => self
                    .fetcher_of(private)
                    .fetch_file_unchecked(root, &from, super::MAX_FILE_BYTES)
                    .await
                    .map(drop),
                _ if is_present => continue,
                // A single block, which may be a task table instead of a file.
                _ => self.fetcher_of(private).fetch_all(&[root], &from).await,
            };
            fetched.map_err(|error| format!("{root}: {error}"))?;
        }
        Ok(())
    }
}

pub(super) fn live_job_objects(work: &work::Work) -> Vec<JobObjects> {
    let job_objects = |(job, record): (&JobId, &work::JobRecord)| {
        let order = &record.order().payload;
        let replicas =
            record.started_tasks().take(MAX_TASKS).flat_map(|task| record.replicas(task));
        let executors = replicas.map(|(_, node, _)| node).collect();
        let added = record.additions().map(|(addition, _)| addition.table);
        let tables = std::iter::once(order.table).chain(added).collect();
        JobObjects { job: *job, program: order.program, tables, executors }
    };
    work.jobs().map(job_objects).collect()
}
