//! Finds the steps and files that a publication needs, and gives each file its path.

use super::{
    PlannedConfirmation, PublishOptions, disclosure,
    selection::{find_results, genesis_of, lacks_inputs, with_sources},
    stored_outputs,
};
use crate::{
    Exit, Failure,
    job::{
        content::{Content, FileStamp, open_file},
        interpreter,
        layout::{self, OWN_DIR, RECEIPT},
        manifest::{self, Manifest},
    },
    text,
    verify::{
        Overview, Verdict,
        study::{FileKind, FileState, Step, StepKind, Study},
    },
};
use identity::NetworkId;
use objects::Cid;
use offline::{
    joined::CollectRecord, linux_command::ScriptCommand, publication::WithheldReason, recorded,
};
use protocol::{
    Genesis, JobId, TaskIndex, Witnesses,
    linux::{Lock, Recording},
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

pub(super) const MAX_LISTED_FAILURES: usize = 10;

/// Paths in strings are relative to the publication's directory `study`.
#[derive(Debug, Serialize)]
pub struct PublishPlan {
    pub results: Vec<String>,
    /// Sources first.
    pub steps: Vec<PlannedStep>,
    pub files: BTreeMap<String, PlannedFile>,
    pub manuscripts: BTreeSet<String>,
    /// The directories that recorded steps saw, and that may hold no file.
    pub dirs: BTreeSet<String>,
    pub confirmations: Vec<PlannedConfirmation>,
    /// What the author should know before agreeing.
    pub notes: Vec<String>,
    /// What the verifier doubts before any witness is asked, each with its steps.
    pub doubts: BTreeMap<String, Vec<String>>,
    /// Once it is written: the report of a reader who trusts the keys of the confirmations.
    pub confirmed_overview: Option<Overview>,
    /// Whether a recorded step was signed under somebody's name.
    pub has_named_recordings: bool,
    #[serde(skip)]
    pub genesis: Genesis,
    #[serde(skip)]
    pub(super) root: PathBuf,
    #[serde(skip)]
    pub(super) locks: BTreeMap<Cid, Lock>,
}

#[derive(Debug, Serialize)]
pub struct PlannedStep {
    pub path: String,
    /// The variables and arguments that its receipts show.
    pub commands: BTreeSet<String>,
    #[serde(skip)]
    pub dir: PathBuf,
    /// The tasks that the named results depend on, and that lack witnesses. If there are any, also
    /// the witnessed tasks, which new receipts put under the majority of today's validators.
    #[serde(skip)]
    pub unwitnessed: BTreeSet<(JobId, TaskIndex)>,
    /// The same for Linux tasks, which labs confirm.
    #[serde(skip)]
    pub unconfirmed: BTreeSet<(JobId, TaskIndex)>,
    #[serde(skip)]
    pub local_inputs: BTreeSet<PathBuf>,
    /// The command of a recorded step, or else its path.
    #[serde(skip)]
    pub name: String,
    #[serde(skip)]
    pub lock: Option<Lock>,
    /// The paths of its inputs in the publication, with their contents.
    #[serde(skip)]
    pub inputs: BTreeMap<String, Cid>,
    #[serde(skip)]
    pub results: BTreeSet<Cid>,
    #[serde(skip)]
    pub(super) network: Option<NetworkId>,
    /// The network of the labs that have repeated it.
    #[serde(skip)]
    pub labs_network: Option<NetworkId>,
    #[serde(skip)]
    pub(super) jobs: BTreeSet<JobId>,
}

#[derive(Debug, Serialize)]
pub struct PlannedFile {
    pub role: FileRole,
    /// The signed content. For a notebook, that is the script that ran in its place.
    pub cid: Option<Cid>,
    pub size_bytes: Option<u64>,
    pub is_private: bool,
    pub withheld: Option<WithheldReason>,
    /// `None` if only a node has the file.
    #[serde(skip)]
    pub(super) source: Option<PathBuf>,
    #[serde(skip)]
    pub(super) stamp: Option<FileStamp>,
    /// For a notebook with stored outputs: the copy without them.
    #[serde(skip)]
    pub(super) stripped: Option<Vec<u8>>,
    /// Known once the file is written. A package has it from its lock.
    #[serde(skip)]
    pub(super) sha256: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FileRole {
    Data,
    Model,
    Script,
    Code,
    Program,
    Result,
    Printed,
    Checkpoint,
    Receipt,
    Attachment,
}

impl PublishPlan {
    /// Verifies the steps behind the named results. Needs no node, and changes nothing.
    pub fn new(options: &PublishOptions) -> Result<Self, Failure> {
        let (plan, study) = Self::with_study(options)?;
        disclosure::check(&plan, &study).map(|()| plan)
    }

    /// The steps and files that other owners would get. Any of them may be withheld.
    pub fn for_witnesses(options: &PublishOptions) -> Result<Self, Failure> {
        Self::with_study(options).map(|(plan, _)| plan)
    }

    fn with_study(options: &PublishOptions) -> Result<(Self, Study), Failure> {
        let root =
            options.root.canonicalize().map_err(|error| Failure::file(&options.root, &error))?;
        // The author may stand in any directory of a project with recorded steps.
        let project = recorded::project_of(&root).filter(|_| options.root == Path::new("."));
        let root = project.unwrap_or(&root).to_path_buf();
        let (study, named) = find_results(&root, options)?;
        let trace = study.trace(&named);
        let steps = with_sources(&study, &trace);
        let failures = steps.iter().flat_map(|at| &study.steps[*at].failures);
        refuse_failures("these results do not verify", failures).map_err(|failure| {
            let mut failed = steps.iter().map(|at| &study.steps[*at]);
            if failed.any(|step| step.recording().is_some() && !step.failures.is_empty())
                && let Some(advice) = study.recording_advice()
            {
                return failure.next(format!("restore these files, or {advice}"));
            }
            match lacks_inputs(&study, &steps) {
                true => {
                    failure.next("name missing files with --inputs PATH, or repeat these steps")
                }
                false => failure,
            }
        })?;
        let genesis = genesis_of(&study, &steps);
        let mut plan = Self {
            results: Vec::new(),
            steps: Vec::new(),
            files: BTreeMap::new(),
            manuscripts: BTreeSet::new(),
            dirs: BTreeSet::new(),
            confirmations: Vec::new(),
            notes: Vec::new(),
            doubts: BTreeMap::new(),
            genesis: genesis.expect("a step that verifies has a receipt").clone(),
            confirmed_overview: None,
            has_named_recordings: false,
            root,
            locks: BTreeMap::new(),
        };
        for at in study.order.iter().filter(|at| steps.contains(at)) {
            plan.add_step(&study, *at, trace.tasks.get(at))?;
        }
        for file in study.files.iter().filter(|file| file.state == FileState::Intact) {
            if file.step.is_some_and(|at| steps.contains(&at)) && file.path.starts_with(&plan.root)
            {
                plan.add_in_place(&file.path, file.kind.into(), Some(file.cid))?;
            }
        }
        for path in &options.results {
            let path = resolve(path)?;
            plan.results.push(plan.path_of(&path)?);
            for (copy, file) in study.copies.iter().filter(|(copy, _)| copy.starts_with(&path)) {
                plan.add_in_place(copy, FileRole::Result, Some(study.files[*file].cid))?;
                if plan.steps.iter().any(|step| copy.starts_with(&step.dir)) {
                    let copy = plan.path_of(copy)?;
                    let doubt = "This file is among results, but is only a copy of another.";
                    plan.doubts.entry(doubt.into()).or_default().push(copy);
                }
            }
        }
        if options.with_interpreter {
            plan.add_interpreters(steps.iter().filter_map(|at| interpreter_of(&study.steps[*at])))?;
        }
        plan.add_attachments(options)?;
        if steps.iter().any(|at| study.steps[*at].recording().is_some()) {
            plan.note_strays(&study);
        }
        let ordered = study.order.iter().filter(|at| steps.contains(at));
        let ordered: Vec<_> = ordered.map(|at| &study.steps[*at]).collect();
        plan.note_names(&ordered);
        options.confirmations.iter().try_for_each(|path| plan.add_confirmation(path, &ordered))?;
        plan.strip_notebooks(&study, &steps)?;
        disclosure::decide(&mut plan, &study, &steps, options)?;
        Ok((plan, study))
    }

    pub fn included(&self) -> impl Iterator<Item = (&String, &PlannedFile)> {
        self.files.iter().filter(|(_, file)| file.withheld.is_none())
    }

    pub fn included_bytes(&self) -> u64 {
        self.included().filter_map(|(_, file)| file.size_bytes).fold(0, u64::saturating_add)
    }

    /// Adds the receipts that witnesses or labs have signed since the plan was made.
    pub fn add_witnesses(&mut self, step_dir: &Path) -> Result<(), Failure> {
        let files = layout::witness_files(step_dir);
        for source in files.into_iter().filter(|file| file.is_file() && !file.is_symlink()) {
            let file = PlannedFile::new(FileRole::Receipt, None, Some(&source))?;
            self.files.insert(self.path_of(&source)?, file);
        }
        Ok(())
    }

    fn add_step(
        &mut self,
        study: &Study,
        at: usize,
        traced: Option<&BTreeSet<usize>>,
    ) -> Result<(), Failure> {
        let step = &study.steps[at];
        let dir = &step.dir;
        let mut records =
            vec![dir.join(Witnesses::FILE_NAME), manifest::path(dir), CollectRecord::path_in(dir)];
        records.extend(step.labs_network().map(|_| layout::labs_file(dir)));
        let known = Manifest::read(dir)?.map(|manifest| manifest.known).unwrap_or_default();
        records.extend(known.iter().map(|known| layout::known_receipt(dir, &known.job)));
        // In a cloned project, a record that the verifier has not read could be a link to a secret.
        if step.recording().is_some() || !matches!(step.kind, StepKind::Job | StepKind::Model) {
            records.retain(|record| {
                !record.ancestors().take_while(|above| above != dir).any(Path::is_symlink)
            });
        }
        records.push(dir.join(RECEIPT));
        if layout::job_in(dir).is_some() {
            records.push(dir.join(OWN_DIR).join("job"));
        }
        for record in records.iter().filter(|record| record.is_file()) {
            self.add_in_place(record, FileRole::Receipt, None)?;
        }
        for file in step.checked().iter().flat_map(|checked| checked.segment_files(true)) {
            let source = dir.join(&file.path);
            if source.is_file() {
                self.add_in_place(&source, FileRole::Checkpoint, Some(file.cid))?;
            }
        }
        self.add_lock(step)?;
        self.note_native(step);
        self.add_dirs(step)?;
        // The traced tasks that lack the verdict. If there are any, also the step's tasks that have
        // it: see `PlannedStep::unwitnessed`.
        let tasks_to_repeat = |verdict| {
            let mut tasks = Vec::from_iter(traced.into_iter().flatten().map(|at| &step.tasks[*at]));
            tasks.retain(|task| task.verdict < verdict);
            if !tasks.is_empty() {
                tasks.extend(step.tasks.iter().filter(|task| task.verdict >= verdict));
            }
            tasks.iter().filter_map(|task| Some((task.job?, task.index))).collect()
        };
        let path = self.path_of(dir)?;
        let name = if step.recording().is_some() { &step.title } else { &path };
        for doubt in step.overview(false).doubts {
            self.doubts.entry(doubt).or_default().push(name.clone());
        }
        if !known.is_empty() && shows_other_runs(step) {
            self.notes.push(format!(
                "The step {} reused results of another run, so its receipts show other tasks or \
                 names. For a receipt of its own, repeat its 'polity run' with --fresh.",
                text::escape(&path)
            ));
        }
        let made = study.files.iter().filter(|file| file.step == Some(at));
        let planned = PlannedStep {
            name: name.clone(),
            path,
            commands: commands_of(step),
            dir: dir.clone(),
            unwitnessed: if step.is_native() {
                BTreeSet::new()
            } else {
                tasks_to_repeat(Verdict::Witnessed)
            },
            unconfirmed: if step.environment().is_some() {
                tasks_to_repeat(Verdict::Confirmed)
            } else {
                BTreeSet::new()
            },
            local_inputs: step
                .inputs
                .iter()
                .filter_map(|input| study.local_path(input))
                .cloned()
                .collect(),
            lock: step.environment().and_then(|environment| environment.lock().cloned()),
            inputs: self.add_inputs(study, step)?,
            results: made.map(|file| file.cid).collect(),
            network: step.genesis().map(Genesis::network),
            labs_network: step.labs_network(),
            jobs: step.tasks.iter().filter_map(|task| task.job).collect(),
        };
        self.steps.push(planned);
        Ok(())
    }

    fn add_lock(&mut self, step: &Step) -> Result<(), Failure> {
        let Some(environment) = step.environment() else { return Ok(()) };
        let source = layout::environment_lock(&step.dir);
        let lock = environment.lock().ok_or_else(|| {
            let message = format!(
                "nothing was sent or published, because {} is missing",
                text::path(&source)
            );
            Failure::new(Exit::Unverified, message).next(
                "copy the polity.lock that the step ran with to that path, or repeat the step",
            )
        })?;
        self.locks.insert(environment.cid, lock.clone());
        self.add_in_place(&source, FileRole::Receipt, None)
    }

    /// Returns their paths and contents.
    fn add_inputs(&mut self, study: &Study, step: &Step) -> Result<BTreeMap<String, Cid>, Failure> {
        let mut added = BTreeMap::new();
        for input in &step.inputs {
            let file = &study.files[input.file];
            let cid = input.cid;
            let source = study.local_path(input).map(PathBuf::as_path);
            let kind = if input.kind == FileKind::Script { input.kind } else { file.kind };
            if let Some(source) = source.filter(|source| self.path_of(source).is_ok()) {
                self.add_in_place(source, kind.into(), Some(cid))?;
                added.insert(self.path_of(source)?, cid);
                continue;
            }
            // Steps that share a file share its copy.
            let usual = format!("inputs/{}", input.path);
            let is_taken = self.root.join(&usual).exists()
                || self.files.get(&usual).is_some_and(|other| other.cid != Some(cid));
            let path = match kind {
                FileKind::Program => program_path(cid),
                _ if is_taken => format!("inputs/{cid}/{}", input.path),
                _ => usual,
            };
            let mut planned = PlannedFile::new(kind.into(), Some(cid), source)?;
            planned.size_bytes = planned.size_bytes.or(input.size_bytes);
            added.insert(path.clone(), cid);
            self.files.entry(path).or_insert(planned);
        }
        Ok(added)
    }

    /// A notebook that a step read or wrote as a whole file is signed with its outputs.
    fn strip_notebooks(&mut self, study: &Study, steps: &BTreeSet<usize>) -> Result<(), Failure> {
        for (_, file) in self.files.iter_mut().filter(|(path, _)| path.ends_with(".ipynb")) {
            let (Some(source), Some(signed)) = (&file.source, file.cid) else { continue };
            let found = Content::File(source.clone()).compute_cids();
            let cid = found.map_err(|error| Failure::file(source, &error))?.root.cid;
            let mut inputs = steps.iter().flat_map(|at| &study.steps[*at].inputs);
            if cid != signed
                && inputs.all(|input| input.cid != cid)
                && let Some(bytes) = stored_outputs::strip(source)?
            {
                file.size_bytes = Some(bytes.len() as u64);
                file.stripped = Some(bytes);
            }
        }
        Ok(())
    }

    fn add_interpreters(&mut self, programs: impl Iterator<Item = Cid>) -> Result<(), Failure> {
        for cid in programs.collect::<BTreeSet<_>>() {
            let installed = interpreter::all_installed().into_iter().find(|path| {
                Content::File(path.clone()).compute_cids().is_ok_and(|found| found.root.cid == cid)
            });
            let file = PlannedFile::new(FileRole::Program, Some(cid), installed.as_deref())?;
            self.files.insert(program_path(cid), file);
        }
        Ok(())
    }

    fn add_in_place(
        &mut self,
        source: &Path,
        role: FileRole,
        cid: Option<Cid>,
    ) -> Result<(), Failure> {
        let file = PlannedFile::new(role, cid, Some(source))?;
        self.files.entry(self.path_of(source)?).or_insert(file);
        Ok(())
    }

    pub(super) fn path_of(&self, source: &Path) -> Result<String, Failure> {
        let below = source.strip_prefix(&self.root).ok().and_then(Path::to_str);
        let below = below.filter(|path| path.split('/').all(|part| part != ".."));
        below.map(String::from).ok_or_else(|| {
            Failure::usage(format!(
                "{} is outside the study, or its name is not UTF-8",
                text::path(source)
            ))
            .next("rename it, or name the directory that has all steps with --from DIR")
        })
    }
}

impl PlannedFile {
    pub(super) fn new(
        role: FileRole,
        cid: Option<Cid>,
        source: Option<&Path>,
    ) -> Result<Self, Failure> {
        let mut size_bytes = None;
        let mut stamp = None;
        if let Some(path) = source {
            let failed = |error| Failure::file(path, &error);
            let file = open_file(path).map_err(failed)?;
            size_bytes = Some(file.metadata().map_err(failed)?.len());
            stamp = FileStamp::of(&file).map_err(failed)?;
        }
        let source = source.map(Path::to_path_buf);
        Ok(Self {
            role,
            cid,
            size_bytes,
            is_private: false,
            withheld: None,
            source,
            stamp,
            stripped: None,
            sha256: None,
        })
    }
}

impl From<FileKind> for FileRole {
    fn from(kind: FileKind) -> Self {
        match kind {
            FileKind::Data => Self::Data,
            FileKind::Model => Self::Model,
            FileKind::Script => Self::Script,
            FileKind::Code => Self::Code,
            FileKind::Program => Self::Program,
            FileKind::Result | FileKind::Table => Self::Result,
            FileKind::Printed => Self::Printed,
            FileKind::State => Self::Checkpoint,
        }
    }
}

impl FileRole {
    pub fn name(self) -> &'static str {
        match self {
            Self::Data => "raw data",
            Self::Model => "model",
            Self::Script => "script",
            Self::Code => "code",
            Self::Program => "program",
            Self::Result => "result",
            Self::Printed => "printed text",
            Self::Checkpoint => "checkpoint",
            Self::Receipt => "receipt",
            Self::Attachment => "attachment",
        }
    }
}

/// Whether the receipts have names of tasks that this step lacks.
fn shows_other_runs(step: &Step) -> bool {
    let own: BTreeSet<_> = step.tasks.iter().map(|task| task.name.as_str()).collect();
    let mut receipts = step.checked().into_iter().flat_map(|checked| checked.valid_receipts());
    receipts.any(|valid| {
        let tables = valid.receipt.body.tables();
        tables.tasks().filter_map(|task| tables.name(task)).any(|name| !own.contains(&*name))
    })
}

pub(super) fn refuse_failures<'a>(
    heading: &str,
    failures: impl Iterator<Item = &'a String>,
) -> Result<(), Failure> {
    let lines: Vec<_> = failures.take(MAX_LISTED_FAILURES).map(String::as_str).collect();
    if lines.is_empty() {
        return Ok(());
    }
    let message =
        format!("nothing was sent or published, because {heading}:\n  {}", lines.join("\n  "));
    Err(Failure::new(Exit::Unverified, message).next("repeat these steps, or restore their files"))
}

/// The absolute path of an existing file. A link keeps its own name, as it does in a study.
pub(super) fn resolve(path: &Path) -> Result<PathBuf, Failure> {
    let resolved = path.metadata().and_then(|_| match path.file_name() {
        Some(name) => Ok(disk::parent_dir(path).canonicalize()?.join(name)),
        None => path.canonicalize(),
    });
    resolved.map_err(|error| Failure::file(path, &error))
}

/// The program that runs a step's script or model.
pub(super) fn interpreter_of(step: &Step) -> Option<Cid> {
    let has_script = step.inputs.iter().any(|input| input.kind == FileKind::Script);
    let program = step.program.filter(|_| !step.is_native());
    program.filter(|_| has_script || step.program_name.is_some())
}

pub(super) fn program_path(cid: Cid) -> String {
    format!("programs/{cid}.wasm")
}

pub(super) fn commands_of(step: &Step) -> BTreeSet<String> {
    if let Some(recorded) = step.recording() {
        let variables = recorded.variables.iter().filter(|(name, _)| !Recording::is_variable(name));
        let mut others: Vec<_> = variables.map(|(name, value)| format!("{name}={value}")).collect();
        let Recording { aliases, links, placeholders, dirs, .. } = &recorded.recording;
        let paths = aliases.keys().chain(links.keys()).chain(placeholders.keys()).chain(dirs);
        others.extend(paths.cloned());
        return BTreeSet::from([match others.is_empty() {
            true => recorded.shell_line(),
            false => {
                format!("{} (its receipt also names: {})", recorded.shell_line(), others.join(", "))
            }
        }]);
    }
    let receipts = step.checked().into_iter().flat_map(|checked| checked.valid_receipts());
    let bodies = receipts.map(|valid| &valid.receipt.body);
    let tables = bodies.flat_map(|body| body.added.iter().chain([&body.table]));
    let commands = tables.map(|table| {
        let variables = table.common().env.iter().map(|(name, value)| format!("{name}={value}"));
        let args = match step.environment().and(ScriptCommand::recognize(&table.args)) {
            // As for other scripts, without the words that Polity puts before them.
            Some(command) => &table.args[table.args.len() - command.args.len() - 1..],
            None => &table.args[..],
        };
        let words: Vec<_> = variables.chain(args.iter().cloned()).collect();
        text::shell_args(&words).trim_start().to_string()
    });
    commands.filter(|command| !command.is_empty()).collect()
}
