//! Finds a running job that was ordered by the same command before, so that repeating an
//! interrupted command follows that job instead of ordering another one. The node's directory keeps
//! a digest of each order that was given from this machine.

use crate::{data::DataDir, failure::Failure};
use api::{Code, JobState, NodeApi};
use identity::{Digest, canonical};
use protocol::{Job, JobId, TaskIndex};
use std::{fs, io, path::PathBuf};

/// The first characters of a digest are the file name, which limits the number of files to 1,024.
const FILE_NAME_CHARS: usize = 2;

/// The directory for orders, below the node's data directory.
const ORDERS: &str = "orders";

/// The details of a job from this index on contain no tasks.
const PAST_LAST_TASK: TaskIndex = TaskIndex(u32::MAX);

/// The recent orders of this machine.
#[derive(Debug)]
pub(crate) struct RecentOrders(PathBuf);

impl RecentOrders {
    /// The orders to the node of `data`.
    pub(crate) fn of(data: &DataDir) -> Self {
        Self::in_dir(data.root().join(ORDERS))
    }

    /// Records of the same form in another directory.
    pub(crate) fn in_dir(dir: PathBuf) -> Self {
        Self(dir)
    }

    pub(super) fn path(&self, digest: &Digest) -> PathBuf {
        self.0.join(&digest.to_string()[..FILE_NAME_CHARS])
    }

    /// The job of the order with this digest, unless a later order has overwritten it.
    pub(crate) fn find(&self, digest: &Digest) -> Option<JobId> {
        // A damaged file counts as missing.
        let text = fs::read_to_string(self.path(digest)).ok()?;
        let (kept, job) = text.trim_end().split_once(' ')?;
        (kept == digest.to_string()).then(|| job.parse().ok())?
    }

    pub(crate) fn remember(&self, digest: &Digest, job: &JobId) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let draft = tempfile::Builder::new().prefix(".draft-").tempfile_in(&self.0)?;
        fs::write(draft.path(), format!("{digest} {job}\n"))?;
        draft.persist(self.path(digest)).map_err(|error| error.error).map(drop)
    }

    /// Removes an order whose job has ended.
    pub(crate) fn forget(&self, digest: &Digest) {
        if self.find(digest).is_some() {
            // If removing fails the next command finds out again that the job has ended.
            let _ = fs::remove_file(self.path(digest));
        }
    }
}

/// A digest of what an order asks for: everything except its times (the deadline is one of them)
/// and its nonce.
pub(crate) fn order_digest(job: &Job, after: &[JobId]) -> Digest {
    let mut after: Vec<_> = after.to_vec();
    after.sort_unstable();
    let content = (job.network, job.home, job.program, job.table, job.seed, job.engine);
    let terms = (job.limits, job.placement, job.verification, after);
    let queue = (job.terms.priority, &job.terms.needs);
    let mut parts =
        [canonical::encode(&content), canonical::encode(&terms), canonical::encode(&queue)];
    if let Some(price) = job.terms.price {
        parts[2].extend(canonical::encode(&(price, job.terms.budget)));
    }
    if let Some(checkpoints) = job.terms.checkpoints {
        parts[1].extend(canonical::encode(&checkpoints));
    }
    let domain = if job.kind.is_private() {
        "polity private order asked for"
    } else {
        "polity order asked for"
    };
    Digest::of(domain, &parts.each_ref().map(Vec::as_slice))
}

/// The job of an earlier order that asks for the same as `job`, unless one of its tasks has failed.
pub(crate) async fn find_usable(
    node: &impl NodeApi,
    orders: &RecentOrders,
    job: &Job,
) -> Result<Option<JobId>, Failure> {
    let Some(found) = orders.find(&order_digest(job, &[])) else { return Ok(None) };
    let jobs = node.jobs().await?;
    let summary = jobs.iter().find(|other| other.job == found);
    let usable = summary.filter(|summary| summary.unsettled == 0 && summary.failed == 0);
    Ok(usable.map(|summary| summary.job))
}

/// Whether the job `earlier` asks for the same as `job`, and was not cancelled. It may have failed.
pub(crate) async fn is_repeat_of(
    node: &impl NodeApi,
    job: &Job,
    earlier: JobId,
) -> Result<bool, Failure> {
    match node.job(earlier, PAST_LAST_TASK).await {
        Ok(detail) => Ok(!detail.summary.cancelled
            && order_digest(&detail.order.payload, &[]) == order_digest(job, &[])),
        Err(error) if error.code == Code::NotFound => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The running job of an earlier order that asks for the same as `job`.
pub(crate) async fn find_running(
    node: &impl NodeApi,
    orders: &RecentOrders,
    job: &Job,
    after: &[JobId],
) -> Result<Option<JobId>, Failure> {
    let digest = order_digest(job, after);
    let Some(found) = orders.find(&digest) else { return Ok(None) };
    let jobs = node.jobs().await?;
    let runs = |state| state == JobState::Running;
    if !jobs.iter().any(|other| other.job == found && runs(other.state)) {
        orders.forget(&digest);
        return Ok(None);
    }
    match node.job(found, PAST_LAST_TASK).await {
        Ok(detail) => {
            let mut running = detail.order.payload;
            if running.kind.is_private() {
                // These fields depend on the salt. The record on this machine covers them.
                running = Job { program: job.program, table: job.table, seed: job.seed, ..running };
            }
            let same = order_digest(&running, after) == digest;
            Ok(Some(found).filter(|_| same && runs(detail.summary.state)))
        }
        Err(error) if error.code == Code::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    fn job(n: u8) -> JobId {
        JobId(Cid::of(Codec::DagCbor, &[n]))
    }

    #[test]
    fn orders_are_found_by_digest_until_they_are_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let orders = RecentOrders::of(&DataDir::at(dir.path()));
        let (one, two) = (Digest([1; 32]), Digest([2; 32]));
        assert_eq!(orders.find(&one), None);
        orders.remember(&one, &job(1)).unwrap();
        orders.remember(&two, &job(2)).unwrap();
        assert_eq!((orders.find(&one), orders.find(&two)), (Some(job(1)), Some(job(2))));
        orders.remember(&one, &job(3)).unwrap();
        orders.forget(&two);
        assert_eq!((orders.find(&one), orders.find(&two)), (Some(job(3)), None));
    }

    #[test]
    fn orders_that_share_a_file_are_not_confused() {
        let dir = tempfile::tempdir().unwrap();
        let orders = RecentOrders::of(&DataDir::at(dir.path()));
        let mut other = [1; 32];
        other[31] = 2;
        let (one, other) = (Digest([1; 32]), Digest(other));
        orders.remember(&one, &job(1)).unwrap();
        assert_eq!(orders.find(&other), None);
        orders.forget(&other);
        assert_eq!(orders.find(&one), Some(job(1)));
        orders.remember(&other, &job(2)).unwrap();
        assert_eq!(orders.find(&one), None);
        let files = fs::read_dir(dir.path().join(ORDERS)).unwrap().count();
        assert_eq!(files, 1);
    }
}
