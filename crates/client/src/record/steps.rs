//! The recorded steps of a project: their order, whose results are whose, and which are stale.

use super::{
    Project, ProjectView, StepNotes, StepOptions, StepSpec,
    advice::{MAX_SCRIPT_BYTES, has_extension},
    consents::Consent,
    failed_at,
    hashes::Hashes,
    is_protected, is_within, join, named, names_in,
    notes::{hash, read_direct},
    path_advice::folded,
    spec::may_open_outside,
    split,
};
use crate::{Failure, job::content::Content, text, whole_file};
use objects::Cid;
use offline::{
    layout::ENVIRONMENT_LOCK,
    recorded::{self, KEPT_INPUTS, RecordedStep, STDIN},
};
use protocol::linux::{CPUS_VARIABLE, LOGS_VARIABLE, Lock, Trace};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

pub struct Step {
    pub name: String,
    pub signed: RecordedStep,
    /// What repeats it.
    pub spec: StepSpec,
    /// Whether the user has recorded this command, with these options, in this copy of the project.
    pub has_consent: bool,
    pub(super) notes: StepNotes,
    pub(super) inputs: BTreeMap<String, Cid>,
    pub results: BTreeMap<String, Cid>,
}

pub struct Steps {
    project: Project,
    /// Each step follows those whose results it uses.
    pub all: Vec<Step>,
    pub(super) hashes: Hashes,
}

impl Step {
    fn read(dir: &Path, project: &Project) -> Result<Self, Failure> {
        let signed = RecordedStep::read(dir)?;
        let notes = StepNotes::read(dir, project)?;
        let mut variables = BTreeMap::from_iter(signed.variables.clone());
        let mut options = notes.options.clone();
        options.cpus =
            variables.get(CPUS_VARIABLE).and_then(|cpus| cpus.parse().ok()).or(options.cpus);
        let logs = variables.get(LOGS_VARIABLE).into_iter().flat_map(|logs| logs.split(':'));
        options.logs = logs.map(String::from).collect();
        options.aliases.extend(signed.recording.aliases.clone());
        variables.retain(|name, _| !StepSpec::is_reserved(name));
        let stdin_file = options.stdin_file.as_ref().filter(|file| {
            project.is_direct(file) && !ProjectView::is_credential(file) && !is_protected(file)
        });
        let stdin = stdin_file.map(|file| project.root.join(file)).filter(|file| file.is_file());
        let stdin =
            read_direct(&stdin.unwrap_or(dir.join(STDIN)), StepSpec::MAX_STDIN_BYTES, project)?;
        let mut step = Self {
            has_consent: false,
            name: dir.file_name().unwrap_or_default().to_string_lossy().into(),
            spec: StepSpec {
                working_dir: signed.recording.working_dir.clone(),
                command: signed.command.clone(),
                variables,
                stdout: signed.recording.stdout.clone(),
                stdin: stdin.unwrap_or_default().into(),
                seed: signed.order.seed,
                options,
            },
            notes,
            inputs: signed.inputs.iter().map(|file| (file.name.clone(), file.cid)).collect(),
            results: signed.results.iter().map(|file| (file.path.clone(), file.cid)).collect(),
            signed,
        };
        step.has_consent = Consent::to_step(project, &step.spec)?.is_given();
        if !step.has_consent {
            step.withdraw_consents();
        }
        // The consent for a link ends when that link gets another target, or files take its place.
        let options = &mut step.spec.options;
        options.outside.retain(|place, source| {
            options.aliases.values().any(|mapped| mapped == place)
                || !project.root.join(place).canonicalize().is_ok_and(|target| {
                    target.starts_with(&project.root)
                        || source.as_ref().is_some_and(|source| *source != target)
                })
        });
        Ok(step)
    }

    /// Whoever else wrote the notes cannot consent to reading this user's files, or to fewer checks.
    pub fn withdraw_consents(&mut self) {
        let options = &mut self.spec.options;
        options.outside.values_mut().for_each(|source| *source = None);
        options.keep.retain(|path| !ProjectView::is_credential(path));
        options.spellings.retain(|path, file| folded(path) == folded(file));
        (options.runs_once, options.allows_errors) = (false, false);
        options.machines = None;
    }

    /// Whether these options hide a file that the command used, or open a link that it tried.
    pub fn is_affected_by(&self, options: &StepOptions) -> bool {
        let recording = &self.signed.recording;
        let mut used =
            self.inputs.keys().chain(recording.placeholders.keys()).chain(&recording.dirs);
        let hidden = &options.hide - &self.spec.options.hide;
        used.any(|path| hidden.iter().any(|hidden| is_within(path, hidden)))
            || self.notes.leaving_links.iter().any(|link| options.outside.contains_key(link))
    }

    /// Its results and its logs.
    fn written(&self) -> impl Iterator<Item = &String> {
        self.results.keys().chain(self.signed.logs.iter().map(|log| &log.path))
    }

    pub(super) fn overwrites(&self, path: &str) -> bool {
        self.inputs.contains_key(path) && self.results.contains_key(path)
    }

    pub(super) fn uses(&self, path: &str) -> bool {
        self.inputs.contains_key(path)
            || self.signed.recording.placeholders.contains_key(path)
            || self.spec.options.stdin_file.as_deref() == Some(path)
    }

    fn depends_on(&self, other: &Self) -> bool {
        // Of two steps that change one file in place, the one that read the other's version is later.
        let is_earlier = |path: &String| {
            other.overwrites(path) && other.inputs.get(path) == self.results.get(path)
        };
        self.name != other.name
            && other.results.keys().any(|path| self.uses(path) && !is_earlier(path))
    }
}

impl Steps {
    pub fn read(project: &Project) -> Result<Self, Failure> {
        let mut waiting = Vec::new();
        for dir in recorded::step_dirs(&project.root).map_err(failed_at(&project.root))? {
            waiting.push(Step::read(&dir, project).map_err(|failure| {
                let name =
                    text::shell_quote(&dir.file_name().unwrap_or_default().to_string_lossy());
                failure.next(format!("restore this step, or run: polity record --forget {name}"))
            })?);
        }
        waiting.sort_by_key(|step| step.signed.order.issued);
        let mut all = Vec::new();
        while !waiting.is_empty() {
            let is_ready = |step: &Step| !waiting.iter().any(|other| step.depends_on(other));
            // In a cycle, the oldest step comes first.
            let next = waiting.iter().position(is_ready).unwrap_or(0);
            all.push(waiting.remove(next));
        }
        Ok(Self { project: project.clone(), all, hashes: Hashes::load(project) })
    }

    /// The earlier recording of a step.
    pub fn find(&self, spec: &StepSpec) -> Option<&Step> {
        let name = spec.name();
        self.all.iter().find(|step| step.spec.name() == name)
    }

    /// The last step other than this one that has a path as its result.
    pub fn other_producer(&self, spec: &StepSpec, path: &str) -> Option<&Step> {
        self.all
            .iter()
            .rfind(|step| step.results.contains_key(path) && step.spec.name() != spec.name())
    }

    /// Whether another step has a result at or below a path.
    pub fn is_made_by_another(&self, spec: &StepSpec, path: &str) -> bool {
        self.all.iter().any(|step| {
            step.results.keys().any(|result| is_within(result, path))
                && step.spec.name() != spec.name()
        })
    }

    /// Adds options that were given for all steps. They hide no result of another step.
    pub fn spec_with(&self, step: &Step, given: &StepOptions) -> StepSpec {
        let mut spec = step.spec.clone();
        let StepOptions { inputs, stdin_file, .. } = spec.options;
        spec.options = StepOptions { inputs, stdin_file, ..given.clone() };
        spec.options.hide.retain(|path| !self.is_made_by_another(&step.spec, path));
        spec.options.inherit(step.spec.options.clone());
        spec
    }

    /// The steps that use the results of this one, directly or not.
    pub fn after<'a>(&'a self, first: &'a Step) -> Vec<&'a Step> {
        let mut found = vec![first];
        for step in self.all.iter().skip_while(|step| step.name != first.name).skip(1) {
            if found.iter().any(|earlier| step.depends_on(earlier)) {
                found.push(step);
            }
        }
        found.split_off(1)
    }

    pub fn view(&self, spec: &StepSpec) -> Result<ProjectView, Failure> {
        let options = &spec.options;
        let mut view = ProjectView {
            root: self.project.root.clone(),
            hide: options.hide.clone(),
            keep: options.keep.clone(),
            earlier_results: BTreeSet::from_iter(spec.stdout.clone()),
            created_dirs: BTreeSet::new(),
            emptied_dirs: BTreeSet::new(),
            later_results: BTreeSet::new(),
            substitutes: BTreeMap::new(),
        };
        // The trial asks about a file by its path without links.
        for hidden in &options.hide {
            let real = view.root.join(hidden).canonicalize().unwrap_or_default();
            let real = real.strip_prefix(&view.root).ok().and_then(Path::to_str);
            view.hide.extend(real.filter(|real| !is_within(hidden, real)).map(String::from));
        }
        for (place, source) in &options.outside {
            if let Some(source) = source.as_ref().and_then(|source| source.canonicalize().ok())
                && may_open_outside(&source, &self.project)
            {
                view.substitutes.insert(place.clone(), source);
            }
        }
        let Some(step) = self.find(spec) else { return Ok(view) };
        let logs = step.signed.logs.iter().map(|log| &log.path);
        let logs = logs.filter(|path| !step.inputs.contains_key(*path));
        let former = step.notes.former_results.iter().chain(logs);
        view.earlier_results
            .extend(former.filter(|path| self.other_producer(spec, path).is_none()).cloned());
        view.earlier_results
            .extend(step.results.keys().filter(|path| !step.overwrites(path)).cloned());
        for later in self.after(step) {
            view.later_results.extend(later.written().filter(|path| !step.uses(path)).cloned());
        }

        let mut from_copies = Vec::from_iter(options.outside.keys());
        // No copy may stand in for a file that the user can read in the project.
        from_copies.retain(|place| {
            let real = view.root.join(place).canonicalize().unwrap_or_default();
            !view.substitutes.contains_key(*place) && !real.starts_with(&view.root)
        });
        for path in step.inputs.keys() {
            let is_gone = || !view.source(path).exists();
            let is_unedited =
                step.signed.wrote(path) && (is_gone() || self.has_output(step, path)?);
            // A publication has the copies of outside files, but no notes.
            if is_unedited || is_gone() && step.notes.options.outside.is_empty() {
                from_copies.push(path);
            }
        }
        for path in from_copies {
            let copy = step.signed.dir.join(KEPT_INPUTS).join(path);
            if self.project.is_direct(&copy) && copy.exists() {
                view.substitutes.insert(path.clone(), copy);
            }
        }
        // A directory comes after those inside it.
        for dir in step.notes.created_dirs.iter().rev() {
            let source = view.source(dir);
            if source.is_dir()
                && names_in(&source)?.iter().all(|name| view.is_hidden(&join(dir, name)))
            {
                view.created_dirs.insert(dir.into());
            }
        }
        Ok(view)
    }

    /// Creates the directories that a step wrote into, since Git keeps no empty ones.
    pub fn create_result_dirs(&self, step: &Step) -> Result<(), Failure> {
        for dir in step.signed.recording.dirs.iter().filter(|dir| !is_protected(dir)) {
            let path = self.project.root.join(dir);
            if self.project.is_direct(dir) && step.written().any(|file| is_within(file, dir)) {
                fs::create_dir_all(&path).map_err(failed_at(&path))?;
            }
        }
        Ok(())
    }

    /// Whether the project has a file as the step wrote it, or as other steps changed it in place.
    fn has_output(&self, step: &Step, path: &str) -> Result<bool, Failure> {
        let mut versions = Vec::from_iter(step.results.get(path).copied());
        if versions.is_empty() {
            // Steps may share a log.
            let logs = self.all.iter().flat_map(|any| &any.signed.logs);
            versions.extend(logs.filter(|log| log.path == path).map(|log| log.cid));
        }
        for later in self.all.iter().filter(|later| later.overwrites(path)) {
            if versions.contains(&later.inputs[path]) {
                versions.push(later.results[path]);
            }
        }
        Ok(self
            .hashes
            .of(&self.project.root.join(path))?
            .is_some_and(|cid| versions.contains(&cid)))
    }

    /// Why a step has to run again to fulfil `spec`. It looks only at the paths that the command used.
    pub fn staleness(
        &self,
        step: &Step,
        spec: &StepSpec,
        lock: &Path,
    ) -> Result<Option<String>, Failure> {
        let stdin = Content::Bytes(spec.stdin.clone()).compute_cids().map_err(Failure::internal)?;
        if step.signed.stdin != (!spec.stdin.is_empty()).then_some(stdin.root.cid) {
            return Ok(Some("its stdin changed".into()));
        }
        if *spec != step.spec {
            return Ok(Some("its options changed".into()));
        }
        let view = self.view(spec)?;
        let because = |path: &str, what| Ok(Some(format!("{} {what}", text::escape(path))));
        for (path, signed) in &step.inputs {
            match self.hashes.of(&view.source(path))? {
                Some(cid) if cid == *signed => {}
                Some(_) => return because(path, "changed"),
                None => return because(path, "is missing"),
            }
        }
        for path in step.results.keys() {
            if !self.has_output(step, path)? {
                let exists = self.project.root.join(path).exists();
                return because(path, if exists { "is not as recorded" } else { "is missing" });
            }
        }
        // The copies of outside files include only those that the command read.
        let is_available = |path: &str| !view.source(path).starts_with(&step.signed.dir);
        let recording = &step.signed.recording;
        for (path, size_bytes) in &recording.placeholders {
            match view.source(path).metadata() {
                _ if view.is_hidden(path) || !is_available(path) => {}
                Ok(found) if found.len() == *size_bytes => {}
                Ok(_) if *size_bytes == 0 && !step.notes.empty.contains(path) => {}
                Ok(_) => return because(path, "changed"),
                Err(_) => return because(path, "is missing"),
            }
        }
        for (link, target) in &recording.links {
            let is_spelling =
                spec.options.spellings.contains_key(link) && !view.source(link).exists();
            if is_spelling || !is_available(link) {
                continue;
            }
            // A link to an input that the step overwrote does not lead to the step's copy.
            let target = if step.signed.wrote(target) {
                view.root.join(target)
            } else {
                view.source(target)
            };
            if view.source(link).canonicalize().ok() != target.canonicalize().ok() {
                return because(link, "points to another file");
            }
        }
        for dir in recording.dirs.iter().filter(|dir| step.notes.nonempty_dirs.contains(&hash(dir)))
        {
            if is_available(dir) && !view.has_results_in(dir) && !view.source(dir).is_dir() {
                return because(dir, "is missing");
            }
        }
        for link in &step.notes.leaving_links {
            if view.root.join(link).canonicalize().is_ok_and(|real| real.starts_with(&view.root)) {
                return because(link, "is in the project now");
            }
        }
        if let Some(path) = self.new_files(step, &view)?.first() {
            return because(path, "is new");
        }
        self.changed_package(step, lock)
    }

    /// The lock under which a step was recorded. `None` if a merge has paired the receipt of one
    /// branch with the lock of the other.
    pub fn earlier_lock(&self, spec: &StepSpec) -> Result<Option<Lock>, Failure> {
        let Some(step) = self.find(spec) else { return Ok(None) };
        let path = step.signed.dir.join(ENVIRONMENT_LOCK);
        (self.hashes.of(&path)? == Some(step.signed.lock)).then(|| read_lock(&path)).transpose()
    }

    fn changed_package(&self, step: &Step, lock: &Path) -> Result<Option<String>, Failure> {
        let Some(signed) = self.earlier_lock(&step.spec)? else {
            return Ok(Some("its copy of the lock is not the signed one".into()));
        };
        if !lock.exists() {
            return Ok(None);
        }
        let present = read_lock(lock)?.packages;
        let changed =
            signed.packages.iter().find(|old| present.iter().all(|new| new.sha256 != old.sha256));
        Ok(changed.map(|package| {
            format!("{} changed in {}", package.name_and_version().0, Lock::FILE_NAME)
        }))
    }

    /// # Errors
    /// If two steps create one file, as they can after a merge. Repeating either would replace the other.
    pub fn refuse_rivals(&self) -> Result<(), Failure> {
        let mut makers = BTreeMap::new();
        for step in &self.all {
            for path in step.results.keys().filter(|path| !step.overwrites(path)) {
                let Some(other) = makers.insert(path, step) else { continue };
                let lines = [other, step].map(|step| {
                    format!("\n  polity record --forget {}", text::shell_quote(&step.name))
                });
                let message = format!(
                    "both {} and {} write {}",
                    other.spec.title(),
                    step.spec.title(),
                    text::escape(path)
                );
                return Err(Failure::usage(message).next(format!(
                    "a result belongs to one step. Remove one of them:{}",
                    lines.concat()
                )));
            }
        }
        Ok(())
    }

    /// Whether a new file is the script of another step, and this one takes no such files by a pattern.
    /// Python lists the directory of its script, and a co-author's script must not repeat each step.
    pub(super) fn is_unrelated_script(&self, step: &Step, path: &str) -> bool {
        let (dir, name) = split(path);
        let stem = |name: &str| name.rsplit_once('.').map_or(name, |(stem, _)| stem).to_owned();
        let names =
            |step: &Step, name: &str| step.spec.command.iter().any(|word| word.contains(name));
        let is_script = |path: &str| has_extension(path, "r rmd qmd py ipynb sh");
        if !is_script(path) || !self.all.iter().any(|it| it.uses(path) && names(it, name)) {
            return false;
        }
        let sources = step.inputs.keys().filter(|input| is_script(input)).map(|input| {
            let bytes = whole_file::read_bounded(&self.project.root.join(input), MAX_SCRIPT_BYTES);
            String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
        });
        let code = sources.chain(step.spec.command.clone()).collect::<Vec<_>>().join("\n");
        let mut neighbours = step.inputs.keys().filter(|it| is_script(it) && split(it).0 == dir);
        let pattern = format!("*{}", &name[stem(name).len()..]);
        !code.contains(&pattern) && neighbours.all(|input| code.contains(&stem(split(input).1)))
    }

    /// The lock of the earlier recording, if its inputs and its packages are as they were.
    pub fn lock_if_unchanged(&self, spec: &StepSpec, lock: &Path) -> Result<Option<Lock>, Failure> {
        let Some(step) = self.find(spec) else { return Ok(None) };
        let view = self.view(spec)?;
        for (path, signed) in &step.inputs {
            if self.hashes.of(&view.source(path))? != Some(*signed) {
                return Ok(None);
            }
        }
        if self.changed_package(step, lock)?.is_some() { Ok(None) } else { self.earlier_lock(spec) }
    }

    /// The steps that a new one replaces, because it writes all of their results.
    ///
    /// # Errors
    /// If it writes only some results of a step.
    pub fn superseded(
        &self,
        spec: &StepSpec,
        results: &BTreeSet<&String>,
        trace: &Trace,
    ) -> Result<Vec<&Step>, Failure> {
        let earlier = self.find(spec);
        let mut superseded = Vec::new();
        for other in self.all.iter().filter(|other| other.spec.name() != spec.name()) {
            let is_changed_in_place = |path: &String| {
                trace.read.contains_key(path)
                    || other.overwrites(path)
                        && earlier.is_some_and(|step| step.results.contains_key(path))
            };
            let shared = other
                .results
                .keys()
                .filter(|path| results.contains(path) && !is_changed_in_place(path));
            let shared: Vec<_> = shared.collect();
            let Some(first) = shared.first() else { continue };
            if shared.len() < other.results.len() {
                return Err(Failure::usage(format!(
                    "the command writes {}, but so does another step: {}",
                    named(&shared),
                    other.spec.title()
                ))
                .next(format!(
                    "a result belongs to one step. Give the file another name, or add --log {} if \
                     it does not matter, or run: polity record --forget {}",
                    self.project.shell_path(first),
                    text::shell_quote(&other.name)
                )));
            }
            superseded.push(other);
        }
        Ok(superseded)
    }

    /// Speeds up the next check. The caller has the project's [`super::Draft`].
    pub fn save_hashes(&self) -> Result<(), Failure> {
        self.hashes.save()
    }
}

/// A package that was added for another step makes no step stale.
fn read_lock(path: &Path) -> Result<Lock, Failure> {
    let bytes = whole_file::read_bounded(path, Lock::MAX_BYTES as u64).map_err(failed_at(path))?;
    let lock = String::from_utf8_lossy(&bytes).parse::<Lock>();
    lock.map_err(|error| {
        let failure = Failure::usage(format!("{}: {error}", text::path(path)));
        match bytes.windows(8).any(|text| text == b"\n<<<<<<<") && path.ends_with(Lock::FILE_NAME) {
            true => failure.next("Git has left two versions in it; join them with: polity record"),
            false => failure,
        }
    })
}
