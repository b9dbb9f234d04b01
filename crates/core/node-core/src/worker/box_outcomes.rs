//! Keeps the first outcome of each replica that ran in a box, until its job has expired.
//!
//! A box may give another outcome each time, and two commitments for one replica look like a lie.
//! So the worker stores the outcome before it commits, and repeats it whenever a home asks again.

use super::Replica;
use concurrency::lock;
use disk::{Disk, RealDisk, if_present};
use identity::canonical;
use protocol::{DAY_MS, Outcome, Time, limits};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};
use tokio::task::spawn_blocking;

/// How long outcomes outlast their job, in case the clock is set back.
const GRACE_MS: u64 = DAY_MS;

/// A directory `EXPIRY-JOB` for each job, with a file `TASK-ATTEMPT` for each replica.
pub struct BoxOutcomes {
    dir: PathBuf,
    /// A home can close a replica and assign it again while its first outcome is being written.
    access: Arc<Mutex<()>>,
}

impl BoxOutcomes {
    /// The first outcome creates the directory. Each executor needs its own.
    pub fn new(dir: PathBuf) -> Self {
        Self { dir, access: Arc::default() }
    }

    pub(super) async fn get(&self, replica: &Replica) -> io::Result<Option<Outcome>> {
        let (dir, name) = self.location(replica);
        let access = self.access.clone();
        let get = move || {
            let _exclusive = lock(&access);
            read(&dir.join(name))
        };
        spawn_blocking(get).await?
    }

    /// Stores an outcome durably, unless the replica has one. Returns the stored outcome.
    pub(super) async fn keep(&self, replica: &Replica, outcome: Outcome) -> io::Result<Outcome> {
        let (dir, name) = self.location(replica);
        let access = self.access.clone();
        let keep = move || {
            let _exclusive = lock(&access);
            if let Some(first) = read(&dir.join(&name))? {
                return Ok(first);
            }
            if !RealDisk.is_dir(&dir) {
                RealDisk.make_dir(&dir)?;
            }
            RealDisk.replace(&dir, &name, &canonical::encode(&outcome)).map(|()| outcome)
        };
        spawn_blocking(keep).await?
    }

    /// Removes the outcomes of expired jobs.
    pub(super) async fn prune(&self, now: Time) -> io::Result<()> {
        let dir = self.dir.clone();
        let prune = move || {
            for name in if_present(RealDisk.names(&dir))?.unwrap_or_default() {
                let expiry = name.split_once('-').and_then(|(expiry, _)| expiry.parse().ok());
                if expiry.is_some_and(|expiry| now.since_ms(Time(expiry)) > GRACE_MS) {
                    fs::remove_dir_all(dir.join(name))?;
                }
            }
            Ok(())
        };
        spawn_blocking(prune).await?
    }

    fn location(&self, Replica { order, job, task, attempt, .. }: &Replica) -> (PathBuf, String) {
        let dir = self.dir.join(format!("{}-{job}", order.payload.expires.0));
        (dir, format!("{}-{}", task.0, attempt.0))
    }
}

fn read(path: &Path) -> io::Result<Option<Outcome>> {
    let Some(bytes) = if_present(RealDisk.read(path))? else { return Ok(None) };
    canonical::decode(&bytes, limits::MESSAGE_BYTES).map(Some).map_err(io::Error::other)
}
