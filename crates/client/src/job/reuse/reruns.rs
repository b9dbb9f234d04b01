//! Remembers which job had the failed tasks that a later job runs again. So the failed tasks of
//! both together can run once more.

use super::duplicate_order::RecentOrders;
use crate::{data::DataDir, failure::Failure};
use identity::Digest;
use protocol::JobId;

/// The directory for these records, below the node's data directory.
const RERUNS: &str = "reruns";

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
