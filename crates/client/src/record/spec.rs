//! What the user asks of a step: its command and its options.

use super::{
    Project, ProjectView, downloads::URL_SCHEMES, failed_at, is_protected, is_within, join,
    project, resolve,
};
use crate::{Failure, text};
use bytes::Bytes;
use identity::Digest;
use offline::recorded;
use protocol::{
    Limits,
    linux::{CPUS_VARIABLE, LOGS_VARIABLE, Recording},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// The directory in which a step sees the files that it names by a path outside the project.
const OUTSIDE_DIR: &str = "outside";

/// The first four fields identify a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepSpec {
    pub working_dir: String,
    pub command: Vec<String>,
    pub variables: BTreeMap<String, String>,
    pub stdout: Option<String>,
    pub stdin: Bytes,
    pub seed: Digest,
    pub options: StepOptions,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StepOptions {
    /// With any of these, the step has no trial.
    pub inputs: BTreeSet<String>,
    /// The file of the project that stdin came from.
    pub stdin_file: Option<String>,
    pub hide: BTreeSet<String>,
    pub keep: BTreeSet<String>,
    pub logs: BTreeSet<String>,
    pub aliases: BTreeMap<String, String>,
    /// Where the step sees outside files, and where they are. `None` if only its copies may serve.
    pub outside: BTreeMap<String, Option<PathBuf>>,
    pub cpus: Option<u16>,
    pub memory_bytes: Option<u64>,
    /// Paths that the command spells with other letter case, and the files that they mean.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub spellings: BTreeMap<String, String>,
    /// Whether the author wants the step although its run shows an error.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allows_errors: bool,
    /// Whether the trial is the signed run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub runs_once: bool,
    /// Whether the inputs of the last recording take the place of a trial.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reuses_inputs: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<u64>,
    /// `None` keeps the choice of the last recording. An empty value is `--here`, which drops that
    /// choice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machines: Option<Machines>,
}

/// Where the signed run takes place, in the user's words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machines {
    pub nodes: Vec<String>,
    pub labels: Vec<(String, String)>,
    pub owners: Vec<String>,
}

impl Machines {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl StepSpec {
    pub const MAX_STDIN_BYTES: u64 = 64 << 20;

    /// The name of the step's directory.
    pub fn name(&self) -> String {
        let given = self.variables.iter().map(|(name, value)| format!("\n{name}={value}"));
        let given: String =
            given.chain(self.stdout.iter().map(|file| format!("\n>{file}"))).collect();
        recorded::step_name(&format!("{}{given}", self.working_dir), &self.command)
    }

    /// The step as a line for a shell in the project's root.
    pub fn title(&self) -> String {
        let quoted = |word: &str| text::shell_quote(&text::escape(word));
        let mut words = Vec::new();
        if !self.working_dir.is_empty() {
            words.push(format!("cd {} &&", quoted(&self.working_dir)));
        }
        words
            .extend(self.variables.iter().map(|(name, value)| format!("{name}={}", quoted(value))));
        words.push(recorded::command_line(&self.command));
        words.join(" ")
    }

    pub fn limits(&self) -> Limits {
        let none = Limits::UNLIMITED;
        Limits {
            memory_bytes: self.options.memory_bytes.unwrap_or(none.memory_bytes),
            wall_ms: self.options.time_ms.unwrap_or(none.wall_ms),
            ..none
        }
    }

    pub fn is_log(&self, path: &str) -> bool {
        self.options.logs.iter().any(|log| is_within(path, log))
    }

    /// The signed variables, without those of the [`Recording`].
    pub(super) fn task_variables(&self) -> Vec<(String, String)> {
        let mut variables = self.variables.clone();
        if let Some(cpus @ 2..) = self.options.cpus {
            variables.insert(CPUS_VARIABLE.into(), cpus.to_string());
        }
        if !self.options.logs.is_empty() {
            let logs = Vec::from_iter(self.options.logs.iter().map(String::as_str));
            variables.insert(LOGS_VARIABLE.into(), logs.join(":"));
        }
        variables.into_iter().collect()
    }

    /// Whether Polity sets a variable, so that the user cannot.
    pub fn is_reserved(variable: &str) -> bool {
        Recording::is_variable(variable) || [CPUS_VARIABLE, LOGS_VARIABLE].contains(&variable)
    }

    /// What the box has before the command touches anything.
    pub(super) fn recording(&self) -> Recording {
        Recording {
            working_dir: self.working_dir.clone(),
            aliases: self.options.aliases.clone(),
            stdout: self.stdout.clone(),
            ..Recording::default()
        }
    }
}

impl StepOptions {
    /// Takes over what an earlier recording was told about the project and the machine.
    pub fn inherit(&mut self, mut earlier: Self) {
        earlier.hide.retain(|path| !self.keep.contains(path));
        earlier.keep.retain(|path| !self.hide.contains(path));
        self.hide.extend(earlier.hide);
        self.keep.extend(earlier.keep);
        self.logs.extend(earlier.logs);
        for (alias, path) in earlier.aliases {
            offer_alias(&mut self.aliases, alias, path);
        }
        for (place, source) in earlier.outside {
            self.outside.entry(place).or_insert(source);
        }
        self.spellings.extend(earlier.spellings);
        self.allows_errors |= earlier.allows_errors;
        self.runs_once |= earlier.runs_once;
        self.reuses_inputs |= earlier.reuses_inputs;
        self.time_ms = self.time_ms.or(earlier.time_ms);
        self.machines =
            self.machines.take().or(earlier.machines).filter(|machines| !machines.is_empty());
        self.cpus = self.cpus.or(earlier.cpus);
        self.memory_bytes = self.memory_bytes.or(earlier.memory_bytes);
    }

    /// Whether a second run confirms the first.
    pub fn is_checked(&self) -> bool {
        self.has_trial() && !self.runs_once
    }

    /// Declared inputs, or those of the last recording, take the place of a trial.
    pub fn has_trial(&self) -> bool {
        self.inputs.is_empty() && !self.reuses_inputs
    }

    /// The machines that the user has named for the signed run.
    pub fn elsewhere(&self) -> Option<&Machines> {
        self.machines.as_ref().filter(|machines| !machines.is_empty())
    }

    /// Whether this machine runs the command, or installs its packages.
    pub fn needs_local_box(&self) -> bool {
        self.has_trial() || self.elsewhere().is_none()
    }

    /// Reads `OLD` or `OLD=DIR`.
    pub fn map(&mut self, typed: &str, project: &Project) -> Result<(), Failure> {
        let is_address = URL_SCHEMES.iter().any(|scheme| typed.starts_with(scheme));
        let typed =
            &if is_address { format!("/{}", typed.replacen("//", "/", 1)) } else { typed.into() };
        match typed.rsplit_once('=') {
            Some((old, dir)) => self.add_alias(old, project.path_of(dir)?),
            None => self.add_alias(typed, String::new()),
        }
    }

    /// Lets the step read through a link that leaves the project, or at a path outside it.
    pub fn allow_outside(&mut self, typed: &str, project: &Project) -> Result<(), Failure> {
        let path = on_this_machine(typed);
        let source = path.canonicalize().map_err(failed_at(&path))?;
        if !may_open_outside(&source, project) {
            return Err(Failure::usage(format!("--outside cannot take {}", text::path(&source)))
                .next("name just the data that the command reads outside the project"));
        }
        // The project is `/out` in the box, so `../data` leads to `/data` there.
        let beside = resolve(&join("out", &project.working_dir), typed)
            .filter(|path| !is_within(path, "out"));
        let is_absolute = path.is_absolute() && !path.starts_with(&project.root);
        let alias = beside.map(|path| format!("/{path}")).or(is_absolute.then(|| typed.into()));
        let place = if let Some(alias) = alias {
            let name =
                path.file_name().or(source.file_name()).unwrap_or_default().to_string_lossy();
            let id = text::short_id(Digest::of("polity outside path", &[typed.as_bytes()]));
            let place = format!("{OUTSIDE_DIR}/{id}/{name}");
            self.add_alias(&alias, place.clone())?;
            place
        } else {
            project.path_of(typed)?
        };
        // A link such as `/data/latest` may get another target later.
        self.outside.insert(place, Some(if is_absolute { path } else { source }));
        Ok(())
    }

    fn add_alias(&mut self, alias: &str, path: String) -> Result<(), Failure> {
        let alias = alias.trim_end_matches(['/', '\\']);
        self.aliases.insert(alias.into(), path.clone());
        let recording = Recording { aliases: self.aliases.clone(), ..Recording::default() };
        recording.check().map_err(|error| Failure::usage(error.to_string()))?;
        // The shell may have expanded the `~` that the script has.
        if let Some(short) = with_tilde(alias.as_ref()) {
            offer_alias(&mut self.aliases, short, path);
        }
        Ok(())
    }
}

/// `source` has no links. The step sees its files under another name, which would not hide them.
pub(super) fn may_open_outside(source: &Path, project: &Project) -> bool {
    let text = source.to_string_lossy();
    let is_private = ProjectView::is_credential(&text) || is_protected(&text);
    let overlaps = source.starts_with(&project.root) || project.root.starts_with(source);
    !(project::is_too_wide(source) || is_private || overlaps)
}

/// Adds an alias, unless the box cannot have it beside the others.
pub(super) fn offer_alias(aliases: &mut BTreeMap<String, String>, alias: String, path: String) {
    let mut extended = Recording { aliases: aliases.clone(), ..Recording::default() };
    extended.aliases.entry(alias).or_insert(path);
    if extended.check().is_ok() {
        *aliases = extended.aliases;
    }
}

pub(super) fn with_tilde(path: &Path) -> Option<String> {
    Some(format!("~/{}", path.strip_prefix(project::home()?).ok()?.to_str()?))
}

pub(super) fn on_this_machine(path: &str) -> PathBuf {
    match path.strip_prefix("~/").zip(project::home()) {
        Some((below, home)) => home.join(below),
        None => path.into(),
    }
}
