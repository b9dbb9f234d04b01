//! Remembers which job had the failed tasks that a later job runs again. So the failed tasks of
//! both together can run once more. For jobs in segments, also remembers the rest of their run.

use super::{
    duplicate_order::RecentOrders,
    known::{KnownReceipt, KnownResults},
};
use crate::{data::DataDir, failure::Failure, whole_file};
use identity::{Digest, canonical};
use protocol::{JobId, TaskIndex, TaskTable};
use std::{fs, path::PathBuf};

/// The directory for these records, below the node's data directory.
const RERUNS: &str = "reruns";

/// An earlier job, and for each of its results the index in the run and its own task.
type KnownJob = (JobId, Vec<(usize, TaskIndex)>);

/// The recent reruns that were ordered from this machine.
#[derive(Debug)]
pub struct Reruns(RecentOrders);

impl Reruns {
    /// The reruns on the node of `data`.
    pub fn of(data: &DataDir) -> Self {
        Self(RecentOrders::in_dir(data.root().join(RERUNS)))
    }

    /// The job whose failed tasks `rerun` has, if that is remembered.
    pub fn original(&self, rerun: &JobId) -> Option<JobId> {
        self.0.find(&digest(rerun))
    }

    pub fn remember(&self, rerun: &JobId, original: &JobId) -> Result<(), Failure> {
        self.0.remember(&digest(rerun), original).map_err(Failure::internal)
    }

    /// Records that `job` computes the tasks of a run that are not `known`.
    pub(crate) fn remember_run(
        &self,
        run: &Digest,
        job: &JobId,
        table: &TaskTable,
        known: &KnownResults,
    ) -> Result<(), Failure> {
        self.0.remember(run, job).map_err(Failure::internal)?;
        if known.parts.is_empty() {
            return Ok(());
        }
        let entry = |part: &KnownReceipt| -> KnownJob {
            (part.job, part.tasks.iter().map(|(at, task, _)| (*at, *task)).collect())
        };
        let jobs: Vec<_> = known.parts.iter().map(entry).collect();
        let path = self.run_path(job);
        whole_file::write_over(&path, &canonical::encode(&(job, table, jobs)))
            .map_err(|error| Failure::file(&path, &error))
    }

    pub(crate) fn latest_job(&self, run: &Digest) -> Option<JobId> {
        self.0.find(run)
    }

    /// All tasks of the run, if `job` had only some of them. A damaged file counts as missing.
    pub(super) fn run_of(&self, job: &JobId) -> Option<(TaskTable, Vec<KnownJob>)> {
        let bytes = fs::read(self.run_path(job)).ok()?;
        let (kept, table, jobs): (JobId, TaskTable, Vec<KnownJob>) =
            canonical::decode(&bytes, bytes.len()).ok()?;
        (kept == *job).then_some((table, jobs))
    }

    fn run_path(&self, job: &JobId) -> PathBuf {
        self.0.path(&digest(job)).with_extension("run")
    }
}

fn digest(rerun: &JobId) -> Digest {
    Digest::of("polity rerun", &[&rerun.0.to_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn the_original_of_a_rerun_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let reruns = Reruns::of(&DataDir::at(dir.path()));
        let job = |n: u8| JobId(Cid::of(Codec::DagCbor, &[n]));
        assert_eq!(reruns.original(&job(2)), None);
        reruns.remember(&job(2), &job(1)).unwrap();
        assert_eq!((reruns.original(&job(2)), reruns.original(&job(1))), (Some(job(1)), None));
    }
}
