//! Has the owners of most validators repeat the tasks of a directory of results (decisions 83
//! and 121).

mod campaign;
mod cost;
mod files;
mod installation;
mod original;
mod preconditions;
mod receipts_file;
mod summary;
mod wall_time;

pub use campaign::{witness, witness_with_wall};
pub use cost::WitnessCost;
pub use preconditions::check_before_job;
pub use summary::{Dissent, Trouble, WitnessOwner, WitnessSummary};

use crate::{DataDir, Failure, job::follow::Observer, whole_file};
use identity::PublicKey;
use protocol::{JobId, TaskIndex, accounts::Amount};
use std::{collections::BTreeSet, fs, path::PathBuf, time::Duration};

/// A file in the data directory, with one id in each line. The Python package reads it too.
const RECENT_JOBS: &str = "witness-jobs";
/// More than a node lists.
const MAX_RECENT_JOBS: usize = 2_000;

#[derive(Clone, Debug, Default)]
pub struct WitnessOptions {
    /// Local files and directories in which to look for the program and the inputs.
    pub inputs: Vec<PathBuf>,
    /// What other owners get for a billion units of fuel.
    pub price: Option<Amount>,
    /// It must cover all owners that have yet to compute the tasks.
    pub budget: Option<Amount>,
    /// How long to wait. The jobs continue afterwards.
    pub timeout: Option<Duration>,
    /// Only these tasks, with all their segments.
    pub tasks: Option<BTreeSet<(JobId, TaskIndex)>>,
    /// The owners that may get Linux tasks, from [`WitnessCost::owners`]. The node must have their
    /// packages.
    pub labs: BTreeSet<PublicKey>,
}

pub trait WitnessObserver: Observer {
    /// The tasks that witnesses have finished, and those that they were asked to run.
    fn progress(&mut self, done: usize, asked: usize);
}

/// The latest jobs that this machine ordered from witnesses. `last` never means one of them.
pub fn recent_jobs(data: &DataDir) -> Result<Vec<JobId>, Failure> {
    let path = data.root().join(RECENT_JOBS);
    let text = disk::if_present(fs::read_to_string(&path));
    let text = text.map_err(|error| Failure::file(&path, &error))?.unwrap_or_default();
    Ok(text.lines().filter_map(|line| line.parse().ok()).take(MAX_RECENT_JOBS).collect())
}

fn add_recent_job(data: &DataDir, job: JobId) -> Result<(), Failure> {
    let path = data.root().join(RECENT_JOBS);
    let ids: Vec<_> = [job].iter().chain(&recent_jobs(data)?).map(JobId::to_string).collect();
    whole_file::write_over(&path, ids.join("\n").as_bytes())
        .map_err(|error| Failure::file(&path, &error))
}
