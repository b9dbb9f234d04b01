//! The stores of private jobs: one file for each job, apart from the node's store (decision 63).
//!
//! Peers reach them only through `home/private_server.rs`. `home/private_cleanup.rs` deletes them.

mod job_store;
mod uploads;
pub(crate) mod wire;

pub use job_store::PrivateStore;
pub(crate) use job_store::Stage;

use crate::{chain::Chain, restrictions::Restrictions};
use concurrency::{blocking, lock};
use disk::{Disk, RealDisk, if_present};
use identity::{Signed, canonical};
use protocol::{
    Job, JobId,
    port::{BlobError, Clock, Streams},
};
use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use storage::{BlockFile, exchange};

/// How long uploaded files wait for their order.
pub(crate) const UNORDERED_LIFETIME: Duration = Duration::from_secs(600);
/// The maximum number of jobs of another party whose files a node holds.
const MAX_JOBS_OF_PARTY: usize = 1_024;

pub struct Parts {
    /// Has `JOB.order` and `JOB.blocks` for each job.
    pub dir: PathBuf,
    pub chain: Chain,
    pub streams: Arc<dyn Streams>,
    pub clock: Arc<dyn Clock>,
    pub storage: storage::Config,
    pub exchange: exchange::Config,
    pub restrictions: Restrictions,
    /// The size of all private files, which share one quota.
    pub used_bytes: Arc<AtomicU64>,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct PrivateStores(Arc<Shared>);

struct Shared {
    parts: Arc<Parts>,
    jobs: Mutex<BTreeMap<JobId, Arc<PrivateStore>>>,
    uploads: Mutex<BTreeMap<PathBuf, uploads::Upload>>,
    /// Held while files are created or deleted.
    directory: Mutex<()>,
}

impl Parts {
    fn path(&self, job: &JobId, extension: &str) -> PathBuf {
        self.dir.join(format!("{job}.{extension}"))
    }

    fn make_dir(&self) -> io::Result<()> {
        if self.dir.is_dir() {
            return Ok(());
        }
        DirBuilder::new().mode(0o700).create(&self.dir)?;
        RealDisk.sync_name(&self.dir)
    }
}

impl PrivateStores {
    /// Finds the stores on the disk, and deletes all files that belong to no order.
    ///
    /// # Errors
    /// If the directory cannot be read or changed.
    pub fn load(parts: Parts) -> io::Result<Self> {
        let (parts, mut jobs) = (Arc::new(parts), BTreeMap::new());
        let names = if_present(RealDisk.names(&parts.dir))?.unwrap_or_default();
        for name in names.iter().filter(|name| name.ends_with(".order")) {
            let bytes = fs::read(parts.dir.join(name))?;
            match canonical::decode::<Signed<Job>>(&bytes, bytes.len()) {
                Ok(order) => {
                    let store = PrivateStore::new(parts.clone(), order, Stage::Loaded);
                    BlockFile::create(&parts.path(&store.job, "blocks"))?;
                    jobs.insert(store.job, store);
                }
                Err(error) => tracing::warn!(%name, %error, "deleting a damaged private job"),
            }
        }
        for name in names {
            let job = name.split('.').next().and_then(|id| id.parse::<JobId>().ok());
            if !job.is_some_and(|job| jobs.contains_key(&job)) {
                fs::remove_file(parts.dir.join(name))?;
            }
        }
        let (uploads, directory) = Default::default();
        Ok(Self(Arc::new(Shared { parts, jobs: Mutex::new(jobs), uploads, directory })))
    }

    /// Changes as long as peers fetch blocks.
    pub(crate) fn reads_for_peers(&self) -> u64 {
        lock(&self.0.jobs).values().map(|store| store.reads_for_peers.load(Relaxed)).sum()
    }

    pub fn get(&self, job: &JobId) -> Option<Arc<PrivateStore>> {
        lock(&self.0.jobs).get(job).cloned()
    }

    /// The store for a checked order, which is created if necessary. `None` for an ordinary job.
    ///
    /// # Errors
    /// If the disk fails, or this node holds too many jobs of the submitter's party.
    pub async fn open(&self, order: &Signed<Job>) -> Result<Option<Arc<PrivateStore>>, BlobError> {
        if !order.payload.kind.is_private() {
            return Ok(None);
        }
        if let Some(store) = self.get(&order.payload.id()) {
            return Ok(Some(store));
        }
        let new =
            PrivateStore::new(self.0.parts.clone(), order.clone(), Stage::New(Instant::now()));
        self.change(|shared| shared.create(new).map(Some)).await
    }

    pub(crate) async fn delete(&self, job: JobId) -> Result<(), BlobError> {
        self.change(move |Shared { parts, jobs, .. }| {
            for extension in ["order", "blocks"] {
                if_present(fs::remove_file(parts.path(&job, extension)))?;
            }
            lock(jobs).remove(&job);
            RealDisk.sync_dir(&parts.dir)
        })
        .await
    }

    /// All jobs. A new store that is still in use counts as just created.
    pub(crate) fn stages(&self) -> Vec<(JobId, Stage)> {
        let stage_of = |store: &Arc<PrivateStore>| {
            let mut stage = lock(&store.stage);
            if matches!(*stage, Stage::New(_)) && Arc::strong_count(store) > 1 {
                *stage = Stage::New(Instant::now());
            }
            (store.job, *stage)
        };
        lock(&self.0.jobs).values().map(stage_of).collect()
    }

    /// Frees the indexes of finished jobs that nobody reads.
    pub(crate) fn free_memory(&self) {
        for store in lock(&self.0.jobs).values_mut() {
            if store.stage() == Stage::Finished && Arc::strong_count(store) == 1 {
                *store =
                    PrivateStore::new(self.0.parts.clone(), store.order.clone(), Stage::Finished);
            }
        }
    }

    /// Changes the directory. The change completes even if the caller is cancelled.
    async fn change<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Shared) -> io::Result<T> + Send + 'static,
    ) -> Result<T, BlobError> {
        let shared = self.0.clone();
        let done = blocking(move || {
            let _turn = lock(&shared.directory);
            work(&shared).map_err(|error| error.to_string())
        });
        done.await.unwrap_or_else(|error| Err(error.to_string())).map_err(BlobError::Io)
    }
}

impl Shared {
    fn create(&self, new: Arc<PrivateStore>) -> io::Result<Arc<PrivateStore>> {
        let Self { parts, jobs, .. } = self;
        if let Some(store) = lock(jobs).get(&new.job) {
            return Ok(store.clone());
        }
        let ledger = parts.chain.ledger();
        let party = |store: &PrivateStore| ledger.roster().party(&Job::submitter(&store.order));
        let is_counted =
            |store: &&Arc<PrivateStore>| !store.is_own() && party(store) == party(&new);
        if !new.is_own() && lock(jobs).values().filter(is_counted).count() >= MAX_JOBS_OF_PARTY {
            return Err(io::Error::other("this node holds too many private jobs of one party"));
        }
        parts.make_dir()?;
        BlockFile::create(&parts.path(&new.job, "blocks"))?;
        RealDisk.replace(
            &parts.dir,
            &format!("{}.order", new.job),
            &canonical::encode(&new.order),
        )?;
        lock(jobs).insert(new.job, new.clone());
        Ok(new)
    }
}
