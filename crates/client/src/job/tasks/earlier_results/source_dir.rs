//! What the receipts in a directory of results say about its files. Reading a job's directory
//! hashes no result, so a step that takes one file of a large sweep pays for that file alone.

use super::{InputPolicy, MAX_NAMES, collected_tables, real};
use crate::{
    exit::Exit,
    failure::Failure,
    job::{
        known::successful_outcome,
        layout::{self, EVIDENCE, OWN_DIR, PAGE, RECEIPT, SNAKEMAKE_MARKER},
        manifest::{self, KnownTasks, Manifest},
    },
    text,
    verify::{self, Checked, NetworkPins, QuestionCheck},
    whole_file,
};
use objects::Cid;
use protocol::{TaskIndex, Witnesses, limits};
use std::{
    collections::{BTreeMap, HashSet},
    path::{Path, PathBuf},
};

/// What a path in a directory of results is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Result(Cid),
    TaskDirectory,
    /// A result that is already known to differ from its receipt.
    Changed,
    /// A file or directory of a task that failed.
    Failed,
    /// A file of `--collect`.
    Table(Cid),
    /// The receipt, or another file about the results.
    Own,
    Unsigned,
}

impl Role {
    pub(super) fn is_from_task(self) -> bool {
        matches!(self, Self::Result(_) | Self::TaskDirectory | Self::Changed | Self::Failed)
    }
}

/// A directory of results that a job reads from.
#[derive(Debug, Default)]
pub(super) struct SourceDir {
    /// Absolute, and without links.
    pub(super) dir: PathBuf,
    pub(super) shown: String,
    /// Why the files cannot be checked.
    pub(super) defect: Option<Failure>,
    pub(super) warning: Option<String>,
    /// False without a manifest: a copy without hidden files has lost some of its receipts.
    pub(super) lists_all_results: bool,
    /// The names of the tasks that failed or have no result.
    pub(super) failed: Vec<String>,
    tasks: HashSet<String>,
    files: BTreeMap<PathBuf, Role>,
}

impl SourceDir {
    /// `None` for any other directory, also if somebody has merely saved a receipt in it.
    pub(super) fn open(dir: &Path, policy: InputPolicy) -> Option<Self> {
        let has_manifest = manifest::path(dir).is_file();
        if !has_manifest && !dir.join(RECEIPT).is_file() {
            return None;
        }
        let relative = real(Path::new("")).and_then(|here| dir.strip_prefix(here).ok());
        let shown = text::path(relative.filter(|path| *path != Path::new("")).unwrap_or(dir));
        let mut source = Self { dir: dir.into(), shown, ..Self::default() };
        if has_manifest {
            source.defect = source.read_run().err();
            source.lists_all_results = source.defect.is_none();
        } else if let Some(receipt) = QuestionCheck::find(dir) {
            let (tables, check_sum) = policy.statistics?;
            let check = QuestionCheck::new(&receipt, None, &NetworkPins::default(), check_sum);
            if !check.is_ok_and(|check| check.exit() != Exit::Unverified) {
                let present = tables.iter().filter(|table| dir.join(table).exists());
                source.files.extend(present.map(|table| (PathBuf::from(table), Role::Changed)));
            }
        } else if source.read_receipt(None, None).is_ok() {
            source.files.keys().find(|below| dir.join(below).exists())?;
        } else if source.read_command().is_none() {
            let dir = &source.shown;
            source.warning = Some(format!(
                "Warning: the files in {dir} were not checked, because its {RECEIPT} is not a \
                 valid receipt of a job."
            ));
        }
        Some(source)
    }

    fn read_run(&mut self) -> Result<(), Failure> {
        let Some(manifest) = Manifest::read(&self.dir)? else { return Ok(()) };
        let alone = (!manifest.known.is_empty()).then_some(manifest.has_one_task());
        for known in &manifest.known {
            self.read_receipt(Some(known), alone)?;
        }
        let needs_own = self.tasks.len() < manifest.tasks || manifest.known.is_empty();
        if needs_own && self.dir.join(RECEIPT).exists() {
            self.read_receipt(None, alone)?;
        }
        let dir = &self.shown;
        if self.tasks.len() < manifest.tasks {
            let finish = match layout::job_in(&self.dir) {
                Some(job) => format!("wait with 'polity job get {} -o {dir}'", text::short_id(job)),
                None => "run that step again".into(),
            };
            return Err(Failure::usage(format!("{dir} has no receipt for some of its tasks yet"))
                .next(format!("{finish}, or continue with --allow-unverified")));
        }
        let mut newer = self.dir.clone().into_os_string();
        newer.push(".new");
        self.warning = manifest::path(Path::new(&newer)).exists().then(|| {
            format!("Warning: {dir} may be outdated; the run in {dir}.new failed or is unfinished.")
        });
        for (table, cid) in collected_tables::tables_of(&self.dir)? {
            if let Ok(below) = table.strip_prefix(&self.dir) {
                self.files.entry(below.into()).or_insert(Role::Table(cid));
            }
        }
        Ok(())
    }

    /// Adds the tasks of an earlier job, or else those of the directory's own receipt.
    fn read_receipt(
        &mut self,
        known: Option<&KnownTasks>,
        alone: Option<bool>,
    ) -> Result<(), Failure> {
        let path = known.map(|known| layout::known_receipt(&self.dir, &known.job));
        let path = path.filter(|path| path.exists()).unwrap_or_else(|| self.dir.join(RECEIPT));
        let unusable = |reason: String| {
            Failure::usage(format!("the results in {} cannot be checked: {reason}", self.shown))
                .next("run that step again, or continue with --allow-unverified")
        };
        let bytes = whole_file::read_bounded(&path, limits::RECEIPT_BYTES as u64)
            .map_err(|error| unusable(Failure::file(&path, &error).message))?;
        let (receipt, report, _) = verify::verify_abridged(&bytes, &NetworkPins::default())
            .map_err(|error| unusable(error.to_string()))?;
        if known.is_some_and(|known| known.job != report.job) {
            return Err(unusable("one of their receipts is missing".into()));
        }
        let body = &receipt.body;
        let tables = body.tables();
        let named = |task: TaskIndex| match tables.name(task) {
            Some(name) if !body.order.payload.kind.accepts_tasks() => (task, name.into_owned()),
            _ => (task, task.to_string()),
        };
        let tasks: Vec<_> = match known {
            Some(known) => known.tasks.clone(),
            None => (0..report.task_count(body)).map(TaskIndex).map(named).collect(),
        };
        let alone = alone.unwrap_or(tasks.len() == 1);
        for (task, name) in tasks {
            if !self.tasks.insert(name.clone()) {
                continue;
            }
            let has_succeeded = successful_outcome(&receipt, &report, task).is_some();
            let outcome = report.result_of(body, task);
            for file in outcome.iter().flat_map(|outcome| layout::files_of(&name, alone, outcome)) {
                // Whoever asks for error messages expects failed tasks.
                if file.path != layout::printed_path("stderr", &name) {
                    let role = if has_succeeded { Role::Result(file.cid) } else { Role::Failed };
                    self.files.insert(file.former_path.unwrap_or(file.path), role);
                }
            }
            if !has_succeeded {
                self.failed.push(text::escape(&name).into_owned());
            }
        }
        Ok(())
    }

    /// Reads the results of a command to devices, some of which are usually offline.
    fn read_command(&mut self) -> Option<()> {
        let checked = verify::check_abridged(&self.dir, None, &NetworkPins::default()).ok();
        let checked = checked.filter(|checked| matches!(checked, Checked::Command(_)))?;
        for (path, _) in &checked.compared_files().first()?.wrong {
            self.files.insert(path.strip_prefix(&self.dir).ok()?.into(), Role::Changed);
        }
        let incomplete = checked.unsuccessful_tasks();
        self.warning = incomplete.map(|devices| format!("Warning: {}: {devices}", self.shown));
        Some(())
    }

    pub(super) fn role_of(&self, below: &Path) -> Role {
        let own = [RECEIPT, EVIDENCE, Witnesses::FILE_NAME, PAGE, SNAKEMAKE_MARKER];
        if let Some(role) = self.files.get(below) {
            *role
        } else if own.map(Path::new).contains(&below) || below == manifest::path(Path::new("")) {
            Role::Own
        } else if self.files_below(below).any(|(_, role)| matches!(role, Role::Result(_))) {
            Role::TaskDirectory
        } else if self.files_below(below).any(|(_, role)| *role == Role::Failed) {
            Role::Failed
        } else {
            Role::Unsigned
        }
    }

    /// `None` if all tasks succeeded.
    pub(super) fn failed_tasks(&self) -> Option<String> {
        let count = text::format_number(self.failed.len() as u64);
        let all = text::plural(self.tasks.len(), "task");
        (!self.failed.is_empty()).then(|| {
            format!(
                "{count} of {all} in {} failed: {}",
                self.shown,
                text::short_list(&self.failed, MAX_NAMES)
            )
        })
    }

    pub(super) fn missing_below(&self, below: &Path) -> Vec<String> {
        self.missing(self.results_below(below))
    }

    /// The missing results that a pattern probably means if it matches `example`: those of the same
    /// depth and, for a file, with the same extension.
    pub(super) fn missing_like(&self, example: &Path) -> Vec<String> {
        let depth = example.components().count();
        let is_directory = self.dir.join(example).is_dir();
        let top = if example.starts_with(OWN_DIR) { OWN_DIR } else { "" };
        self.missing(self.results_below(Path::new(top)).filter(|path| match is_directory {
            true => path.components().count() > depth,
            false => path.components().count() == depth && path.extension() == example.extension(),
        }))
    }

    fn missing<'a>(&self, results: impl Iterator<Item = &'a Path>) -> Vec<String> {
        results.filter(|path| !self.dir.join(path).is_file()).map(text::path).collect()
    }

    /// What tasks printed counts only if `below` is in the hidden directory too.
    fn results_below<'a>(&'a self, below: &'a Path) -> impl Iterator<Item = &'a Path> {
        self.files_below(below)
            .filter(|(_, role)| matches!(role, Role::Result(_) | Role::Changed))
            .map(|(path, _)| path.as_path())
            .filter(move |path| path.starts_with(OWN_DIR) == below.starts_with(OWN_DIR))
    }

    fn files_below<'a>(&'a self, below: &'a Path) -> impl Iterator<Item = (&'a PathBuf, &'a Role)> {
        self.files.range(below.to_path_buf()..).take_while(move |(path, _)| path.starts_with(below))
    }
}
