//! The file that a colleague signs: which tasks repeated on their machine, with which results.

use crate::{
    text,
    verify::{
        Checked, Environment, PackageListing, rerun_report::Comparison, study::Study,
        summary::parts_of,
    },
};
use identity::{Digest, canonical};
use objects::Cid;
use protocol::{
    Body, Kind, Outcome, TaskKey, Time,
    linux::{Recording, is_log},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

const FORMAT: &str = "polity confirmation 1";
const MEANING: [&str; 3] = [
    "I reran the tasks named below on a machine that I control.",
    "Each task under 'repeated' gave the same result as its author's receipt.",
    "I do not claim that the data is real, or that the analysis is correct.",
];
/// The results that a step names, for the person who signs.
const MAX_NAMED_FILES: usize = 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Confirmation {
    format: String,
    meaning: Vec<String>,
    pub(super) date: String,
    polity: String,
    pub(super) processor: String,
    /// Whether Polity drew the tasks at random.
    pub(super) sample: bool,
    pub(super) steps: Vec<StepRerun>,
    pub(super) environments: Vec<LookUp>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StepRerun {
    step: String,
    wrote: Vec<String>,
    pub(super) repeated: Vec<RepeatedTask>,
    pub(super) not_repeated: Vec<DifferingTask>,
    not_run: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RepeatedTask {
    task: String,
    pub(super) key: TaskKey,
    pub(super) result: Digest,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct DifferingTask {
    task: String,
    pub(super) key: TaskKey,
}

/// What the signer's own channels said about the packages of a lock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LookUp {
    pub(super) lock: Cid,
    pub(super) looked_up: bool,
    listed: usize,
    /// All other packages, by their file names.
    pub(super) unlisted: BTreeMap<String, PackageListing>,
    pub(super) overwriting: BTreeSet<String>,
}

/// The numbers of tasks in a confirmation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TaskCounts {
    pub repeated: usize,
    pub not_repeated: usize,
    pub not_run: usize,
}

impl Confirmation {
    /// The namespace of its SSH signature.
    pub const NAMESPACE: &str = "polity";

    pub fn new(now: Time, processor: String, is_sample: bool) -> Self {
        Self {
            format: FORMAT.into(),
            meaning: MEANING.map(String::from).into(),
            date: text::format_time(now),
            polity: env!("CARGO_PKG_VERSION").into(),
            processor,
            sample: is_sample,
            steps: Vec::new(),
            environments: Vec::new(),
        }
    }

    /// Adds what a rerun found in each step.
    pub fn add_study(&mut self, study: &Study) {
        for step in study.order.iter().map(|at| &study.steps[*at]) {
            let name = match step.recording() {
                Some(_) => step.title.clone(),
                None => {
                    // The signer's own directories stay out.
                    let below = step
                        .dir
                        .strip_prefix(&study.root)
                        .ok()
                        .filter(|below| below.is_relative() && !below.starts_with(".."));
                    let name = below.map(Path::as_os_str).or(step.dir.file_name());
                    name.unwrap_or_default().to_string_lossy().into_owned()
                }
            };
            if let Some(checked) = step.checked() {
                self.add_step(&name, checked);
            }
        }
    }

    /// Adds what a rerun found in one directory of results.
    pub fn add_step(&mut self, name: &str, checked: &Checked) {
        let mut step = StepRerun {
            step: text::escape(name).into(),
            wrote: Vec::new(),
            repeated: Vec::new(),
            not_repeated: Vec::new(),
            not_run: 0,
        };
        let mut wrote = BTreeSet::new();
        for part in parts_of(checked) {
            let body = &part.valid.receipt.body;
            let key_of = body.task_keys();
            let reruns = part.valid.rerun.iter().flat_map(|rerun| &rerun.0);
            let reruns: BTreeMap<_, _> = reruns.map(|rerun| (rerun.task, rerun)).collect();
            for outcome in part.outcomes() {
                let Some((rerun, key)) = reruns.get(&outcome.task).zip(key_of(outcome.task)) else {
                    step.not_run += 1;
                    continue;
                };
                let task = text::escape(&rerun.name).into_owned();
                match rerun.found {
                    Comparison::OtherEngine { .. } => step.not_run += 1,
                    Comparison::Same => {
                        let paths = compared_outputs(body, outcome).map(|output| &output.path);
                        wrote.extend(paths);
                        let result = result_digest(body, outcome);
                        step.repeated.push(RepeatedTask { task, key, result });
                    }
                    _ => step.not_repeated.push(DifferingTask { task, key }),
                }
            }
            if let Some(environment) = part.valid.environment().filter(|_| !reruns.is_empty())
                && self.environments.iter().all(|known| known.lock != environment.cid)
            {
                self.environments.push(LookUp::of(environment));
            }
        }
        let wrote = wrote.into_iter().map(|path| text::escape(path).into_owned());
        step.wrote = text::abridge(wrote.collect(), MAX_NAMED_FILES);
        self.steps.push(step);
    }

    pub fn counts(&self) -> TaskCounts {
        let sum = |count: fn(&StepRerun) -> usize| self.steps.iter().map(count).sum();
        TaskCounts {
            repeated: sum(|step| step.repeated.len()),
            not_repeated: sum(|step| step.not_repeated.len()),
            not_run: sum(|step| step.not_run),
        }
    }

    /// The packages whose channels have other contents. No task that used one is confirmed.
    pub fn altered_packages(&self) -> impl Iterator<Item = &String> {
        self.environments.iter().flat_map(LookUp::altered)
    }

    pub fn encode(&self) -> String {
        serde_json::to_string_pretty(self).expect("all keys are texts") + "\n"
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        serde_json::from_slice::<Self>(bytes).ok().filter(|decoded| decoded.format == FORMAT)
    }
}

impl LookUp {
    fn of(environment: &Environment) -> Self {
        let looked_up = environment.listings.is_some();
        let (listed, others): (Vec<_>, _) = environment
            .packages()
            .filter(|_| looked_up)
            .partition(|(_, listing)| *listing == PackageListing::Listed);
        let unlisted = others.into_iter();
        Self {
            lock: environment.cid,
            looked_up,
            listed: listed.len(),
            unlisted: unlisted.map(|(package, found)| (package.file_name.clone(), found)).collect(),
            overwriting: environment.overwriting.clone(),
        }
    }

    pub(super) fn altered(&self) -> impl Iterator<Item = &String> {
        let unlisted = self.unlisted.iter();
        unlisted.filter(|(_, found)| **found == PackageListing::OtherHash).map(|(name, _)| name)
    }
}

/// What a rerun compares. It names no job, so it holds for the same task in a later one.
pub(super) fn result_digest(body: &Body, outcome: &Outcome) -> Digest {
    let is_linux = body.order.payload.kind == Kind::Linux;
    let outputs = Vec::from_iter(compared_outputs(body, outcome));
    let stdout = (!is_linux || !Recording::is_recorded(&body.table)).then_some(outcome.stdout);
    let stderr = (!is_linux).then_some(outcome.stderr);
    let compared = canonical::encode(&(outcome.end, outputs, stdout, stderr));
    Digest::of("polity confirmed result", &[&compared])
}

fn compared_outputs<'a>(
    body: &'a Body,
    outcome: &'a Outcome,
) -> impl Iterator<Item = &'a protocol::Output> {
    let is_linux = body.order.payload.kind == Kind::Linux;
    outcome.outputs.iter().filter(move |output| !is_linux || !is_log(&body.table, &output.path))
}
