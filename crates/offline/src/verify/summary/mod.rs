//! What a reviewer needs to know about a run: one verdict, who vouches for it, and what ran.

mod archives;
mod computation;
mod doubts;
mod imports;
mod labs;
mod lending;
mod linux_files;
mod linux_forms;
mod linux_wording;
mod local_inputs;
mod outline;
mod overview;
mod programs;
mod recorded_forms;
mod roles;
mod signers;
mod sources;
mod task_names;
mod wording;

pub(super) use archives::ContentsCache;
pub(super) use doubts::STORED_OUTPUTS;
pub(super) use linux_wording::proven;
pub(super) use local_inputs::PACKAGE_DIRS;
pub use outline::Signer;
pub(super) use outline::{Outline, StepContext};
pub use overview::Overview;
pub(super) use roles::Role;

use super::{
    Checked, JoinedTable, ReceiptCheck, SampleReport, SignerKeys,
    confirmations::{Changes, Confirmation, Confirmations, Coverage, FileDoubts},
    differences::REFUTES_NOBODY,
    linux::Divergence,
    rerun::Comparison,
    run_tasks::{RunPart, parts_of},
    stderr_notes::StderrNotes,
    words::quoted,
};
use crate::{
    exit::Exit,
    failure::Failure,
    layout::{OWN_DIR, PAGE},
    read::read_bounded,
    text,
};
use computation::Computation;
use identity::PublicKey;
use lending::Lending;
use local_inputs::LocalInputs;
use protocol::{Receipt, Witnesses, Witnessing};
use serde::Serialize;
use signers::Signers;
use sources::Sources;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Files that a desktop adds to folders.
pub(super) const DESKTOP_FILES: [&str; 4] = [".DS_Store", "Icon\r", "Thumbs.db", "desktop.ini"];

pub(super) const OTHER_PAGE: &str =
    "verify.html differs from this command's own page, so do not rely on what it shows.";

/// From the weakest to the strongest. A run has the verdict of its weakest task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Failed,
    AuthorOnly,
    Agreed,
    Confirmed,
    Witnessed,
    Repeated,
}

impl Verdict {
    /// The verdict as a report prints it.
    pub fn label(self) -> &'static str {
        match self {
            Self::Failed => "FAILED",
            Self::AuthorOnly => "ONLY ITS AUTHOR",
            Self::Agreed => "AGREED",
            Self::Confirmed => "CONFIRMED",
            Self::Witnessed => "WITNESSED",
            Self::Repeated => "REPEATED on this machine",
        }
    }
}

/// What the reviewer supplies besides the results.
#[derive(Clone, Debug, Default)]
pub struct Review {
    /// More files and directories to compare with the signed inputs.
    pub inputs: Vec<PathBuf>,
    /// Files to compare that the reviewer did not name: their own run has read them.
    pub sources: Vec<PathBuf>,
    /// Keys of owners or nodes that the reviewer trusts.
    pub owners: BTreeSet<PublicKey>,
    /// Whether a genesis file names the network. It may have come from the author.
    pub has_genesis_file: bool,
    /// Validators of earlier epochs do not count as witnesses.
    pub min_epoch: u64,
    /// Makes the reviewer's own `verify.html`.
    pub page: Option<fn() -> String>,
    /// Reports show the paths below this directory without it.
    pub base: PathBuf,
    /// Files with confirmations, each beside its signature.
    pub confirmations: Vec<PathBuf>,
    pub signers: SignerKeys,
    /// Whether labs confirm tasks although there are `signers`.
    pub trusts_labs: bool,
    /// For a study: the reviewer's own copy of the manuscript.
    pub manuscripts: Vec<PathBuf>,
    /// For a study: figures and tables that the author has submitted, each of which must be a result.
    pub submitted: Vec<PathBuf>,
    /// Whether results need no known network if their verdict does not rest on one. That always
    /// holds for Linux and image tasks.
    pub is_network_optional: bool,
}

impl Review {
    /// Whether the page in a directory is the reviewer's own. `None` unless both exist.
    pub(super) fn has_own_page(&self, dir: &Path) -> Option<bool> {
        let path = dir.join(PAGE);
        let own = self.page.filter(|_| path.is_file())?();
        Some(read_bounded(&path, own.len() as u64).is_ok_and(|found| found == own.as_bytes()))
    }

    /// Everything to compare with the signed inputs.
    pub fn paths(&self) -> Vec<PathBuf> {
        [self.inputs.as_slice(), &self.sources].concat()
    }
}

/// The facts about one run. [`Self::overview`] puts them into words.
#[derive(Debug)]
pub struct Summary {
    pub verdict: Verdict,
    /// Unlike [`Checked::exit`], it also covers the witnesses, the inputs and the pinned owners.
    pub exit: Exit,
    pub failures: Vec<String>,
    /// See [`Self::of_sample`].
    pub sample: Option<SampleReport>,
    likely_causes: BTreeSet<&'static str>,
    signers: Signers,
    confirmations: Arc<Confirmations>,
    computation: Computation,
    /// Without the first one of each task.
    later_segments: usize,
    inputs: LocalInputs,
    sources: Sources,
    notes: StderrNotes,
    base: PathBuf,
    has_other_page: bool,
    /// The intact results, by their paths in the directory. `None` if only a receipt was checked.
    results: Option<Vec<String>>,
    /// Other files in that directory, which a reader could take for results.
    unsigned: Vec<String>,
    /// Clauses about failed tasks, recoveries and the like.
    caveats: Vec<String>,
    /// The logs of Linux and image tasks that lie among the results.
    logs: Vec<String>,
    /// The Linux tasks that did not repeat, with their names.
    divergences: Vec<(String, Divergence)>,
    lending: Option<Lending>,
    accepts_labs: bool,
    file_doubts: FileDoubts,
    /// A study has its own.
    changes: Changes,
}

impl Summary {
    /// Also checks the witnesses and the inputs. `None` for evidence and for commands to devices.
    pub fn of(checked: &Checked, review: &Review) -> Option<Self> {
        let confirmations =
            Confirmations::read(&review.signers, &review.confirmations, None).into();
        Self::with_tables(checked, review, confirmations, checked.joined_tables(), None)
    }

    fn with_tables(
        checked: &Checked,
        review: &Review,
        confirmations: Arc<Confirmations>,
        tables: Result<Vec<JoinedTable>, Failure>,
        step: Option<StepContext<'_>>,
    ) -> Option<Self> {
        let (checks, receipts_dir): (Vec<&ReceiptCheck>, &Path) = match checked {
            Checked::Command(_) | Checked::Evidence(_) => return None,
            Checked::Receipt(check) => (vec![&**check], check.path.parent()?),
            Checked::ReceiptSet(set) => {
                (set.parts.iter().map(|part| &part.check).collect(), set.dir.as_path())
            }
        };
        let files = checked.compared_files();
        let dir = files.first().map(|files| files.dir.as_path());
        let name = |path: &PathBuf| name_in(dir.unwrap_or(receipts_dir), path);
        let results: BTreeSet<_> = files.iter().flat_map(|files| files.known_paths()).collect();
        let mut failures: Vec<_> =
            checks.into_iter().flat_map(|check| failures_of(check, &review.base)).collect();
        let mut caveats = Vec::from_iter(checked.unsuccessful_tasks());
        caveats.extend(checked.caveats());
        let mut absent = checked.segment_files(false);
        absent.retain(|file| dir.is_some_and(|dir| !dir.join(&file.path).exists()));
        if !absent.is_empty() {
            let count = text::plural(absent.len(), "file");
            caveats.push(format!("the folder lacks {count} with the output of earlier segments"));
        }
        if let Checked::ReceiptSet(set) = checked {
            failures.extend(set.failures());
            caveats.extend(set.selection());
        }
        let mut joined = BTreeSet::new();
        failures.extend(tables.as_ref().err().map(|failure| failure.message.clone()));
        for table in tables.iter().flatten() {
            let Some(path) = &table.path else { continue };
            let shown = quoted(&name(path));
            match table.fault(&shown) {
                Some(fault) if table.is_among_results => failures.push(fault),
                // A later run may have collected into the same file.
                Some(fault) => caveats.push(fault),
                None if table.difference.is_none() => caveats.extend(table.caveat(path, &shown)),
                None => {}
            }
            joined.insert(path);
        }

        let mut notes = StderrNotes::default();
        for path in files.iter().flat_map(|files| &files.intact) {
            if StderrNotes::is_stderr(Path::new(&name(path)))
                && let Err(error) = notes.read(path)
            {
                failures.push(format!("{} cannot be read: {error}", quoted(&name(path))));
            }
        }

        let mut computation = Computation::of(&checked.description());
        if let Some(environment) = &mut computation.environment {
            confirmations.apply_look_ups(environment);
        }
        let parts = parts_of(checked);
        let later_segments =
            parts.iter().map(|part| part.tasks.len() - part.first_segments().count()).sum();
        // A project may be huge, and its study knows where the inputs of a recorded step lie.
        let own_dir = dir.filter(|_| checked.recording().is_none());
        let mut inputs = LocalInputs::compare(&computation, own_dir, &results, &review.paths());
        let own_contents = ContentsCache::default();
        inputs.is_of_study = step.is_some();
        let StepContext { found, is_computed, is_result, contents, has_untrusted_network } = step
            .unwrap_or_else(|| StepContext {
                found: std::mem::take(&mut inputs.found),
                is_computed: &|_, _| false,
                is_result: &|_| false,
                contents: &own_contents,
                has_untrusted_network: false,
            });
        inputs.found = found;
        computation.inspect_linux_inputs(&inputs.found, contents);
        computation.reassign(Role::Data, |input| {
            matches!(input.role, Role::State | Role::Pickle | Role::Executable)
                && is_computed(&input.name, &input.cid)
        });
        let sources = Sources::read(&mut computation, &inputs.found);
        inputs.has_given_paths = !review.inputs.is_empty();
        for (path, fault) in &inputs.changed {
            failures.push(format!("{} {fault}", quoted(&name(path))));
        }

        let places = [receipts_dir].into_iter().chain(own_dir);
        let witnesses = places
            .map(|dir| dir.join(Witnesses::FILE_NAME))
            .find(|path| path.is_file() && !results.contains(path));
        let signers = Signers::of(
            &parts,
            witnesses.as_deref(),
            review,
            &confirmations,
            has_untrusted_network,
        );
        let signers = signers.unwrap_or_else(|error| {
            failures.push(text::escape(&error.message).into_owned());
            Signers::default()
        });
        let exit = match checked.exit() {
            _ if !failures.is_empty() => Exit::Unverified,
            exit @ (Exit::Success | Exit::Unpinned) => {
                let is_pinned = signers.labs.is_network_pinned(exit == Exit::Success);
                match is_pinned || signers.is_vouched_for() || signers.needs_no_network {
                    true => Exit::Success,
                    false => Exit::Unpinned,
                }
            }
            exit => exit,
        };
        let divergences = divergences_of(&parts);
        if exit == Exit::NotComparable && divergences.is_empty() {
            caveats.push(
                "the rerun proves nothing, because this Polity has a different engine".into(),
            );
        }

        let is_unsigned = |path: &&PathBuf| {
            !inputs.companions.contains(*path)
                && !joined.contains(path)
                && !DESKTOP_FILES.iter().any(|end| path.ends_with(end))
        };
        let unknown = files.iter().flat_map(|files| &files.unknown);
        let unsigned = unknown.filter(is_unsigned).map(name).collect();
        let is_intact = |path: &&PathBuf| files.iter().any(|files| files.intact.contains(*path));
        let results = dir.map(|_| results.iter().filter(is_intact).map(name).collect());
        let verdict = if exit == Exit::Unverified { Verdict::Failed } else { signers.verdict() };
        let causes = files.iter().flat_map(|files| files.likely_causes.iter().copied());
        let logs = files
            .iter()
            .flat_map(|files| files.logs.keys())
            .filter(|path| path.exists() && !is_result(path));
        let logs = logs.map(name).filter(|log| !Path::new(log).starts_with(OWN_DIR)).collect();
        let changes = match inputs.is_of_study {
            true => Changes::default(),
            false => confirmations.changes_in_run(&signers.coverage),
        };
        let mut summary = Self {
            verdict,
            exit,
            failures,
            sample: None,
            likely_causes: causes.chain(inputs.likely_cause).collect(),
            signers,
            confirmations,
            computation,
            later_segments,
            inputs,
            sources,
            notes,
            base: review.base.clone(),
            has_other_page: dir.and_then(|dir| review.has_own_page(dir)) == Some(false),
            results,
            unsigned,
            caveats,
            logs,
            divergences,
            lending: Lending::of(&parts),
            accepts_labs: review.accepts_labs(),
            file_doubts: FileDoubts::default(),
            changes,
        };
        let doubts = summary.doubts_about_linux_files(&parts, is_computed);
        summary.file_doubts = summary.confirmations.split_by_acceptance(summary.coverage(), doubts);
        Some(summary)
    }

    /// Lists the doubts that the signer may accept.
    pub fn add_doubts_to(&self, confirmation: &mut Confirmation) {
        confirmation.add_doubts([&self.file_doubts], &[]);
    }

    /// Adds the chance of a miss, after a rerun with a [`super::Sample`].
    #[must_use]
    pub fn of_sample(self) -> Self {
        let tasks = &self.signers.tasks;
        let repeated = tasks.get(&Verdict::Repeated).copied().unwrap_or(0);
        Self { sample: Some(SampleReport::new(repeated, tasks.values().sum())), ..self }
    }

    /// Whether a Linux task ran again, and did not repeat.
    pub fn has_diverged(&self) -> bool {
        !self.divergences.is_empty()
    }

    /// One entry for each confirmation that was read.
    pub fn confirmations_json(&self) -> serde_json::Value {
        self.confirmations.json(self.coverage())
    }

    pub(super) fn coverage(&self) -> &Coverage {
        &self.signers.coverage
    }

    /// The local files that are signed inputs.
    pub fn matching_inputs(&self) -> &BTreeSet<PathBuf> {
        &self.inputs.matching
    }

    /// The short report, without colours.
    pub fn text(&self) -> String {
        self.overview(false).text()
    }
}

impl Checked {
    /// The witnesses or labs of another run that also computed tasks of this one, if any are valid
    /// for it.
    pub fn relevant_witnesses(&self, mut witnesses: Witnesses) -> Option<Witnesses> {
        let parts = parts_of(self);
        let first = parts.first()?.valid;
        let verified = match first.environment() {
            Some(_) => witnesses.verify_labs(witnesses.members.genesis.network()),
            None => witnesses.verify(first.report.network),
        };
        let verified = verified.ok()?;
        let mut keys = BTreeSet::new();
        for RunPart { valid, tasks } in &parts {
            Witnessing::of(&valid.receipt, &valid.report, &verified, |_| false).ok()?;
            keys.extend(tasks.iter().copied().filter_map(valid.receipt.body.task_keys()));
        }
        witnesses.receipts.retain(|Receipt { body, .. }| {
            let tasks = body.outcomes.iter().map(|outcome| outcome.task);
            // A receipt shows all its tasks, so a private one must not join public results.
            (body.table.private().is_none() || first.receipt.body.table.private().is_some())
                && tasks.filter_map(body.task_keys()).any(|key| keys.contains(&key))
        });
        (!witnesses.receipts.is_empty()).then_some(witnesses)
    }
}

fn divergences_of(parts: &[RunPart<'_>]) -> Vec<(String, Divergence)> {
    let mut divergences = Vec::new();
    for task in parts.iter().flat_map(|part| &part.valid.rerun).flat_map(|rerun| &rerun.0) {
        if let Comparison::NotRepeated(divergence) = &task.found {
            divergences.push((task.name.clone(), Divergence::clone(divergence)));
        }
    }
    divergences
}

fn failures_of(check: &ReceiptCheck, base: &Path) -> Vec<String> {
    let valid = match &check.result {
        Ok(valid) => valid,
        Err(error) => {
            let path = text::path(Path::new(&name_in(base, &check.path)));
            return vec![format!("{path}: {}", text::escape(&error.to_string()))];
        }
    };
    let mut failures = Vec::from_iter(valid.missing_result());
    if valid.report.settled.is_empty() {
        let differences = valid.differences();
        failures.extend(differences.iter().map(|task| task.text(false) + " " + REFUTES_NOBODY));
    }
    failures.extend(valid.environment().and_then(|environment| environment.fault.clone()));
    if let Some(files) = &valid.files {
        for (path, difference) in &files.wrong {
            let name = quoted(&name_in(&files.dir, path));
            failures.push(format!("{difference}: the result {name}"));
        }
    }
    for task in valid.rerun.iter().flat_map(|rerun| &rerun.0) {
        if matches!(task.found, Comparison::Other { .. } | Comparison::Claimed(_)) {
            failures
                .push(format!("{} gave a different result on this machine", quoted(&task.name)));
        }
    }
    failures
}

fn name_in(dir: &Path, path: &Path) -> String {
    path.strip_prefix(dir).unwrap_or(path).to_string_lossy().into_owned()
}
