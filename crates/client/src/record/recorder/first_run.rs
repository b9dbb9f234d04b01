//! Runs a command until it has the packages and files that it needs, or resumes an earlier trial.

use super::{FirstRun, Notice, Recorder};
use crate::{
    Exit, Failure,
    record::{
        RemoteJobs,
        build_tools::{self, BuildTool, Targets},
        draft::{FIRST_RUN, copy, remove},
        faults, named,
        saved_trial::Learned,
        split,
        task::{self, FinishedRun},
    },
    text,
};
use protocol::linux::{Lock, Trial, TrialRequest, WORKING_DIR};
use std::time::{Duration, Instant};

/// For the packages that one recording adds, and for the spellings that it corrects.
const MAX_REMEDIES: usize = 30;

impl Recorder<'_> {
    pub(super) fn first_run(&mut self) -> Result<(Lock, FirstRun), Failure> {
        let notes = self.saved.notes(&self.spec)?.filter(|_| !self.circumstances.is_forced);
        self.added = notes.as_ref().map(|notes| notes.learned.added.clone()).unwrap_or_default();
        let lock = self.host.environment(&self.spec, &self.added)?;
        if let Some(notes) = notes {
            let mut view = self.view.clone();
            view.earlier_results.clone_from(&notes.learned.earlier_results);
            view.created_dirs.clone_from(&notes.learned.created_dirs);
            view.emptied_dirs.clone_from(&notes.learned.emptied_dirs);
            if let Some(run) = self.saved.resume(&notes, &lock, &view, self.draft)? {
                self.announce(
                    "Reusing the first run of your last attempt. Use --force to run it again.",
                );
                let Learned { trace, took, spellings, target_dirs, .. } = notes.learned;
                (self.view, self.spec.options.spellings) = (view, spellings);
                self.target_dirs = target_dirs;
                return Ok((lock, FirstRun { trace, run, took, plan: None }));
            }
        }
        let (lock, first) = self.run_with_packages(lock)?;
        if first.run.succeeded() && first.plan.is_none() {
            let learned = Learned {
                trace: first.trace.clone(),
                took: first.took,
                added: self.added.clone(),
                spellings: self.spec.options.spellings.clone(),
                earlier_results: self.view.earlier_results.clone(),
                created_dirs: self.view.created_dirs.clone(),
                emptied_dirs: self.view.emptied_dirs.clone(),
                target_dirs: self.target_dirs.clone(),
            };
            self.saved.save(&self.spec, &lock, &first.run, learned)?;
        }
        Ok((lock, first))
    }

    /// Runs the command, and again after each package that it misses.
    fn run_with_packages(&mut self, mut lock: Lock) -> Result<(Lock, FirstRun), Failure> {
        loop {
            let first = self.run_with_files(&lock)?;
            let (run, mut printed) = (&first.run, first.run.printed()?);
            if run.succeeded() {
                printed.extend(
                    faults::find(self.project, &self.spec, &first.trace, run)?
                        .map(|it| it.evidence),
                );
            }
            let missing =
                self.host.missing_package(&self.spec, &lock, &printed, !run.succeeded())?;
            let can_add =
                |package: &String| self.added.len() < MAX_REMEDIES && !self.added.contains(package);
            let Some(package) = missing.filter(can_add) else { return Ok((lock, first)) };
            self.announce(&format!("The command needs {package}. Adding it, and starting again."));
            self.added.push(package);
            lock = match self.host.environment(&self.spec, &self.added) {
                Err(failure) if run.succeeded() && failure.exit == Exit::Usage => {
                    self.host.tell(Notice::Message(&format!("Continuing without it: {failure}.")));
                    self.added.pop();
                    return Ok((lock, first));
                }
                extended => extended?,
            };
            self.knows_targets = false;
            self.known_dirs.clear();
        }
    }

    /// Runs the command, and again after each change to what it sees of the project.
    fn run_with_files(&mut self, lock: &Lock) -> Result<FirstRun, Failure> {
        if self.spec.options.needs_local_box() {
            self.hide_targets(BuildTool::of_command(&self.spec.command), lock)?;
        }
        if !self.spec.options.has_trial() {
            let (mut trace, inputs) = match self.steps.find(&self.spec) {
                Some(step) if self.spec.options.reuses_inputs => {
                    (self.steps.earlier_trace(step, &self.view)?, "of its last recording")
                }
                _ => (task::declared_trace(&self.spec, &self.view)?, "that you named"),
            };
            if let Some(job) = RemoteJobs(self.project).of(&self.spec)? {
                trace = job.restore_dirs(trace, &self.spec, lock)?;
            }
            self.announce(&format!("Running the command with the inputs {inputs}."));
            let signed = self.sign(trace.clone(), &trace.recording, lock, None)?;
            let plan = Some(signed.plan);
            return Ok(FirstRun { trace, run: signed.run, took: Duration::ZERO, plan });
        }
        self.announce("Running the command, to see which files it uses.");
        let draft = self.draft;
        let mut request = task::trial_request(&self.spec, &self.view, lock, draft)?;
        request.rescue_dir = Some(draft.path(FIRST_RUN));
        let start = Instant::now();
        let mut trial = self.host.trial(request, true)?;
        let took = start.elapsed();
        self.saved.remove()?;
        let run =
            FinishedRun::of_trial(&trial, draft).map_err(|failure| self.rescue(&trial, failure))?;
        self.edited = task::keep_edited_inputs(&mut trial, draft)?;
        let first = FirstRun { run, trace: trial.trace, took, plan: None };
        let mut has_hidden = self.hide_targets(BuildTool::of_trace(&first.trace), lock)?;
        // A dry run does not follow a recipe such as `cd sub && make`.
        for dir in build_tools::makefile_dirs(&first.trace) {
            if self.known_dirs.insert(dir.into()) {
                let mut request = task::trial_request(&self.spec, &self.view, lock, draft)?;
                request.command = ["make", "-C"].map(String::from).into();
                request.command.push(format!("{WORKING_DIR}/{dir}"));
                has_hidden |= self.hide_targets_of(BuildTool::Make, request)?;
            }
        }
        if has_hidden || self.show_missed_dirs(&first)? || self.allow_spelling(&first) {
            return self.run_with_files(lock);
        }
        Ok(first)
    }

    /// Copies the results to the user's own disk, because that of the project does not take them.
    fn rescue(&self, trial: &Trial, mut failure: Failure) -> Failure {
        let Some(state) = &self.project.state_dir else { return failure };
        let dir = state.join("polity/rescued").join(self.spec.name());
        let copy_all = || {
            remove(&dir)?;
            trial.written.iter().try_for_each(|(path, source)| copy(source, &dir.join(path)))
        };
        let note = match copy_all() {
            Ok(()) => format!("The results of this run are in {}.", text::path(&dir)),
            Err(other) => format!("The results of this run are lost: {other}"),
        };
        let next = failure.next.take().map(|next| next + "\n").unwrap_or_default();
        failure.next(next + &note)
    }

    /// Returns whether the command has missed a hidden directory, which it now gets empty.
    fn show_missed_dirs(&mut self, first: &FirstRun) -> Result<bool, Failure> {
        let printed = first.run.printed()?;
        let is_missed = |dir: &String| {
            first.trace.hidden.contains(dir)
                && !first.run.dir.join(dir).exists()
                && printed.contains(split(dir).1)
        };
        if self.view.created_dirs.iter().any(is_missed) {
            self.announce("Starting again, with the directories that the command used to create.");
            self.view.created_dirs.clear();
            return Ok(true);
        }
        let mut hidden = self.spec.options.hide.iter().filter(|_| !first.run.succeeded());
        let Some(dir) = hidden.find(|dir| is_missed(dir) && self.project.root.join(dir).is_dir())
        else {
            return Ok(false);
        };
        let is_new = self.view.emptied_dirs.insert(dir.clone());
        if is_new {
            self.announce(&format!(
                "Starting again, with {} as an empty directory.",
                text::escape(dir)
            ));
        }
        Ok(is_new)
    }

    /// Returns whether the command has missed a file that it would have found on macOS or Windows.
    fn allow_spelling(&mut self, first: &FirstRun) -> bool {
        let found = self.advisor(&first.trace, &first.run).other_spelling();
        let known = &self.spec.options.spellings;
        let is_new = |(path, file): &(String, String)| {
            known.len() < MAX_REMEDIES && !known.contains_key(path) && !self.view.is_hidden(file)
        };
        let Some((path, file)) = found.filter(is_new) else { return false };
        self.announce(&format!(
            "The command asks for {}. Starting again, with that name as a link to {}.",
            text::escape(&path),
            text::escape(&file)
        ));
        self.spec.options.spellings.insert(path, file);
        true
    }

    /// Hides the targets that a run by hand has left. Returns whether there are any.
    fn hide_targets(&mut self, tool: Option<BuildTool>, lock: &Lock) -> Result<bool, Failure> {
        let Some(tool) = tool.filter(|_| !self.knows_targets) else { return Ok(false) };
        self.knows_targets = true;
        let request = task::trial_request(&self.spec, &self.view, lock, self.draft)?;
        self.hide_targets_of(tool, request)
    }

    fn hide_targets_of(&mut self, tool: BuildTool, request: TrialRequest) -> Result<bool, Failure> {
        let project = self.project;
        let answer = self.host.trial(tool.query(request), false)?;
        let Targets { paths: mut targets, dirs } = tool.targets(&answer, &self.spec.working_dir)?;
        self.known_dirs.extend(dirs);
        targets.retain(|path| {
            !self.view.is_hidden(path) && !self.steps.is_made_by_another(&self.spec, path)
        });
        let dirs = targets.iter().filter(|path| project.root.join(path).is_dir());
        self.target_dirs.extend(dirs.cloned());
        targets.retain(|path| project.root.join(path).is_file());
        self.view.earlier_results.extend(targets.clone());
        targets.retain(|path| self.view.is_hidden(path));
        if !targets.is_empty() {
            self.announce(&format!(
                "Hiding earlier results, so that all work is done again: {}.",
                named(&targets)
            ));
        }
        Ok(!targets.is_empty())
    }
}
