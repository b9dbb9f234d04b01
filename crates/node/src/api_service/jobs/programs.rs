//! Names the programs of jobs, for lists that people read.
//!
//! An order has only the CID of its program, and the cluster keeps neither order nor table of a
//! finished job. So each machine reads a job's table or receipt once, and remembers the name.

use super::private_jobs::sees_private;
use crate::api_service::ApiService;
use api::{
    ApiError, JobProgram,
    request::{
        call, call_as,
        list::{GetCommand, ListCommands, ListPrograms, NameProgram, SearchNames},
    },
};
use client::{
    job::{interpreter::published_name, script::ScriptCommand},
    model::{program::ModelProgram, saved_inputs::manifest_of},
};
use concurrency::{block_in_place, try_blocking};
use disk::{Disk, RealDisk};
use futures::FutureExt;
use model_format::MANIFEST_FILE;
use node_core::{Call, RoutesTo};
use objects::{Cid, FileWalker, Node};
use protocol::{Body, JobId, TaskTable, fleet::Launch, limits, port::Blobs, printable};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use storage::Access;
use tokio::{sync::Mutex, time::timeout};
use work::Work;

const FILE: &str = "program-names.json";
const MAX_FILES: usize = 1_000;
/// More than the jobs and commands of one list.
const MAX_JOBS: usize = 4_000;
const MAX_NAME_CHARS: usize = 255;
/// After this time a request reads no further job. The next request continues.
const READING_TIME: Duration = Duration::from_secs(2);
const SCRIPT_ENDINGS: [&str; 3] = [".py", ".ipynb", ".js"];

pub(crate) struct ProgramNames {
    dir: PathBuf,
    /// A request holds the lock while it reads, so that others do not read the same receipts.
    known: Mutex<KnownNames>,
}

/// Each list has the latest entry last.
#[derive(Default, Serialize, Deserialize)]
struct KnownNames {
    /// The file names that clients have sent.
    files: VecDeque<(Cid, String)>,
    jobs: VecDeque<JobProgram>,
    /// Never stored, because the names would outlive the job.
    #[serde(skip)]
    private_jobs: VecDeque<JobProgram>,
}

/// Where to read the program of a job.
#[derive(Clone, Copy)]
enum Source {
    Order { program: Cid, table: Cid },
    PrivateTable(Cid),
    Receipt(Cid),
    Command,
}

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, ListPrograms {}, call| api.list_programs(call).boxed());
    routes.on(|api, NameProgram { program, name }, _| {
        api.program_names.add_file(program, name).map(Ok).boxed()
    });
}

impl ProgramNames {
    /// The names are only for display, so a damaged file does not stop the node.
    pub(crate) fn open(dir: &Path) -> Self {
        let read = || -> anyhow::Result<KnownNames> {
            let bytes = disk::if_present(fs::read(dir.join(FILE)))?;
            Ok(bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose()?.unwrap_or_default())
        };
        let known = read().unwrap_or_else(|error| {
            tracing::warn!(%error, "{FILE} cannot be read, so the names are collected again");
            KnownNames::default()
        });
        Self { dir: dir.into(), known: Mutex::new(known) }
    }

    async fn add_file(&self, program: Cid, name: String) {
        let entry = (program, printable(&name, MAX_NAME_CHARS));
        let mut known = self.known.lock().await;
        if !entry.1.is_empty() && !known.files.contains(&entry) {
            known.files.retain(|(other, _)| *other != program);
            push_bounded(&mut known.files, entry, MAX_FILES);
            self.save(&known);
        }
    }

    fn save(&self, known: &KnownNames) {
        let bytes = serde_json::to_vec(known).expect("names and CIDs have a JSON form");
        if let Err(error) = block_in_place(|| RealDisk.replace(&self.dir, FILE, &bytes)) {
            tracing::warn!(%error, "{FILE} cannot be written");
        }
    }
}

impl KnownNames {
    /// The name of a program that runs no script.
    fn name_of(&self, program: Cid) -> Option<String> {
        let for_models = || ModelProgram::with_cid(program).map(|it| it.name);
        let file = || self.files.iter().find(|(cid, _)| *cid == program).map(|it| it.1.clone());
        published_name(program).or_else(for_models).map(String::from).or_else(file)
    }
}

impl ApiService {
    async fn list_programs(&self, request: Call<'_>) -> Result<Vec<JobProgram>, ApiError> {
        let with_private = sees_private(&request.caller);
        let read = |work: &Work| (sources_of(work, with_private), flows_of(work));
        let (mut sources, flows) = self.home().cluster.read_local(read).0;
        let commands = call_as(request.node, request.caller.clone(), ListCommands { all: true });
        sources.extend(commands.await?.iter().map(|it| (it.job, Source::Command)));

        let mut known = self.program_names.known.lock().await;
        let mut by_job = BTreeMap::new();
        for entry in known.jobs.iter().chain(&known.private_jobs) {
            by_job.insert(entry.job, entry.clone());
        }
        let (began, mut listed, mut has_changed) = (Instant::now(), Vec::new(), false);
        for (job, source) in sources {
            if let Some(entry) = by_job.remove(&job) {
                listed.push(entry);
            } else if began.elapsed() < READING_TIME
                && let Some((program, script)) = self.read_program(job, source, &request).await
            {
                let name = flows.get(&job).cloned().or(script).or_else(|| known.name_of(program));
                let name = name.map(|name| printable(&name, MAX_NAME_CHARS));
                let entry = JobProgram { job, program, name };
                listed.push(entry.clone());
                if matches!(source, Source::PrivateTable(_)) {
                    push_bounded(&mut known.private_jobs, entry, MAX_JOBS);
                } else {
                    push_bounded(&mut known.jobs, entry, MAX_JOBS);
                    has_changed = true;
                }
            }
        }
        if has_changed {
            self.program_names.save(&known);
        }
        Ok(listed)
    }

    /// The name of a job's script, or the name that its model has in the catalog.
    async fn title_of(&self, table: &TaskTable, request: &Call<'_>) -> Option<String> {
        let Some(manifest) = manifest_of(table) else { return script_of(table) };
        let query = "type=model".into();
        let search = SearchNames { query, limit: Some(u32::MAX), ..SearchNames::default() };
        let mut models = call(request.node, search).await.ok()?.entries;
        // Anybody can give the same files another name, so the owner's names come first.
        let owner = self.home().chain.ledger().roster().owner_of(&self.me());
        models.sort_by_key(|model| (Some(model.owner) != owner, model.time));
        let store = self.home().store.with_access(Access::HotOnly);
        for model in models {
            let Some(root) = model.cid else { continue };
            let Ok(Some(block)) = store.get(root).await else { continue };
            if let Ok(Node::Directory(files)) = Node::parse(root, block)
                && files.iter().any(|file| file.name == MANIFEST_FILE && file.cid == manifest)
            {
                return Some(model.reference);
            }
        }
        None
    }

    /// The program of a job, and its title. `None` if the source cannot be read now.
    async fn read_program(
        &self,
        job: JobId,
        source: Source,
        request: &Call<'_>,
    ) -> Option<(Cid, Option<String>)> {
        // A list is not worth a download from a peer or a tier.
        let store = self.home().store.with_access(Access::HotOnly);
        match source {
            Source::Order { program, table } => {
                let table = TaskTable::decode(&store.get(table).await.ok()??).ok()?;
                Some((program, self.title_of(&table, request).await))
            }
            Source::PrivateTable(table) => {
                let table = timeout(READING_TIME, self.table(job, table)).await.ok()?.ok()?;
                Some((table.private()?.program, self.title_of(&table, request).await))
            }
            Source::Receipt(root) => {
                let mut walker = FileWalker::new(root, limits::RECEIPT_BYTES as u64);
                let mut bytes = Vec::new();
                while let Some(cid) = walker.wanted() {
                    let block = store.get(cid).await.ok()??;
                    bytes.extend_from_slice(&walker.give(cid, block).ok()?);
                }
                let body =
                    try_blocking(move || Body::decode_without_parts(&bytes)).await.ok()?.ok()?;
                let title = self.title_of(&body.table, request).await;
                Some((body.order.payload.program, title))
            }
            Source::Command => {
                let describe = GetCommand { job, after: None, wait_ms: None };
                let status = call(request.node, describe).await.ok()?.status;
                let name = match &status.command().launch {
                    Launch::Script(name) | Launch::Native(name) => Some(name.clone()),
                    Launch::Wasm => None,
                };
                Some((status.order.payload.program, name))
            }
        }
    }
}

/// The running jobs, and then the finished ones from the latest on.
fn sources_of(work: &Work, with_private: bool) -> Vec<(JobId, Source)> {
    let mut all = Vec::new();
    for summary in work.finished() {
        let private = summary.private.as_ref().map(|it| Source::PrivateTable(it.payload.table));
        all.push((summary.job, private.unwrap_or(Source::Receipt(summary.receipt))));
    }
    for (job, record) in work.jobs() {
        let order = &record.order().payload;
        let source = match order.kind.is_private() {
            true => Source::PrivateTable(order.table),
            false => Source::Order { program: order.program, table: order.table },
        };
        all.push((*job, source));
    }
    all.retain(|(_, source)| with_private || !matches!(source, Source::PrivateTable(_)));
    all.reverse();
    all
}

/// The names for the standing orders of flows.
fn flows_of(work: &Work) -> BTreeMap<JobId, String> {
    let mut names = BTreeMap::new();
    for (name, flow) in work.flows() {
        let orders = flow.orders.iter().chain(&flow.closed_orders);
        names.extend(orders.map(|order| (order.job, format!("flow {name}"))));
    }
    names
}

/// An interpreter gets its options, and then the name of a script that is among the inputs.
pub(super) fn script_of(table: &TaskTable) -> Option<String> {
    if let Some(command) = ScriptCommand::recognize(&table.args) {
        return Some(command.script.into());
    }
    let first = table.args.iter().find(|arg| !arg.starts_with('-'))?;
    let name = first.strip_prefix("/in/").unwrap_or(first);
    let is_script = SCRIPT_ENDINGS.iter().any(|ending| name.ends_with(ending))
        && table.inputs().any(|input| input.name == name);
    is_script.then(|| name.into())
}

fn push_bounded<T>(list: &mut VecDeque<T>, item: T, max: usize) {
    if list.len() >= max {
        list.pop_front();
    }
    list.push_back(item);
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;
    use protocol::{Common, Input};

    fn cid(text: &str) -> Cid {
        Cid::of(Codec::Raw, text.as_bytes())
    }

    #[test]
    fn a_script_is_the_first_argument_after_the_options_if_it_is_an_input() {
        let script = |args: &[&str], input: &str| {
            let inputs = vec![Input { name: input.into(), cid: cid(input), size_bytes: 1 }];
            let table = TaskTable::of(args.iter().map(ToString::to_string).collect(), Vec::new());
            script_of(&table.with_common(Common { inputs, ..Common::default() }))
        };
        assert_eq!(script(&["fit.py", "{}"], "fit.py").as_deref(), Some("fit.py"));
        assert_eq!(script(&["--std", "/in/a.js"], "a.js").as_deref(), Some("a.js"));
        assert_eq!(script(&["a.csv"], "a.csv"), None);
        assert_eq!(script(&["fit.py"], "other.py"), None);
        assert_eq!(script(&["-c", "print(1)", "fit.py"], "fit.py"), None);
    }

    #[tokio::test]
    async fn the_last_file_name_survives_a_restart_and_a_damaged_file_is_empty() {
        let dir = tempfile::tempdir().expect("there is room for a directory");
        let names = ProgramNames::open(dir.path());
        for name in ["old.wasm", "new\x1b.wasm", ""] {
            names.add_file(cid("program"), name.into()).await;
        }
        let reopened = || ProgramNames::open(dir.path()).known.into_inner();
        assert_eq!(reopened().name_of(cid("program")).as_deref(), Some("new.wasm"));
        assert_eq!(
            reopened().name_of(client::model::program::LLAMA.cid()).as_deref(),
            Some("llama")
        );
        fs::write(dir.path().join(FILE), "{").expect("the file can be written");
        assert_eq!(reopened().name_of(cid("program")), None);
    }
}
