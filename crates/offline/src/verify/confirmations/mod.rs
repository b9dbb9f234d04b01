//! Confirmations: colleagues' signed statements that tasks repeated on their machines (decision 112).
//!
//! One counts only under a key that the reader supplies, because an author can invent colleagues.

mod signature;
mod signer_keys;
mod statement;

pub use signature::SignedConfirmation;
pub use signer_keys::SignerKeys;
pub use statement::{Confirmation, TaskCounts};

use super::{
    Checked, Environment, PackageListing, Review,
    summary::{MAX_CHARS, RunPart, listed, parts_of, quoted},
};
use crate::text::{self, plural};
use identity::Digest;
use protocol::{TaskIndex, TaskKey};
use serde_json::{Value, json};
use statement::{LookUp, result_digest};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fs,
    path::{Path, PathBuf},
};

/// The confirmations that are read from a study's own directory.
const MAX_INCLUDED: usize = 100;

/// Those that the reader gave, and those that came with the study.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    trusted: Vec<Trusted>,
    ignored: Vec<Ignored>,
    doubts_about_keys: BTreeSet<String>,
    /// Whether the reader gave keys, and so expects a confirmation.
    has_keys: bool,
}

#[derive(Debug)]
struct Trusted {
    file: String,
    signer: String,
    fingerprint: String,
    /// Without its steps, which are in `results`.
    statement: Confirmation,
    /// `None` for a task that did not repeat.
    results: HashMap<TaskKey, Option<Digest>>,
}

#[derive(Debug)]
struct Ignored {
    file: String,
    reason: String,
    /// Whether its only fault is a key that the reader did not give.
    is_strangers: bool,
    is_included: bool,
}

/// What the trusted confirmations say about some tasks.
#[derive(Clone, Debug, Default)]
pub(super) struct Coverage {
    /// The number of tasks and segments that have a result.
    tasks: usize,
    /// In the order of the trusted confirmations.
    findings: Vec<Findings>,
    /// The number of tasks that each signer has confirmed.
    by_signer: BTreeMap<String, usize>,
}

#[derive(Clone, Debug, Default)]
struct Findings {
    repeated: usize,
    /// The names of the tasks with another result.
    differing: Vec<String>,
    /// The number of tasks that repeated, but with packages that differ from their channel's.
    with_altered_packages: usize,
}

impl Confirmations {
    /// `own_dir` has the confirmations that came with the results.
    pub(super) fn read(review: &Review, own_dir: Option<&Path>) -> Self {
        let mut all = Self { has_keys: !review.signers.is_empty(), ..Self::default() };
        let given = review.confirmations.iter().map(|path| SignedConfirmation::paths(path));
        for path in given.map(|[path, _]| path).collect::<BTreeSet<_>>() {
            all.add(&path, false, &review.signers);
        }
        for path in own_dir.map(included_in).unwrap_or_default() {
            all.add(&path, true, &review.signers);
        }
        all
    }

    fn add(&mut self, path: &Path, is_included: bool, keys: &SignerKeys) {
        let file = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let ignored = |reason, is_strangers| Ignored {
            file: file.clone(),
            reason,
            is_strangers,
            is_included,
        };
        match SignedConfirmation::read(path) {
            Err(reason) => self.ignored.push(ignored(reason, false)),
            Ok(signed) => match keys.name_of(&signed.key) {
                Err(reason) => self.ignored.push(ignored(reason, true)),
                Ok(name) => {
                    self.doubts_about_keys.extend(keys.doubt_about(&signed.key));
                    self.trusted.push(Trusted::new(file, name.clone(), signed));
                }
            },
        }
    }

    pub(super) fn has_trusted(&self) -> bool {
        !self.trusted.is_empty()
    }

    /// Adds the tasks of a receipt to `coverage`, and returns the confirmed ones.
    pub(super) fn check(&self, part: &RunPart<'_>, coverage: &mut Coverage) -> BTreeSet<TaskIndex> {
        let mut confirmed = BTreeSet::new();
        if self.trusted.is_empty() {
            return confirmed;
        }
        let body = &part.valid.receipt.body;
        let (key_of, tables) = (body.task_keys(), body.tables());
        let is_altered = |trusted: &Trusted| {
            let mut look_ups = part.valid.environment().into_iter().flat_map(|env| trusted.on(env));
            look_ups.any(|look_up| look_up.altered().next().is_some())
        };
        let has_altered_packages: Vec<_> = self.trusted.iter().map(is_altered).collect();
        coverage.findings.resize(self.trusted.len(), Findings::default());
        for outcome in part.outcomes() {
            coverage.tasks += 1;
            let Some(key) = key_of(outcome.task) else { continue };
            let signed = result_digest(body, outcome);
            let mut signers = BTreeSet::new();
            for (at, trusted) in self.trusted.iter().enumerate() {
                let findings = &mut coverage.findings[at];
                match trusted.results.get(&key) {
                    None => {}
                    Some(found) if *found != Some(signed) => {
                        findings
                            .differing
                            .push(tables.name(outcome.task).unwrap_or_default().into());
                    }
                    Some(_) if has_altered_packages[at] => findings.with_altered_packages += 1,
                    Some(_) => {
                        findings.repeated += 1;
                        signers.insert(&trusted.signer);
                    }
                }
            }
            for signer in signers {
                confirmed.insert(outcome.task);
                *coverage.by_signer.entry(signer.clone()).or_default() += 1;
            }
        }
        confirmed
    }

    /// Gives an environment what the signers found out, unless the reader has looked it up.
    pub(super) fn lend_look_ups(&self, environment: &mut Environment) {
        let is_looked_up = environment.listings.is_some();
        let packages = environment.lock().map(|lock| lock.packages.clone()).unwrap_or_default();
        for trusted in &self.trusted {
            let Some(look_up) = trusted.on(environment) else { continue };
            environment.overwriting.extend(look_up.overwriting.iter().cloned());
            if is_looked_up || !look_up.looked_up {
                continue;
            }
            environment.looked_up_by.insert(trusted.signer.clone());
            let listings = environment.listings.get_or_insert_default();
            for package in &packages {
                let known = listings.entry(package.clone()).or_insert(PackageListing::Listed);
                let found = look_up.unlisted.get(&package.file_name);
                if let Some(found) = found.filter(|_| *known != PackageListing::OtherHash) {
                    *known = *found;
                }
            }
        }
    }

    /// The doubts that belong to one step.
    pub(super) fn doubts_about_tasks(&self, coverage: &Coverage, is_detailed: bool) -> Vec<String> {
        let mut doubts = Vec::new();
        for (trusted, findings) in self.trusted.iter().zip(&coverage.findings) {
            let signer = quoted(&trusted.signer);
            if !findings.differing.is_empty() {
                let names = listed(findings.differing.iter().map(|name| quoted(name)), is_detailed);
                doubts.push(format!("These tasks did not repeat for {signer}: {names}."));
            }
            if findings.with_altered_packages > 0 {
                doubts.push(format!(
                    "The rerun of {signer} confirms nothing here, because it used packages that \
                     differ from their channel's."
                ));
            }
        }
        doubts.dedup();
        doubts
    }

    /// The doubts about files and keys. `coverage` has all tasks of the report.
    pub(super) fn doubts(&self, coverage: &Coverage) -> Vec<String> {
        let faulty = self.ignored.iter().filter(|ignored| !self.is_only_a_fact(ignored));
        let mut doubts: Vec<_> = faulty.map(Ignored::sentence).collect();
        for (trusted, findings) in self.trusted.iter().zip(&coverage.findings) {
            if findings.is_empty() {
                doubts.push(format!(
                    "{} confirms nothing: it has none of these tasks. It may be for another \
                     paper, or for another version of this one.",
                    quoted(&trusted.file)
                ));
            }
        }
        if self.has_keys && self.trusted.is_empty() && doubts.is_empty() {
            doubts.push("No confirmation here was signed with a key that you gave.".into());
        }
        doubts.extend(self.doubts_about_keys.iter().cloned());
        doubts
    }

    /// A study may come with confirmations of people whom this reader does not know.
    fn is_only_a_fact(&self, ignored: &Ignored) -> bool {
        ignored.is_included && ignored.is_strangers
    }

    /// One line for each confirmation that has no doubt.
    pub(super) fn facts(&self, coverage: &Coverage) -> Vec<(&'static str, String)> {
        let mut facts = Vec::new();
        let found = self.trusted.iter().zip(&coverage.findings);
        for (trusted, findings) in found.filter(|(_, findings)| !findings.is_empty()) {
            let Confirmation { date, processor, sample, .. } = &trusted.statement;
            let day = date.split('T').next().unwrap_or_default();
            let fact = format!(
                "{} repeated {} of {}{} on {}, with the processor {}. Key {}",
                quoted(&trusted.signer),
                text::format_number(findings.repeated as u64),
                plural(coverage.tasks, "task"),
                if *sample { " as a random sample" } else { "" },
                quoted(&text::truncate(day, MAX_CHARS)),
                quoted(&text::truncate(processor, MAX_CHARS)),
                trusted.fingerprint
            );
            if !facts.contains(&fact) {
                facts.push(fact);
            }
        }
        let how =
            if cfg!(target_family = "wasm") { "enter it above" } else { "add --signers FILE" };
        for ignored in self.ignored.iter().filter(|ignored| self.is_only_a_fact(ignored)) {
            let sentence = ignored.sentence();
            facts
                .push(format!("{sentence} Get the key from its owner, not the author, and {how}."));
        }
        facts.into_iter().map(|fact| ("Signer", fact)).collect()
    }

    pub(super) fn json(&self, coverage: &Coverage) -> Value {
        let trusted = self.trusted.iter().zip(&coverage.findings).map(|(trusted, findings)| {
            let Confirmation { date, processor, sample, .. } = &trusted.statement;
            json!({
                "file": trusted.file, "is_trusted": true, "signer": trusted.signer,
                "fingerprint": trusted.fingerprint, "date": date, "processor": processor,
                "sample": sample, "confirmed": findings.repeated, "of": coverage.tasks,
                "not_repeated": findings.differing,
            })
        });
        let ignored = self.ignored.iter().map(|Ignored { file, reason, .. }| {
            json!({ "file": file, "is_trusted": false, "reason": reason })
        });
        trusted.chain(ignored).collect()
    }
}

impl Trusted {
    fn new(file: String, signer: String, signed: SignedConfirmation) -> Self {
        let fingerprint = signed.fingerprint();
        let mut statement = signed.statement;
        let mut results = HashMap::new();
        for step in std::mem::take(&mut statement.steps) {
            let repeated = step.repeated.iter().map(|task| (task.key, Some(task.result)));
            for (key, result) in
                repeated.chain(step.not_repeated.iter().map(|task| (task.key, None)))
            {
                // A task that gave two results has not repeated.
                let known = results.entry(key).or_insert(result);
                *known = result.filter(|_| *known == result);
            }
        }
        Self { file, signer, fingerprint, statement, results }
    }

    fn on(&self, environment: &Environment) -> Option<&LookUp> {
        self.statement.environments.iter().find(|look_up| look_up.lock == environment.cid)
    }
}

impl Ignored {
    fn sentence(&self) -> String {
        format!("{} confirms nothing: {}.", quoted(&self.file), self.reason)
    }
}

impl Findings {
    fn is_empty(&self) -> bool {
        self.repeated + self.differing.len() + self.with_altered_packages == 0
    }
}

impl Coverage {
    pub(super) fn sum<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        for part in parts {
            sum.tasks += part.tasks;
            let files = sum.findings.len().max(part.findings.len());
            sum.findings.resize(files, Findings::default());
            for (all, some) in sum.findings.iter_mut().zip(&part.findings) {
                all.repeated += some.repeated;
                all.differing.extend(some.differing.iter().cloned());
                all.with_altered_packages += some.with_altered_packages;
            }
            for (signer, count) in &part.by_signer {
                *sum.by_signer.entry(signer.clone()).or_default() += count;
            }
        }
        sum
    }

    pub(super) fn has_differences(&self) -> bool {
        self.findings.iter().any(|findings| !findings.differing.is_empty())
    }

    /// The signers who confirmed every task.
    pub(super) fn whole_signers(&self) -> impl Iterator<Item = &String> {
        self.by_signer.iter().filter(|(_, count)| **count == self.tasks).map(|(signer, _)| signer)
    }

    /// The verdict with its signers. It never names one beside tasks that only others confirmed.
    pub(super) fn headline(&self, is_detailed: bool) -> String {
        let names = |signers: Vec<&String>| {
            listed(signers.into_iter().map(|name| quoted(name)), is_detailed)
        };
        match Vec::from_iter(self.whole_signers()) {
            whole if whole.is_empty() => {
                format!("CONFIRMED in parts by {}", names(self.by_signer.keys().collect()))
            }
            whole => format!("CONFIRMED by {}", names(whole)),
        }
    }
}

impl SignedConfirmation {
    /// What it says about the tasks of each run, whoever its signer is.
    pub fn counts_in<'a>(self, runs: impl IntoIterator<Item = &'a Checked>) -> Vec<TaskCounts> {
        let trusted = vec![Trusted::new(String::new(), String::new(), self)];
        let alone = Confirmations { trusted, ..Confirmations::default() };
        let count = |checked| {
            let mut coverage = Coverage::default();
            for part in parts_of(checked) {
                alone.check(&part, &mut coverage);
            }
            let Findings { repeated, differing, .. } = coverage.findings.pop().unwrap_or_default();
            let not_run = coverage.tasks - repeated - differing.len();
            TaskCounts { repeated, not_repeated: differing.len(), not_run }
        };
        runs.into_iter().map(count).collect()
    }
}

/// Without their signatures.
fn included_in(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten().take(2 * MAX_INCLUDED);
    let paths = entries.map(|entry| SignedConfirmation::paths(&entry.path())).map(|[path, _]| path);
    let is_hidden =
        |path: &PathBuf| path.file_name().is_none_or(|name| name.as_encoded_bytes()[0] == b'.');
    paths.filter(|path| !is_hidden(path)).collect::<BTreeSet<_>>().into_iter().collect()
}
