//! The boxes of one node.

use crate::{
    Config, Doing, RunningBox, UnpackedImage, blocking,
    cgroup::OwnGroups,
    helper::{self, Plan},
    ids::Ids,
    images::Images,
    state,
};
use futures::future::BoxFuture;
use objects::Cid;
use protocol::{
    port::Blobs,
    service::{BoxProgram, Resources},
};
use std::{
    collections::{BTreeMap, VecDeque},
    fs, io,
    net::Ipv4Addr,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};
use tokio::sync::{OnceCell, Semaphore};

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Brings an object with all below it into the node's store, or says why it cannot.
pub type Fetch = Arc<dyn Fn(Cid) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// A cheap copy.
#[derive(Clone)]
pub struct Boxes(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    config: Config,
    pub(crate) dir: PathBuf,
    pub(crate) ids: Ids,
    images: Arc<Images>,
    fetch: Fetch,
    /// The control groups below which boxes get their limits, or why this node runs none.
    support: OnceCell<Result<Option<OwnGroups>, String>>,
    /// The programs of tasks that were used last.
    pub(crate) prepared: Mutex<VecDeque<(Cid, crate::runtime::Loaded)>>,
    pub(crate) task_slots: Semaphore,
}

/// What runs in a box, and what it gets.
#[derive(Clone, Default)]
pub struct BoxSpec {
    /// They follow those of the entry.
    pub args: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Small files for the scratch layer, by their paths.
    pub files: Vec<(String, Vec<u8>)>,
    /// Directories that last: where the box sees each, and where it is.
    pub state: Vec<(String, PathBuf)>,
    /// Addresses that the box takes for its own, so that the node can listen at them.
    pub addresses: Vec<Ipv4Addr>,
    pub limits: Resources,
}

impl Boxes {
    /// `dir` is for images and the inputs of tasks, and `threads` the number of tasks at once.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn new(
        config: Config,
        (dir, threads): (PathBuf, usize),
        blobs: Arc<dyn Blobs>,
        fetch: Fetch,
    ) -> io::Result<Self> {
        let (ids, dir) = (Ids::of_this_process()?, std::path::absolute(dir)?);
        state::remove_tree(&dir.join("tasks"))?;
        let images = Arc::new(Images::new(dir.join("images"), config.image_bytes, ids, blobs));
        let (support, prepared, task_slots) =
            (OnceCell::new(), Mutex::default(), Semaphore::new(threads));
        Ok(Self(Arc::new(Shared {
            config,
            dir,
            ids,
            images,
            fetch,
            support,
            prepared,
            task_slots,
        })))
    }

    /// Whether boxes have limits here. The first call makes an empty box to find that out.
    ///
    /// # Errors
    /// Why this node runs no boxes, and what would change that.
    pub async fn support(&self) -> Result<bool, String> {
        self.groups().await.map(|groups| groups.is_some())
    }

    async fn groups(&self) -> Result<Option<OwnGroups>, String> {
        let probe = || async {
            let boxes = self.clone();
            blocking(move || boxes.probe()).await.map_err(|error| error.to_string())
        };
        self.0.support.get_or_init(probe).await.clone()
    }

    fn probe(&self) -> io::Result<Option<OwnGroups>> {
        helper::check_available(self.0.config.isolation)?;
        let limited = OwnGroups::find().and_then(|own| {
            own.create(Resources::USUAL_MOST)?;
            own.remove_abandoned().map(|()| own)
        });
        let groups = match limited {
            Ok(own) => Some(own),
            Err(_) if self.0.config.without_limits => None,
            Err(error) => {
                return Err(io::Error::other(format!(
                    "memory, processor and processes cannot be limited ({error}); run the node as root or with \
                     delegated control groups, or set without_limits = true under [boxes] in config.toml"
                )));
            }
        };
        let empty = self.temporary_dir()?;
        self.0.ids.give(empty.path(), (0, 0))?;
        let plan = Plan { image: empty.path().into(), scratch_bytes: 1 << 20, ..Plan::default() };
        RunningBox::create(plan, self.0.ids, None, None)
            .doing("boxes need Linux 5.11, and user namespaces for the node's user")?;
        Ok(groups)
    }

    pub(crate) fn temporary_dir(&self) -> io::Result<tempfile::TempDir> {
        let parent = self.0.dir.join("tasks");
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&parent)?;
        tempfile::tempdir_in(parent)
    }

    /// Fetches and unpacks the image of a program, unless it is unpacked.
    ///
    /// # Errors
    /// Why the program cannot run here.
    pub async fn unpack(&self, program: &BoxProgram) -> io::Result<UnpackedImage> {
        self.support().await.map_err(io::Error::other)?;
        if program.arch != std::env::consts::ARCH {
            let message = format!(
                "the box is for the processor {}, and this node has {}",
                program.arch,
                std::env::consts::ARCH
            );
            return Err(io::Error::other(message));
        }
        let fetch = async { (self.0.fetch)(program.image).await.map_err(io::Error::other) };
        self.0.images.open(program.image, fetch).await
    }

    /// Gives a directory with all its content to the user of a program.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn hand_over(&self, dir: &Path, program: &BoxProgram) -> io::Result<()> {
        state::walk(dir, |path, _| self.0.ids.give(path, (program.uid, program.gid)))
    }

    /// Makes a box. Its program waits for [`RunningBox::start`].
    ///
    /// # Errors
    /// What the system has refused.
    pub async fn create(
        &self,
        program: &BoxProgram,
        image: &UnpackedImage,
        spec: BoxSpec,
    ) -> io::Result<RunningBox> {
        let limits = spec.limits;
        self.create_from(self.plan(program, image, spec), image, limits).await
    }

    pub(crate) fn plan(&self, program: &BoxProgram, image: &UnpackedImage, spec: BoxSpec) -> Plan {
        let BoxSpec { args, mut env, files, state, addresses, limits } = spec;
        env.entry("PATH".into()).or_insert_with(|| DEFAULT_PATH.into());
        env.entry("HOME".into()).or_insert_with(|| "/tmp".into());
        Plan {
            image: image.tree.clone(),
            isolation: self.0.config.isolation,
            command: program.entry.iter().cloned().chain(args).collect(),
            env,
            directory: program.directory.clone(),
            user: (program.uid, program.gid),
            scratch_bytes: limits.disk_bytes,
            files,
            state,
            addresses,
            ..Plan::default()
        }
    }

    pub(crate) async fn create_from(
        &self,
        plan: Plan,
        image: &UnpackedImage,
        limits: Resources,
    ) -> io::Result<RunningBox> {
        let (groups, ids, image) =
            (self.groups().await.map_err(io::Error::other)?, self.0.ids, image.clone());
        // The first process of the box waits for the program, and counts too.
        let limits = Resources { processes: limits.processes.saturating_add(1), ..limits };
        blocking(move || {
            RunningBox::create(
                plan,
                ids,
                groups.map(|own| own.create(limits)).transpose()?,
                Some(image),
            )
        })
        .await
    }
}
