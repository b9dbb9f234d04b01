//! Records one step: its environment, its trial, its signed task, and its results.

mod first_run;
mod host;
mod signing;
#[cfg(test)]
mod tests;
mod write_back;

pub use host::{EarlierTrial, Notice, Question, RecorderHost};
pub use write_back::Recorded;

use super::{
    Draft, Project, ProjectView, StepSpec, Steps,
    advice::{Advice, Advisor, CODE_EXTENSIONS, has_extension},
    faults,
    figure_advice::is_default_plot,
    presumed_inputs::NAME_INPUTS,
    saved_trial::SavedTrial,
    task::FinishedRun,
};
use crate::{
    Exit, Failure,
    job::{layout, order::Plan},
    text,
};
use protocol::{
    End,
    linux::{Lock, Trace},
};
use std::{collections::BTreeSet, time::Duration};

/// What the caller knows of the user and their node.
#[derive(Clone, Copy, Default)]
pub struct Circumstances {
    /// Reuse neither a saved trial nor a receipt.
    pub is_forced: bool,
    /// The user has typed the command just now.
    pub is_typed: bool,
    /// Other machines can fetch what the node gets.
    pub has_other_machines: bool,
    /// The user has signed the step's earlier recording on this network, and has agreed to its inputs
    /// in this copy of the project.
    pub has_sent_earlier: bool,
}

/// Why nothing was recorded, and what to do.
#[derive(Debug)]
pub struct NotRecorded {
    pub failure: Failure,
    pub advice: Vec<Advice>,
}

impl From<Failure> for NotRecorded {
    fn from(failure: Failure) -> Self {
        Self { failure, advice: Vec::new() }
    }
}

pub struct Recorder<'a> {
    host: &'a dyn RecorderHost,
    project: &'a Project,
    draft: &'a Draft,
    steps: &'a Steps,
    circumstances: Circumstances,
    spec: StepSpec,
    view: ProjectView,
    saved: SavedTrial<'a>,
    /// The packages that the command has turned out to need.
    added: Vec<String>,
    /// Whether a build tool has named its targets.
    knows_targets: bool,
    /// The directories in which make has named its targets.
    known_dirs: BTreeSet<String>,
    /// The targets that are directories. They stay visible, because they may also hold raw data.
    target_dirs: BTreeSet<String>,
    /// The inputs that were edited while the trial ran.
    edited: Vec<String>,
    /// The files that the user has allowed to leave the machine.
    approved: BTreeSet<String>,
    /// The paths whose name and size, but not contents, may leave the machine.
    approved_names: BTreeSet<String>,
}

struct FirstRun {
    trace: Trace,
    run: FinishedRun,
    took: Duration,
    /// With declared inputs, the first run is the signed one.
    plan: Option<Plan>,
}

/// A task that has run with a receipt.
struct SignedRun {
    trace: Trace,
    plan: Plan,
    run: FinishedRun,
}

impl<'a> Recorder<'a> {
    /// The draft must have begun.
    ///
    /// # Errors
    /// If the step's directories cannot be used.
    pub fn new(
        host: &'a dyn RecorderHost,
        project: &'a Project,
        draft: &'a Draft,
        steps: &'a Steps,
        mut spec: StepSpec,
        circumstances: Circumstances,
    ) -> Result<Self, Failure> {
        let is_recorded = steps.find(&spec).is_some();
        let options = &mut spec.options;
        options.machines = options.elsewhere().cloned();
        options.reuses_inputs =
            options.machines.is_some() && options.inputs.is_empty() && is_recorded;
        if options.machines.is_some() && options.runs_once && options.has_trial() {
            return Err(Failure::usage("Polity does not know yet which files this step reads")
                .next(
                    "name them with --input, or leave out --once for a first run on this machine",
                ));
        }
        // Polity would write a lock through the link.
        if !project.is_direct(&spec.working_dir) {
            let dir = text::escape(&spec.working_dir);
            return Err(Failure::usage(format!("the step's directory {dir} is behind a link"))
                .next("put a real directory there, or remove the step with --forget"));
        }
        if let Some(earlier) = steps.find(&spec) {
            steps.create_result_dirs(earlier)?;
        }
        let mut recorder = Self {
            host,
            project,
            draft,
            steps,
            circumstances,
            view: steps.view(&spec)?,
            saved: SavedTrial::of(&spec.name(), project)?,
            spec,
            added: Vec::new(),
            knows_targets: false,
            known_dirs: BTreeSet::new(),
            target_dirs: BTreeSet::new(),
            edited: Vec::new(),
            approved: BTreeSet::new(),
            approved_names: BTreeSet::new(),
        };
        recorder.approve_earlier_inputs();
        Ok(recorder)
    }

    pub fn spec(&self) -> &StepSpec {
        &self.spec
    }

    /// # Errors
    /// Why the project stays as it was. The draft has the files of the runs.
    pub fn record(mut self) -> Result<Recorded, NotRecorded> {
        let (lock, first) = self.first_run()?;
        let logs = self.spec.options.logs.len();
        self.add_logs(&first.run);
        self.check(&first.trace, &first.run, &lock)?;
        let has_printed = first.run.streams[0].metadata().is_ok_and(|file| file.len() > 0);
        let has_printed = has_printed && first.plan.is_none();
        let is_only_run = first.plan.is_none() && self.spec.options.runs_once;
        let trial = is_only_run.then_some(first.took);
        let signed = match first.plan {
            Some(plan) if logs == self.spec.options.logs.len() => {
                SignedRun { trace: first.trace, plan, run: first.run }
            }
            Some(_) => {
                self.announce("Running it again, with the caches that it wrote marked as logs.");
                let signed = self.sign(first.trace.clone(), &first.trace.recording, &lock, None)?;
                self.check(&signed.trace, &signed.run, &lock)?;
                signed
            }
            None => self.repeat(&first, &lock)?,
        };
        Ok(self.write_back(signed, has_printed, trial)?)
    }

    /// Marks the by-products of a run as logs.
    fn add_logs(&mut self, run: &FinishedRun) {
        for path in run.files.keys() {
            let is_shared_plot = is_default_plot(path)
                && self.steps.other_producer(&self.spec, path).is_some_and(|other| {
                    other.results.keys().any(|result| !run.files.contains_key(result))
                        || other.spec.command != self.spec.command
                });
            let log = self.view.scratch_around(path).or(is_shared_plot.then_some(path));
            self.spec.options.logs.extend(log.map(String::from));
        }
    }

    /// Refuses a run that cannot become a step.
    fn check(&self, trace: &Trace, run: &FinishedRun, lock: &Lock) -> Result<(), NotRecorded> {
        let advisor = self.advisor(trace, run);
        let results = run.results(&self.spec);
        if let Some(path) = run.files.keys().find(|path| layout::has_reserved_name(path.as_ref())) {
            let path = text::escape(path);
            let failure =
                Failure::usage(format!("the command wrote {path}, a name that Polity needs"));
            return Err(failure.next("let it write that file elsewhere").into());
        }
        if let Some(advice) = advisor.on_mistaken_dir() {
            return Err(not_recorded(Exit::Usage, "the command left the project", vec![advice]));
        }
        let fault = match run.succeeded() && !self.spec.options.allows_errors {
            true => faults::find(self.project, &self.spec, trace, run)?,
            false => None,
        };
        if run.succeeded() && !results.is_empty() && fault.is_none() {
            return Ok(self.steps.superseded(&self.spec, &results, trace).map(drop)?);
        }
        let printed = run.printed()? + fault.as_ref().map_or("", |fault| &fault.evidence);
        let scripts = trace.read.keys().filter(|path| has_extension(path, CODE_EXTENSIONS));
        let download = advisor.download(&printed, lock);
        let mut advice = download.map_or_else(|| advisor.on_failure(&printed), |it| vec![it]);
        advice.extend(self.host.diagnose(&self.spec, lock, &printed, &Vec::from_iter(scripts)));
        let (exit, reason) = match (run.end, fault) {
            (_, Some(fault)) => {
                let text = "If the results are right all the same:".into();
                advice.push(Advice::with(text, "--allow-errors".into()));
                (Exit::Usage, fault.reason)
            }
            (End::Exit(0), None) => {
                let skipped = advisor.on_skipped_dirs(&self.target_dirs);
                let skipped = skipped.or_else(|| advisor.on_shared_plot());
                advice.push(skipped.unwrap_or_else(|| advisor.on_no_results()));
                (Exit::Usage, "the command wrote no result of its own".into())
            }
            (End::Exit(code), _) => {
                (Exit::Program(code), format!("the command failed with exit code {code}"))
            }
            (end, _) => (Exit::Stopped, format!("the command was stopped: {end}")),
        };
        if self.spec.options.reuses_inputs {
            advice.push(Advice::plain(format!(
                "If it needs a file that its last recording did not use, {NAME_INPUTS}."
            )));
        } else if !self.spec.options.has_trial() {
            advice.push(Advice::plain(
                "If it needs a file that you did not name, record it without --input.",
            ));
        }
        if advice.is_empty() {
            advice.push(Advice::plain(
                "Polity does not know the cause. See what the command printed.",
            ));
        }
        Err(not_recorded(exit, &reason, advice))
    }

    fn advisor<'b>(&'b self, trace: &'b Trace, run: &'b FinishedRun) -> Advisor<'b> {
        Advisor { project: self.project, steps: self.steps, spec: &self.spec, trace, run }
    }

    fn announce(&self, text: &str) {
        self.host.tell(Notice::Progress(text));
    }
}

fn not_recorded(exit: Exit, reason: &str, advice: Vec<Advice>) -> NotRecorded {
    let failure = Failure::new(exit, format!("nothing was recorded, because {reason}"));
    NotRecorded { failure, advice }
}
