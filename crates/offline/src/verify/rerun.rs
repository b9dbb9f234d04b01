//! Runs tasks of a receipt or evidence file again on this machine, to compare the outcomes.

use super::{
    Sample, ValidEvidence, ValidReceipt,
    file_index::{CommonFiles, FileIndex, NeededFile},
    linux::{self, Divergence},
    rerun_report::{Comparison, LISTED, Rerun, RerunTask},
};
use crate::{exit::Exit, failure::Failure, text};
use bytes::Bytes;
use identity::Digest;
use objects::Cid;
use protocol::{
    Checkpoints, Input, Job, JobId, JobTables, Kind, Limits, Outcome, Proof, SizeCaps,
    StatementIds, TaskIndex, TaskSpec, TaskTable,
    port::{SpillDir, StoredInputs},
};
use std::{borrow::Cow, collections::BTreeMap, fs, mem, path::PathBuf, ptr, sync::Arc};

/// How much of its inputs a task gets in memory with [`RerunInputs::spill_dir`].
const MEMORY_BYTES: u64 = 64 << 20;
/// From this many common files on, each task reads only those that it opens.
const MANY_FILES: usize = 128;
/// The outputs of a rerun leave this much of the disk free.
const RESERVE_BYTES: u64 = 256 << 20;

/// The local files that a rerun may need, and the tasks to run.
#[derive(Clone, Debug, Default)]
pub struct RerunInputs {
    pub program: Option<PathBuf>,
    pub inputs: Vec<PathBuf>,
    /// Names of the tasks to run. If empty, all of them.
    pub tasks: Vec<String>,
    /// The files of the installed interpreters, one of which may be the program.
    pub interpreters: Vec<PathBuf>,
    /// Where large outputs go. If it is given, only small inputs are in [`RerunOrder::inputs`];
    /// otherwise all are, up to [`SizeCaps::IN_MEMORY`].
    pub spill_dir: Option<PathBuf>,
    /// Runs only some of the tasks and segments.
    pub sample: Option<Sample>,
    /// An empty directory in which each segment leaves its state for the next one. Without it, and
    /// for a sample, the states must be among the inputs.
    pub state_dir: Option<PathBuf>,
}

impl RerunInputs {
    /// The input files, by the CIDs of their content.
    pub fn paths(&self) -> Result<BTreeMap<Cid, PathBuf>, Failure> {
        Ok(FileIndex::of(None, &self.inputs)?.files)
    }

    /// The CIDs that none of the input files has.
    pub fn missing(&self, cids: impl IntoIterator<Item = Cid>) -> Result<Vec<Cid>, Failure> {
        let needed = cids.into_iter().map(|cid| (String::new(), cid));
        let missing = FileIndex::of(None, &self.inputs)?.missing(needed);
        Ok(missing.into_iter().map(|(_, cid)| cid).collect())
    }
}

/// A task to run again on this machine. All content was checked against its CID.
#[derive(Clone, Debug)]
pub struct RerunOrder {
    pub job: JobId,
    /// The fingerprint of the engine that the job names.
    pub engine: Digest,
    pub limits: Limits,
    pub program: Bytes,
    /// The CID of the program.
    pub program_cid: Cid,
    /// The task's arguments, without the program's name.
    pub args: Vec<String>,
    /// Files that the program finds under `/in`, by name.
    pub inputs: Vec<(String, Bytes)>,
    /// The content of stdin. If `None`, stdin is empty.
    pub stdin: Option<Bytes>,
    /// The inputs that are read from their files as the program runs.
    pub stored: StoredInputs,
    pub env: Vec<(String, String)>,
    pub seed: Digest,
    pub task: TaskIndex,
    /// A directory to create, for the files that the program writes, under any names.
    pub outputs_dir: Option<PathBuf>,
}

/// Runs a task on this machine without node or network, and returns its outcome under this
/// machine's engine, or why there is none that can be compared.
pub type RunTask<'a> = &'a dyn Fn(RerunOrder) -> Result<Outcome, String>;

/// Called before each task with the number of finished tasks and of all tasks.
pub type OnProgress<'a> = &'a dyn Fn(usize, usize);

/// What is needed to run tasks of one job again.
struct RerunContext<'a> {
    run_task: RunTask<'a>,
    files: FileIndex,
    spill_dir: Option<PathBuf>,
    job: &'a Job,
    tables: JobTables<'a>,
    /// The ids in the outcomes of the tasks.
    ids: StatementIds,
    common: Option<CommonFiles<'a>>,
    /// The previous task's program and in-memory inputs, which the next task often reuses.
    loaded: BTreeMap<Cid, Bytes>,
}

impl<'a> RerunContext<'a> {
    /// Indexes the local files. Fails with a list of missing files.
    fn prepare(
        run_task: RunTask<'a>,
        inputs: &RerunInputs,
        job: &'a Job,
        tables: JobTables<'a>,
        ids: Option<StatementIds>,
        tasks: &[TaskIndex],
    ) -> Result<Self, Failure> {
        let ids = ids.ok_or_else(|| {
            Failure::new(Exit::Unverified, "the task tables do not belong to the job")
        })?;
        let mut files = FileIndex::of(inputs.program.as_deref(), &inputs.inputs)?;
        files.add_interpreter(&job.program, &inputs.interpreters);
        let mut needed: Vec<NeededFile> = Vec::new();
        if job.kind != Kind::Linux {
            needed.push(("the program".into(), job.program));
        }
        let mut last_table = None;
        for (table, index) in tasks.iter().filter_map(|task| tables.find(*task)) {
            let Some(spec) = table.row_of(index.0 as usize) else { continue };
            let is_new = last_table.replace(table).is_none_or(|last| !ptr::eq(last, table));
            let common = table.common().inputs.iter().take_while(|_| is_new);
            needed.extend(
                spec.inputs.iter().chain(common).map(|input| (input.name.clone(), input.cid)),
            );
            needed.extend(spec.stdin.map(|cid| (format!("stdin of {}", spec.name), cid)));
        }
        let missing = files.missing(needed);
        if missing.is_empty() {
            let has_many = |table: &&TaskTable| {
                inputs.spill_dir.is_some() && table.common().inputs.len() >= MANY_FILES
            };
            let common = tables.tables().find(has_many).map(|table| CommonFiles::of(table, &files));
            return Ok(Self {
                run_task,
                common,
                files,
                spill_dir: inputs.spill_dir.clone(),
                job,
                tables,
                ids,
                loaded: BTreeMap::new(),
            });
        }
        if let Some(program) = &inputs.program
            && missing.iter().any(|(_, cid)| *cid == job.program)
        {
            let program = text::path(program);
            return Err(Failure::usage(format!(
                "{program} is not the program of this job, or it was changed since"
            ))
            .next(format!(
                "name the file that ran with --program FILE; its CID is {}",
                job.program
            )));
        }
        if missing.iter().all(|(name, _)| Checkpoints::state_path(name).is_some()) {
            return Err(Failure::usage("the states from which segments begin are missing").next(
                "ask the author to save them with 'polity job get --keep-states', or name them \
                 with --inputs PATH",
            ));
        }
        let mut message = "to run the tasks again, these files are missing:".to_string();
        for (name, cid) in missing.iter().take(LISTED) {
            message.push_str(&format!("\n  {name}  {cid}"));
            if let Some(path) = files.namesake(name) {
                message.push_str(&format!(" ({} differs from it)", text::path(path)));
            }
        }
        if missing.len() > LISTED {
            message.push_str(&format!("\n  … and {} more", missing.len() - LISTED));
        }
        Err(Failure::usage(message).next(
            "name them, or directories that have them, with --program FILE and --inputs PATH…; \
             they may have other names now",
        ))
    }

    fn spec(&self, task: TaskIndex) -> Result<Cow<'a, TaskSpec>, Failure> {
        self.tables.row(task).ok_or_else(|| no_task(task))
    }

    /// If the outcome of this machine's engine cannot be compared with the job's: both engines.
    fn compare(&self, here: &Outcome) -> Option<Comparison> {
        let (theirs, ours) = (self.job.engine, here.fingerprint);
        (theirs != ours).then_some(Comparison::OtherEngine { theirs, ours })
    }

    fn run(&mut self, task: TaskIndex, outputs_dir: Option<PathBuf>) -> Result<Outcome, Failure> {
        let spec = self.spec(task)?;
        let (table, _) = self.tables.find(task).ok_or_else(|| no_task(task))?;
        let reader = &self.files.reader;
        let caps = SizeCaps::IN_MEMORY;
        let mut room_bytes = if self.spill_dir.is_some() { MEMORY_BYTES } else { caps.input_bytes };
        let mut size_if_stored = |cid: &Cid| {
            let size_bytes = reader.size_bytes(cid)?;
            if size_bytes > room_bytes.min(caps.file_bytes) {
                return Some(size_bytes);
            }
            room_bytes -= size_bytes;
            None
        };
        let path = self.spill_dir.clone().unwrap_or_else(std::env::temp_dir);
        let (common, others) = match &self.common {
            Some(common) if ptr::eq(common.table, table) => (common.stored.clone(), &common.others),
            _ => (Arc::default(), &table.common().inputs),
        };
        let mut stored = StoredInputs {
            reader: reader.clone(),
            own: Vec::new(),
            common,
            stdin: spec.stdin.and_then(|cid| Some((cid, size_if_stored(&cid)?))),
            spill_dir: SpillDir { path, reserve_bytes: RESERVE_BYTES },
        };
        let earlier = mem::take(&mut self.loaded);
        let mut load = |cid: Cid, read: fn(&FileIndex, &Cid) -> Result<Bytes, Failure>| {
            let bytes = earlier.get(&cid).cloned().map_or_else(|| read(&self.files, &cid), Ok)?;
            self.loaded.insert(cid, bytes.clone());
            Ok::<_, Failure>(bytes)
        };
        let mut inputs = Vec::new();
        for input in spec.inputs.iter().chain(others) {
            match size_if_stored(&input.cid) {
                Some(size_bytes) => stored.own.push(Input { size_bytes, ..input.clone() }),
                None => inputs.push((input.name.clone(), load(input.cid, FileIndex::input)?)),
            }
        }
        let stdin = spec.stdin.filter(|_| stored.stdin.is_none());
        let stdin = stdin.map(|cid| load(cid, FileIndex::input)).transpose()?;
        let order = RerunOrder {
            job: self.ids.get(task).ok_or_else(|| no_task(task))?,
            engine: self.job.engine,
            // The reviewer's machine may be slower, and the fuel still bounds the run.
            limits: Limits {
                wall_ms: self.job.limits.wall_ms.max(protocol::limits::TASK_WALL_MS),
                ..self.job.limits
            },
            program: load(self.job.program, FileIndex::program)?,
            program_cid: self.job.program,
            args: table.args_of(&spec),
            inputs,
            stdin,
            stored,
            env: table.request_env_of(&spec),
            seed: self.job.random_seed_of(table, &spec),
            task,
            outputs_dir,
        };
        // Frees unused inputs before the task runs.
        drop(earlier);
        (self.run_task)(order).map_err(|error| {
            if let Some(cause) = reader.failure.get() {
                return Failure::usage(cause.clone()).next("try again when nothing writes to it");
            }
            Failure::internal(format!("{}: no result on this machine: {error}", spec.name))
                .next("check this machine with 'polity doctor', or try a faster or larger one")
        })
    }
}

fn no_task(task: TaskIndex) -> Failure {
    Failure::new(Exit::Unverified, format!("the job has no task {task}"))
}

/// The segments with an outcome of the tasks with these names, or of all tasks, task by task.
pub(super) fn selected(valid: &ValidReceipt, names: &[String]) -> Result<Vec<TaskIndex>, Failure> {
    let body = &valid.receipt.body;
    let tasks = named(&body.tables(), names)?;
    let has_outcome = |task: &TaskIndex| !valid.report.unsettled.contains_key(task);
    if let Some(name) = names.iter().zip(&tasks).find(|(_, task)| !has_outcome(task)) {
        let message = format!(
            "nodes did not agree on a result of {}, so there is nothing to compare",
            name.0
        );
        return Err(Failure::usage(message).next("name only other tasks with --task"));
    }
    let segments = &valid.report.segments;
    let whole = tasks.into_iter().filter(|task| segments.task_of(*task) == *task);
    Ok(whole.flat_map(|task| segments.of(task)).filter(has_outcome).collect())
}

/// Runs the [`selected`] tasks of some receipts again, or one sample of them all.
pub(super) fn receipts(
    parts: Vec<(&mut ValidReceipt, Vec<TaskIndex>)>,
    inputs: &RerunInputs,
    run_task: RunTask<'_>,
    on_progress: OnProgress<'_>,
) -> Result<(), Failure> {
    let all = parts.iter().enumerate();
    let all = all.flat_map(|(at, (_, tasks))| tasks.iter().map(move |task| (at, *task)));
    let drawn = inputs.sample.map(|sample| sample.draw(all.collect()));
    for (at, (valid, tasks)) in parts.into_iter().enumerate() {
        let is_drawn = |task| drawn.as_ref().is_none_or(|drawn| drawn.contains(&(at, task)));
        let rerun = receipt(valid, tasks, is_drawn, inputs, run_task, on_progress)?;
        valid.rerun = Some(rerun);
    }
    Ok(())
}

/// Runs tasks of a receipt again. If this machine has another engine, only the first task.
pub(super) fn receipt(
    valid: &ValidReceipt,
    mut tasks: Vec<TaskIndex>,
    is_drawn: impl Fn(TaskIndex) -> bool,
    inputs: &RerunInputs,
    run_task: RunTask<'_>,
    on_progress: OnProgress<'_>,
) -> Result<Rerun, Failure> {
    let body = &valid.receipt.body;
    let segments = &valid.report.segments;
    let by_task: BTreeMap<_, _> = body.all_outcomes().map(|ran| (ran.task, ran)).collect();
    let drawn = tasks.iter().filter(|task| is_drawn(**task));
    let outcomes: Vec<_> = drawn.filter_map(|task| by_task.get(task).copied()).collect();
    if valid.environment.is_some() {
        return linux_receipt(valid, &tasks, &outcomes, inputs, run_task, on_progress);
    }
    // A sample needs the files of all tasks, or an author could withhold those of a false one.
    let state_dir = inputs.state_dir.as_ref().filter(|_| inputs.sample.is_none());
    tasks.retain(|task| state_dir.is_none() || segments.task_of(*task) == *task);
    let order = &body.order.payload;
    let (program, seed) = (order.program_for(&body.table), order.seed_for(&body.table));
    let job = &Job { program, seed, ..order.clone() };
    let (tables, ids) = (body.tables(), body.statement_ids());
    let mut context = RerunContext::prepare(run_task, inputs, job, tables, ids, &tasks)?;
    let given = context.files.clone();
    let mut all = Vec::new();
    for (done, outcome) in outcomes.iter().enumerate() {
        on_progress(done, outcomes.len());
        let task = outcome.task;
        let others = valid.report.refuted.get(&task).into_iter().flatten();
        // One directory has the state that this segment reads, and the other gets the next one.
        let next_state = state_dir.filter(|_| body.is_checkpoint(outcome));
        let next_state = next_state.map(|dir| dir.join((done % 2).to_string()));
        if let Some(dir) = next_state.as_ref().filter(|dir| dir.exists()) {
            fs::remove_dir_all(dir).map_err(|error| Failure::file(dir, &error))?;
        }
        let mut here = context.run(task, next_state.clone())?;
        match &next_state {
            Some(dir) if outcomes.get(done + 1).is_some_and(|next| job.is_added(next.task)) => {
                context.files = given.with_dir(dir)?
            }
            _ if order.has_checkpoints() => context.files = given.clone(),
            _ => {}
        }
        let other_engine = context.compare(&here);
        if other_engine.is_none() {
            here.fingerprint = order.fingerprint_for(&body.table);
        }
        let found = other_engine.unwrap_or_else(|| match differences(outcome, &here) {
            differs if differs.is_empty() => Comparison::Same,
            differs => Comparison::Other { differs },
        });
        // With another engine the remaining tasks could not be compared either.
        let is_other = matches!(found, Comparison::OtherEngine { .. });
        let lacks_state = next_state.is_some() && found != Comparison::Same;
        let mut name = context.spec(task)?.name.clone();
        if order.has_checkpoints() {
            name = format!("{name}, segment {}", segments.number(task));
        }
        all.push(RerunTask {
            task,
            name,
            expected: outcome.digest(),
            here: here.digest(),
            found,
            others: others.map(|(node, _)| *node).collect(),
        });
        if is_other || lacks_state {
            break;
        }
    }
    Ok(Rerun(all))
}

/// Runs the Linux tasks with these `outcomes` again, if the reviewer has allowed it.
fn linux_receipt(
    valid: &ValidReceipt,
    tasks: &[TaskIndex],
    outcomes: &[&Outcome],
    inputs: &RerunInputs,
    run_task: RunTask<'_>,
    on_progress: OnProgress<'_>,
) -> Result<Rerun, Failure> {
    let environment = valid.environment().expect("the caller found an environment");
    let dir = environment.rerun_dir.as_ref().ok_or_else(linux::needs_consent)?.join("outputs");
    let lock = environment.lock().ok_or_else(|| {
        Failure::usage("the lock of these tasks, .polity/environment.lock, is missing or changed")
            .next("ask the author for it, or name the polity.lock that ran with --program FILE")
    })?;
    let body = &valid.receipt.body;
    let job = &body.order.payload;
    let mut context =
        RerunContext::prepare(run_task, inputs, job, body.tables(), body.statement_ids(), tasks)?;
    context.loaded.insert(job.program, lock.to_string().into());
    let mut all = Vec::new();
    let mut explained = 0;
    for (done, signed) in outcomes.iter().enumerate() {
        on_progress(done, outcomes.len());
        let outputs_dir = (explained < LISTED).then_some(&dir);
        let here = context.run(signed.task, outputs_dir.cloned())?;
        let found = match context.compare(&here) {
            Some(other_engine) => other_engine,
            None if protocol::linux::repeats(&body.table, signed, &here) => Comparison::Same,
            None => {
                explained += 1;
                Comparison::NotRepeated(Divergence::of(valid, signed, &here, outputs_dir)?.into())
            }
        };
        if dir.exists() {
            fs::remove_dir_all(&dir).map_err(|error| Failure::file(&dir, &error))?;
        }
        all.push(RerunTask {
            task: signed.task,
            name: context.spec(signed.task)?.name.clone(),
            expected: signed.digest(),
            here: here.digest(),
            found,
            others: Vec::new(),
        });
    }
    Ok(Rerun(all))
}

/// The parts in which two outcomes of the same task and engine differ.
fn differences(expected: &Outcome, here: &Outcome) -> Vec<&'static str> {
    let parts = [
        ("its end", expected.end != here.end),
        ("fuel", expected.fuel != here.fuel),
        ("its files", expected.outputs != here.outputs),
        ("stdout", expected.stdout != here.stdout),
        ("stderr", expected.stderr != here.stderr),
    ];
    parts.into_iter().filter(|(_, differs)| *differs).map(|(part, _)| part).collect()
}

/// Runs the disputed task of an evidence file again.
pub(super) fn evidence(
    valid: &ValidEvidence,
    inputs: &RerunInputs,
    run_task: RunTask<'_>,
    on_progress: OnProgress<'_>,
) -> Result<Rerun, Failure> {
    let (Proof::Verdict(decided), Some((_, task, expected))) =
        (&valid.evidence.proof, valid.report.verdict)
    else {
        return Err(Failure::usage(
            "there is nothing to run again: the node contradicted itself, whatever the result is",
        )
        .next("run the command without --rerun"));
    };
    let dispute = decided.disputes.first();
    let dispute =
        dispute.ok_or_else(|| Failure::new(Exit::Unverified, "the file has no dispute"))?;
    let job = &dispute.payload.order.payload;
    // Validators of an invented network could sign this to have native code run without consent.
    if job.kind == Kind::Linux || !job.has_engine_of_its_kind() {
        return Err(Failure::new(
            Exit::Unverified,
            "the file disputes a Linux task, which no honest network does",
        ));
    }
    let addition = dispute.payload.addition.as_ref();
    let tables = JobTables::only(addition, &decided.table);
    let named = named(&tables, &inputs.tasks)?;
    if !named.contains(&task) {
        let name = valid.task_name(task);
        return Err(Failure::usage(format!("the evidence is only about the task {name}"))
            .next("run the command without --task"));
    }
    let ids = StatementIds::new(job, &job.id(), addition);
    let mut context = RerunContext::prepare(run_task, inputs, job, tables, ids, &[task])?;
    on_progress(0, 1);
    let outcome = context.run(task, None)?;
    let here = outcome.digest();
    let accused = &valid.report.accused;
    let claimant = accused.iter().find(|accused| accused.claimed == Some(here));
    let found = context.compare(&outcome).unwrap_or_else(|| match claimant {
        _ if here == expected => Comparison::Same,
        Some(accused) => Comparison::Claimed(accused.node),
        // The file contains only digests, so the differing parts are unknown.
        None => Comparison::Other { differs: Vec::new() },
    });
    let others = accused.iter().map(|accused| accused.node).collect();
    let name = context.spec(task)?.name.clone();
    Ok(Rerun(vec![RerunTask { task, name, expected, here, found, others }]))
}

/// A hint for a name that no task has.
pub(super) fn task_names_hint(example: &str) -> String {
    format!("tasks have the names of their files or parameters, such as {example}")
}

/// The tasks with these names, in that order. If `names` is empty, all tasks.
fn named(tables: &JobTables<'_>, names: &[String]) -> Result<Vec<TaskIndex>, Failure> {
    if names.is_empty() {
        return Ok(tables.tasks().collect());
    }
    let mut found: BTreeMap<&str, Option<TaskIndex>> =
        names.iter().map(|name| (name.as_str(), None)).collect();
    for task in tables.tasks() {
        if let Some(first) = found.get_mut(&*tables.name(task).unwrap_or_default()) {
            first.get_or_insert(task);
        }
    }
    let find = |name: &String| {
        found[name.as_str()].ok_or_else(|| {
            let first = tables.tasks().next().and_then(|task| tables.name(task));
            let first = first.unwrap_or_default();
            Failure::usage(format!("the job has no task named {name}"))
                .next(task_names_hint(&first))
        })
    };
    names.iter().map(find).collect()
}
