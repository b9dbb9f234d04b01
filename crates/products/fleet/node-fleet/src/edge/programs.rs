//! Fetches the files of commands, and describes them so that a device needs no UnixFS.

use crate::Fleet;
use anyhow::Context;
use concurrency::lock;
use gateway::BlockSource;
use identity::{PublicKey, Signed, canonical};
use objects::{Cid, Codec, FileWalker};
use protocol::{
    Job, JobId, TaskTable,
    fleet::{
        Launch,
        edge::{Program, SCRIPT_BYTES, Script},
    },
    port::{BlobError, Blobs},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use storage::exchange::FetchError;
use tokio::{
    sync::Semaphore,
    task::{AbortHandle, JoinSet},
};

/// All files of one command.
const FILES_BYTES: u64 = 1 << 30;
const FETCHES_AT_ONCE: usize = 4;
/// Blocks that are requested together.
const READ_AHEAD: usize = 16;
const RETRY_PAUSE: Duration = Duration::from_secs(3);

/// How far the node has come with the files of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProgramState {
    /// The first attempt is running. Later commands wait for it.
    Fetching,
    /// The node keeps trying. Later commands go first.
    Unavailable,
    Ready(Program),
    /// No edge device can run it, for this reason.
    Unusable(String),
}

/// The programs of the commands that are open for this node's edge devices.
pub(super) struct Programs {
    fleet: Fleet,
    url: String,
    entries: HashMap<JobId, Entry>,
    tasks: JoinSet<(JobId, ProgramState)>,
    permits: Arc<Semaphore>,
    /// The blocks that devices may fetch.
    offered: Arc<Mutex<HashMap<JobId, HashSet<Cid>>>>,
}

struct Entry {
    order: Arc<Signed<Job>>,
    state: ProgramState,
    task: AbortHandle,
}

impl Programs {
    pub(super) fn new(fleet: Fleet) -> Self {
        Self {
            fleet,
            url: String::new(),
            entries: HashMap::new(),
            tasks: JoinSet::new(),
            permits: Arc::new(Semaphore::new(FETCHES_AT_ONCE)),
            offered: Arc::default(),
        }
    }

    /// Sets [`Script::url`].
    pub(super) fn set_url(&mut self, url: String) {
        if url != self.url {
            self.keep_only(BTreeSet::new());
            // A task that has ended cannot be aborted, and its result has the old URL.
            self.tasks = JoinSet::new();
            self.url = url;
        }
    }

    pub(super) fn source(&self) -> BlockSource {
        let (offered, store) = (self.offered.clone(), self.fleet.home().store.clone());
        Arc::new(move |cid| {
            let offered = lock(&offered);
            match offered.values().any(|blocks| blocks.contains(&cid)) {
                true => store.get(cid),
                false => Box::pin(async { Ok(None) }),
            }
        })
    }

    /// The state of a command's program. The first call begins to fetch it.
    pub(super) fn state(&mut self, job: JobId, order: Arc<Signed<Job>>) -> ProgramState {
        if let Some(entry) = self.entries.get(&job) {
            return entry.state.clone();
        }
        self.fetch_after(Duration::ZERO, job, order, ProgramState::Fetching);
        ProgramState::Fetching
    }

    pub(super) fn keep_only(&mut self, jobs: BTreeSet<JobId>) {
        for (job, entry) in self.entries.extract_if(|job, _| !jobs.contains(job)) {
            entry.task.abort();
            lock(&self.offered).remove(&job);
        }
    }

    /// Waits until an attempt to fetch a program has ended. Cancelling loses nothing.
    pub(super) async fn changed(&mut self) {
        let (job, state) = match self.tasks.join_next().await {
            None => std::future::pending().await,
            Some(Ok(ended)) => ended,
            Some(Err(error)) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Some(Err(_aborted)) => return,
        };
        let Some(entry) = self.entries.get_mut(&job) else { return };
        if let ProgramState::Ready(Program::Script(script)) = &state {
            let blocks = script.files.values().flatten().chain(&script.stdin).copied().collect();
            lock(&self.offered).insert(job, blocks);
        }
        if state == ProgramState::Unavailable {
            let order = entry.order.clone();
            self.fetch_after(RETRY_PAUSE, job, order, state);
        } else {
            entry.state = state;
        }
    }

    fn fetch_after(
        &mut self,
        pause: Duration,
        job: JobId,
        order: Arc<Signed<Job>>,
        state: ProgramState,
    ) {
        let (fleet, url, permits) = (self.fleet.clone(), self.url.clone(), self.permits.clone());
        let signed = order.clone();
        let task = self.tasks.spawn(async move {
            tokio::time::sleep(pause).await;
            let _permit = permits.acquire().await;
            let state = match describe(&fleet, &signed.payload, url).await {
                Ok(program) => ProgramState::Ready(program),
                Err(error) if error.is::<FetchError>() || error.is::<BlobError>() => {
                    if pause.is_zero() {
                        tracing::warn!(%job, %error, "edge devices wait for the files of a command");
                    }
                    ProgramState::Unavailable
                }
                Err(error) => ProgramState::Unusable(format!("{error:#}")),
            };
            (job, state)
        });
        self.entries.insert(job, Entry { order, state, task });
    }
}

async fn describe(fleet: &Fleet, order: &Job, url: String) -> anyhow::Result<Program> {
    let name = match &order.command.as_ref().context("the order is no command")?.launch {
        Launch::Script(name) => name.clone(),
        Launch::Wasm => return Ok(Program::Other("WebAssembly".into())),
        Launch::Native(_) => return Ok(Program::Other("a native program".into())),
    };
    let sources = fleet.sources(order.home);
    let table = TaskTable::decode(&fleet.home().fetcher.fetch(order.table, &sources).await?)?;
    let task = table.task(0).context("the command has no task")?;
    let mut reader = FileReader { fleet, sources, left_bytes: FILES_BYTES, blocks: 0 };
    let mut files = BTreeMap::new();
    for input in &task.inputs {
        files.insert(input.name.clone(), reader.blocks_of(input.cid).await?);
    }
    anyhow::ensure!(files.contains_key(&name), "the script is not among the command's files");
    let stdin = match task.stdin {
        Some(root) => reader.blocks_of(root).await?,
        None => Vec::new(),
    };
    // The arguments up to the script's name are for the interpreter that the order names.
    let mut args = table.args_of(&task);
    args.drain(..args.iter().position(|arg| *arg == name).map_or(0, |at| at + 1));
    let mut env: BTreeMap<_, _> = table.env_of(&task).into_iter().collect();
    // Packages are below `/in` in the sandbox, and in the working directory on a device.
    if let Some(paths) = env.get_mut("PYTHONPATH") {
        let relative = paths.split(':').map(|path| path.strip_prefix("/in/").unwrap_or(path));
        *paths = relative.collect::<Vec<_>>().join(":");
    }
    let (wall_ms, output_bytes) = (order.limits.wall_ms, order.limits.output_bytes);
    let script = Script { name, args, env, wall_ms, output_bytes, url, files, stdin };
    anyhow::ensure!(canonical::encode(&script).len() <= SCRIPT_BYTES, TOO_MANY);
    Ok(Program::Script(script.into()))
}

const TOO_MANY: &str = "the command has too many files or arguments for an edge device";

struct FileReader<'a> {
    fleet: &'a Fleet,
    sources: Vec<PublicKey>,
    left_bytes: u64,
    blocks: usize,
}

impl FileReader<'_> {
    /// Fetches a file, and returns raw blocks with its content. Only a file that another program has
    /// built needs new ones.
    async fn blocks_of(&mut self, root: Cid) -> anyhow::Result<Vec<Cid>> {
        let home = self.fleet.home();
        let (mut walker, mut blocks) = (FileWalker::new(root, self.left_bytes), Vec::new());
        while let Some(cid) = walker.wanted() {
            self.blocks += 1;
            // A CID takes more than 32 bytes of the message.
            anyhow::ensure!(self.blocks <= SCRIPT_BYTES / 32, TOO_MANY);
            let upcoming: Vec<_> = walker.upcoming().take(READ_AHEAD).collect();
            home.fetcher.fetch_all(&upcoming, &self.sources).await?;
            let block = home.fetcher.fetch(cid, &self.sources).await?;
            let content = walker.give(cid, block).context("an edge device cannot get a file")?;
            if content.is_empty() {
                continue;
            }
            let raw = Cid::of(Codec::Raw, &content);
            if raw != cid {
                home.store.put(vec![(raw, content)]).await?;
            }
            blocks.push(raw);
        }
        self.left_bytes -= walker.size_bytes().unwrap_or(0);
        Ok(blocks)
    }
}
