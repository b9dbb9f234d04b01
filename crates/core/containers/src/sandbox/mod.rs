//! What one borrower runs on this machine: always under gVisor, and within its share.

mod allowance;
mod disk_share;

pub(crate) use allowance::{CoreLease, ShareTracker};
pub(crate) use disk_share::{DiskClaim, DiskShare, DiskWatch};

use crate::{Boxes, Fetch, LinuxTasks, linux};
use bytes::Bytes;
use concurrency::{blocking, lock};
use futures::future::BoxFuture;
use identity::Digest;
use objects::Cid;
use protocol::{
    NoResult,
    port::{
        Answer, Events, Preparation, PreparedProgram, ProgramInfo, RunRequest, RunResult, Runtime,
    },
};
use std::{io, path::Path, sync::Arc};

/// Below the directory of a node's boxes.
const BORROWERS: &str = "borrowers";

/// What one borrower may use of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    pub cores: u16,
    /// For all its tasks and boxes together.
    pub memory_bytes: u64,
    /// For its environments and images, and the files of its running tasks.
    pub disk_bytes: u64,
    /// Whether its tasks also run on a machine without control groups.
    pub without_limits: bool,
}

/// What the self-test has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GvisorSupport {
    /// As `runsc --version` prints it.
    pub version: String,
    /// Why control groups cannot bound memory and processes, if so.
    pub lacks_control_groups: Option<String>,
}

/// As [`Fetch`], but it fails rather than download more than this many bytes of blocks. A borrower's
/// packages and images are read from the node's store only after it has succeeded, so it decides
/// which objects that borrower may have.
pub type BoundedFetch =
    Arc<dyn Fn(Cid, u64) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// Runs one borrower's Linux tasks, with their installations, and its image tasks under gVisor. Cheap
/// to clone.
#[derive(Clone)]
pub struct Sandbox {
    allowance: Arc<ShareTracker>,
    tasks: LinuxTasks,
    boxes: Boxes,
}

impl Boxes {
    /// The sandbox of one borrower, for whom `fetch` gets objects. It touches no file before its
    /// first use. A node must have only one sandbox with each name.
    ///
    /// # Panics
    /// If `name` is not the plain name of a directory.
    pub fn sandbox(&self, name: &str, share: Share, fetch: BoundedFetch) -> Sandbox {
        assert!(Path::new(name).file_name() == Some(name.as_ref()), "{name:?} is not a plain name");
        let node = &*self.shared;
        let dir = node.dir.join(BORROWERS).join(name);
        let disk = Arc::new(DiskShare::new(dir, share.disk_bytes, node.ids, &node.blobs));
        let allowance = Arc::new(ShareTracker::new(share, node.cores.clone(), disk, fetch));
        let within_share: Fetch = {
            let allowance = allowance.clone();
            Arc::new(move |root| (allowance.fetch)(root, allowance.disk.unclaimed_bytes()))
        };
        let store = (node.blobs.clone(), within_share.clone());
        let tasks = LinuxTasks::of_borrower(allowance.clone(), store);
        let boxes = self.of_borrower(allowance.clone(), within_share, tasks.clone());
        Sandbox { allowance, tasks, boxes }
    }

    /// Runs a small task under gVisor, which checks what tasks rely on. Each call tries anew.
    ///
    /// # Errors
    /// The cause, and the commands that install a working runsc.
    pub async fn check_gvisor() -> Result<GvisorSupport, String> {
        let version = linux::test_gvisor().await?;
        let groups = allowance::find_groups().await;
        Ok(GvisorSupport { version, lacks_control_groups: groups.err() })
    }
}

impl Sandbox {
    /// Later tasks get the new share.
    pub fn set_share(&self, share: Share) {
        self.allowance.set_share(share);
    }

    /// Ends all tasks, installations and boxes with [`NoResult::Refused`], and refuses new ones until
    /// [`Self::resume`].
    pub fn stop(&self) {
        self.allowance.stop();
    }

    pub fn resume(&self) {
        self.allowance.resume();
    }

    /// The wall time of all tasks, installations and boxes so far, times their cores. It includes the
    /// running ones, and never falls.
    pub fn core_ms(&self) -> u64 {
        self.allowance.core_ms()
    }

    pub fn busy_cores(&self) -> u16 {
        self.allowance.busy_cores()
    }

    /// The space that the borrower's files take now.
    pub async fn disk_bytes(&self) -> u64 {
        let disk = self.allowance.disk.clone();
        let measured = async { blocking(move || disk.measure_all()).await? };
        measured.await.unwrap_or_else(|error| {
            tracing::warn!(%error, "the files of a borrower cannot be measured");
            self.allowance.disk.counted_bytes()
        })
    }

    /// Removes the borrower's environments and images. It waits for the end of its tasks, so it
    /// follows [`Self::stop`].
    ///
    /// # Errors
    /// An error of the file system.
    pub async fn remove_files(&self) -> io::Result<()> {
        self.allowance.idle().await;
        lock(&self.boxes.shared.prepared).clear();
        self.tasks.forget_files().await;
        let disk = self.allowance.disk.clone();
        blocking(move || disk.remove_all()).await?
    }

    /// For the borrower's boxed services.
    pub fn boxes(&self) -> Boxes {
        self.boxes.clone()
    }
}

impl Runtime for Sandbox {
    fn fingerprint(&self) -> Digest {
        self.tasks.fingerprint()
    }

    fn other_engine(&self, fingerprint: Digest) -> Result<Arc<dyn Runtime>, NoResult> {
        self.boxes.other_engine(fingerprint)
    }

    fn inspect(&self, program: &[u8]) -> Result<ProgramInfo, String> {
        self.tasks.inspect(program)
    }

    fn prepare(&self, program: Cid, bytes: Bytes) -> Events<Result<Preparation, NoResult>> {
        self.tasks.prepare(program, bytes)
    }

    fn prepared(&self, program: Cid) -> Answer<'_, Option<PreparedProgram>> {
        self.tasks.prepared(program)
    }

    fn run(&self, request: RunRequest) -> Answer<'_, RunResult> {
        self.tasks.run(request)
    }
}
