//! Linux tasks: builds the environments of locks, and runs commands in them (decision 110).
//!
//! These boxes need neither root nor control groups. Each has one user, and a root that consists of
//! its environment and a few fixed files.

mod archives;
mod environment_files;
mod environments;
mod inputs;
mod installation;
mod linux_box;
mod outputs;
mod recorded;
mod repeat;
mod scratch_dir;
mod support;
mod task;
mod trial;
mod usage;

pub(crate) use trial::traced_calls;

use crate::Fetch;
use bytes::Bytes;
use concurrency::{blocking, lock};
use environments::{Environment, Environments};
use futures::{FutureExt, StreamExt, channel::mpsc, future, stream};
use identity::Digest;
use inputs::InputCache;
use objects::Cid;
use protocol::{
    NoResult,
    linux::{Lock, linux_engine},
    port::{
        Answer, Blobs, Events, Preparation, PreparedProgram, ProgramInfo, RunOutput, RunRequest,
        RunResult, Runtime,
    },
};
use scratch_dir::ScratchDir;
use std::{
    collections::VecDeque,
    io,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::sync::{OnceCell, Semaphore};

/// The time of all inputs and of all files of an environment: the start of the year 2000.
const FILE_SECONDS: u32 = 946_684_800;
/// Locks that stay prepared.
const PREPARED: usize = 64;
/// How long the other tasks of a lock fail at once after its installation has failed.
const FAILURE_MEMORY: Duration = Duration::from_secs(60);

/// What a machine gives to Linux tasks.
pub struct LinuxMachine {
    /// Environments go to the first of these directories that can be written.
    pub environment_dirs: Vec<PathBuf>,
    /// For the files of running tasks. By default they are beside the environments.
    pub tasks_dir: Option<PathBuf>,
    pub cores: usize,
    /// Zero if it is unknown.
    pub memory_bytes: u64,
    /// The store of a node, which gets missing archives from other nodes.
    pub store: Option<(Arc<dyn Blobs>, Fetch)>,
}

/// The runtime of Linux tasks. It touches no file before its first use. Cheap to clone.
#[derive(Clone)]
pub struct LinuxTasks(Arc<LinuxState>);

struct LinuxState {
    machine: LinuxMachine,
    free_cores: Semaphore,
    is_supported: OnceCell<()>,
    environments: OnceCell<Environments>,
    inputs: InputCache,
    scratch: OnceCell<Arc<ScratchDir>>,
    /// The newest first.
    prepared: Mutex<VecDeque<(Cid, Arc<Lock>)>>,
    last_failure: Mutex<Option<(Cid, Instant)>>,
}

#[derive(Debug, thiserror::Error)]
pub enum LinuxError {
    #[error("{0}")]
    Unsupported(String),
    #[error(transparent)]
    Lock(#[from] protocol::Error),
    #[error("the package {file_name} {problem}; fetch it with: polity install environment")]
    Archive { file_name: String, problem: String },
    #[error(
        "cannot install {what}:\n{log}\nPackages are installed without a network. Add what is \
         missing with 'polity install environment --add NAME', or choose another version"
    )]
    Installation { what: String, log: String },
    #[error(
        "the disk of {} is full; free some space there, or set POLITY_ENVIRONMENTS to a directory \
         on another disk",
        .0.display()
    )]
    DiskFull(PathBuf),
    #[error("it needs more than the {} MiB of memory that it may use", .0 >> 20)]
    OutOfMemory(u64),
    #[error("{0}")]
    Stopped(NoResult),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl LinuxTasks {
    pub fn new(machine: LinuxMachine) -> Self {
        Self(Arc::new(LinuxState {
            free_cores: Semaphore::new(machine.cores),
            machine,
            is_supported: OnceCell::new(),
            environments: OnceCell::new(),
            inputs: InputCache::default(),
            scratch: OnceCell::new(),
            prepared: Mutex::default(),
            last_failure: Mutex::default(),
        }))
    }

    /// The same runtime for a version of the box, or for images. `None` for any other engine.
    pub fn for_engine(&self, engine: Digest) -> Option<Self> {
        (engine == linux_engine()).then(|| self.clone())
    }

    /// Checks the processor, and tries an empty box.
    ///
    /// # Errors
    /// Why this machine runs no Linux tasks, and what would change that.
    pub async fn check(&self) -> Result<(), LinuxError> {
        self.0.is_supported.get_or_try_init(support::check).await.copied()
    }

    /// Builds the environment of a lock, unless it is built. `on_progress` gets thousandths. Returns
    /// the file names of the packages that overwrite files of others.
    ///
    /// # Errors
    /// Why there is no environment. No part of one is left.
    pub async fn build(
        &self,
        locked: &Lock,
        on_progress: impl Fn(u16),
    ) -> Result<Vec<String>, LinuxError> {
        let (sender, steps) = mpsc::unbounded();
        let reporting = steps.map(on_progress).collect::<()>();
        let (built, ()) =
            future::join(self.open(Arc::new(locked.clone()), sender), reporting).await;
        Ok(built?.manifest.overwriting)
    }

    /// Removes the environments that nothing has used for some time. Returns their number, and the
    /// bytes that became free.
    ///
    /// # Errors
    /// An error of the file system.
    pub async fn remove_unused(&self, unused_for: Duration) -> Result<(usize, u64), LinuxError> {
        let environments = self.environments().await?;
        on_thread(move || Ok(environments.remove_unused(unused_for)?)).await
    }

    /// As [`Runtime::run`], but an error has its details.
    ///
    /// # Errors
    /// Why the task has no outcome.
    pub async fn execute(&self, request: RunRequest) -> Result<RunOutput, LinuxError> {
        self.run_task(Arc::new(Lock::decode(&request.bytes)?), request).await
    }

    async fn environments(&self) -> Result<Environments, LinuxError> {
        let choose = || {
            let dirs = self.0.machine.environment_dirs.clone();
            on_thread(move || Environments::first_writable(&dirs))
        };
        self.0.environments.get_or_try_init(choose).await.cloned()
    }

    async fn scratch_parent(&self) -> Result<PathBuf, LinuxError> {
        match &self.0.machine.tasks_dir {
            Some(dir) => Ok(dir.clone()),
            None => Ok(self.environments().await?.scratch_parent()),
        }
    }

    /// A build goes on if the future is dropped. It sends each thousandth at most once.
    async fn open(
        &self,
        locked: Arc<Lock>,
        progress: mpsc::UnboundedSender<u16>,
    ) -> Result<Environment, LinuxError> {
        self.check().await?;
        let environments = self.environments().await?;
        let state = self.0.clone();
        let report = move |permille| {
            let _unheard = progress.unbounded_send(permille);
        };
        on_thread(move || environments.open(&locked, &state.machine, &report)).await
    }

    async fn load(
        self,
        program: Cid,
        bytes: Bytes,
        progress: mpsc::UnboundedSender<u16>,
    ) -> Result<Preparation, NoResult> {
        let last_failure = *lock(&self.0.last_failure);
        if last_failure.is_some_and(|(cid, at)| cid == program && at.elapsed() < FAILURE_MEMORY) {
            return Err(NoResult::BadProgram);
        }
        let locked = Arc::new(Lock::decode(&bytes).map_err(|error| no_result(error.into()))?);
        let opened = self.open(locked.clone(), progress).await;
        if matches!(opened, Err(LinuxError::Installation { .. })) {
            *lock(&self.0.last_failure) = Some((program, Instant::now()));
        }
        opened.map_err(no_result)?;
        let mut prepared = lock(&self.0.prepared);
        prepared.push_front((program, locked));
        prepared.truncate(PREPARED);
        Ok(Preparation::Ready)
    }
}

impl Runtime for LinuxTasks {
    fn fingerprint(&self) -> Digest {
        linux_engine()
    }

    /// A node that has only this runtime for its boxes accepts no images.
    fn other_engine(&self, _fingerprint: Digest) -> Result<Arc<dyn Runtime>, NoResult> {
        Err(NoResult::Refused)
    }

    fn inspect(&self, program: &[u8]) -> Result<ProgramInfo, String> {
        Lock::decode(program).map_err(|error| error.to_string())?;
        Ok(ProgramInfo { memory_bytes: 0, memory_limit_bytes: None, imports: Vec::new() })
    }

    fn prepare(&self, program: Cid, bytes: Bytes) -> Events<Result<Preparation, NoResult>> {
        let (sender, steps) = mpsc::unbounded();
        let loading = self.clone().load(program, bytes, sender).shared();
        let steps = steps.map(|permille| Ok(Preparation::Progress(permille)));
        steps.take_until(loading.clone()).chain(stream::once(loading)).boxed()
    }

    fn prepared(&self, program: Cid) -> Answer<'_, Option<PreparedProgram>> {
        let found = lock(&self.0.prepared).iter().find(|(cid, _)| *cid == program).cloned();
        let tasks = self.clone();
        let runner = found.map(|(_, locked)| {
            Box::new(move |request| {
                async move { run_result(tasks.run_task(locked, request).await) }.boxed()
            }) as PreparedProgram
        });
        future::ready(runner).boxed()
    }

    fn run(&self, request: RunRequest) -> Answer<'_, RunResult> {
        self.execute(request).map(run_result).boxed()
    }
}

impl LinuxError {
    /// Names the directory if the cause is a full disk.
    fn in_dir(self, dir: &std::path::Path) -> Self {
        match &self {
            Self::Io(error) if disk::is_full(error) => Self::DiskFull(dir.into()),
            Self::DiskFull(_) => Self::DiskFull(dir.into()),
            _ => self,
        }
    }
}

fn run_result(result: Result<RunOutput, LinuxError>) -> RunResult {
    result.map_err(no_result).map_or_else(RunResult::NoResult, RunResult::Done)
}

/// Logs the details, because [`NoResult`] cannot carry them.
fn no_result(error: LinuxError) -> NoResult {
    tracing::warn!(%error, "a Linux task has no outcome");
    match error {
        LinuxError::Unsupported(_) => NoResult::Refused,
        LinuxError::Lock(_) | LinuxError::Installation { .. } => NoResult::BadProgram,
        LinuxError::Archive { .. } => NoResult::MissingObject,
        LinuxError::DiskFull(_) | LinuxError::Io(_) => NoResult::HostFailure,
        LinuxError::OutOfMemory(_) => NoResult::HostOutOfMemory,
        LinuxError::Stopped(reason) => reason,
    }
}

async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LinuxError> + Send + 'static,
) -> Result<T, LinuxError> {
    blocking(work).await.map_err(|_| LinuxError::Stopped(NoResult::Cancelled))?
}
