//! Checks receipts and evidence without node or network.
//!
//! `study` uses `summary`, and both use `confirmations`. The other modules use none of these three.

mod agreed_steps;
mod breaks;
mod caveats;
mod command;
mod confirmations;
mod description;
mod differences;
mod evidence;
mod files;
mod joined_tables;
mod labs;
mod lenders;
mod linux;
mod owners;
mod path_endings;
mod pins;
mod proof;
pub mod query_text;
mod question;
mod receipt_groups;
mod receipt_report;
mod receipt_set;
mod rerun;
mod run_tasks;
pub mod single_owner;
mod skips;
pub mod statement;
mod stderr_notes;
pub mod study;
mod summary;
mod unsuccessful_tasks;
mod words;

pub use command::{CommandCheck, ValidCommand};
pub use confirmations::{Confirmation, SignedConfirmation, SignerKeys, TaskCounts};
pub use description::Description;
pub use differences::{DifferingOutput, DifferingSide, DifferingTask, NamedOwner, differences};
pub use evidence::{EvidenceCheck, ValidEvidence, verify_evidence};
pub use files::{Difference, Files};
pub use joined_tables::JoinedTable;
pub use linux::{Environment, PackageListing, explain_contents, explain_difference};
pub use pins::NetworkPins;
pub use proof::{Expectation, ProofCheck};
pub use question::{CheckSum, QuestionCheck, RecomputedAnswer};
pub use receipt_set::ReceiptSet;
pub use rerun::{
    OnProgress, Rerun, RerunInputs, RerunOrder, RunTask, Runner, Sample, SampleReport,
};
pub use summary::{Overview, Review, Summary, Verdict};

use crate::{
    exit::Exit,
    failure::Failure,
    layout::{self, RECEIPT, ResultFile},
    lazy_json::LazyJson,
    recorded::{self, RecordedStep},
    segments, text,
    thread_pool::ThreadPool,
};
use identity::NetworkId;
use labs::LabsFile;
use protocol::{
    Certificate, Evidence, Genesis, HandOver, Receipt, ReceiptError, Report, fleet::CommandReceipt,
    limits, proofs::ProofFile,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Columns of the label that begins a line of a report.
const LABEL: usize = 10;

/// The validators that decided, in the words of a report: the last ones, if they changed.
fn deciding_validators(genesis: &Genesis, hand_overs: &[HandOver]) -> String {
    let last = hand_overs.last().map(|hand_over| &hand_over.validators);
    match last.unwrap_or(&genesis.validators).len() {
        1 => "the only validator".into(),
        all => format!("{} or more of {all} validators", Certificate::quorum(all)),
    }
}

/// A line of a report. Text that is longer than the screen continues below, with the same indent.
fn row(label: &str, text: &str) -> String {
    let lines = text::wrap_words(text, text::COLUMNS - LABEL);
    format!("{label:<LABEL$}{}", lines.join(&format!("\n{:LABEL$}", "")))
}

/// The list of what is not proven.
fn items(texts: &[impl AsRef<str>]) -> String {
    let wrapped = texts.iter().map(|item| text::wrap_words(item.as_ref(), text::COLUMNS - 4));
    wrapped.map(|lines| "  - ".to_string() + &lines.join("\n    ") + "\n").collect()
}

/// The network of a receipt or of evidence, and why the reader can trust it.
fn network_lines(label: &str, network: NetworkId, pinned_by: Option<&str>) -> Vec<String> {
    let trust = match pinned_by {
        Some(by) => {
            vec![format!("which {by} names; rely on that only if it did not come with these files")]
        }
        // A browser has neither data directories nor options.
        None if cfg!(target_family = "wasm") => vec!["which anybody may have founded".into()],
        None => vec![
            "which anybody may have founded: no data directory that Polity searched on this \
             machine knows it."
                .into(),
            "To trust it, ask a member whom you know for its hash, and add --genesis HASH.".into(),
        ],
    };
    let trust = trust.iter().map(|line| row("", line));
    std::iter::once(row(label, &format!("network {network}"))).chain(trust).collect()
}

/// A receipt, its report, and the name of what pins its network.
pub type ReceiptResult = Result<(Receipt, Report, Option<String>), ReceiptError>;
type Verify = fn(&[u8], &NetworkPins) -> ReceiptResult;

/// The result of checking a receipt.
#[derive(Debug)]
pub struct ReceiptCheck {
    pub path: PathBuf,
    /// The verified receipt, or why it is invalid.
    pub result: Result<ValidReceipt, ReceiptError>,
}

/// A receipt that was verified.
#[derive(Debug)]
pub struct ValidReceipt {
    pub receipt: Receipt,
    pub report: Report,
    /// The name of what pins its network, if anything does.
    pub pinned_by: Option<String>,
    /// The comparison with the result files, if there are any.
    pub files: Option<Files>,
    /// The result of running tasks again, if the user asked for it.
    pub rerun: Option<Rerun>,
    /// Whether another step of its study goes on from its checkpoints.
    is_resumed: bool,
    environment: Option<Environment>,
    /// If it lies among the recorded steps of a project.
    recording: Option<RecordedStep>,
    labs: Option<Arc<LabsFile>>,
}

/// The result of checking a file or directory.
#[derive(Debug)]
pub enum Checked {
    Command(Box<CommandCheck>),
    Evidence(Box<EvidenceCheck>),
    Receipt(Box<ReceiptCheck>),
    /// A directory whose results have several receipts.
    ReceiptSet(Box<ReceiptSet>),
}

/// Checks what is at `place`: a receipt, an evidence file, or a directory of results with all its
/// receipts.
pub fn check_at(
    place: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
) -> Result<Checked, Failure> {
    check_place(place, outputs, pins, false, verify_receipt)
}

/// As [`check_at`], in much less memory. The receipts in the result have abridged parts.
pub fn check_abridged(
    place: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
) -> Result<Checked, Failure> {
    check_place(place, outputs, pins, false, verify_abridged)
}

fn check_place(
    place: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
    is_in_study: bool,
    verify: Verify,
) -> Result<Checked, Failure> {
    let own_dir = if place.is_dir() { place } else { place.parent().unwrap_or(place) };
    let dir = outputs.unwrap_or(own_dir);
    LabsFile::check_with(dir, pins, is_in_study, |pins| {
        check_receipts(place, outputs, pins, verify)
    })
}

fn check_receipts(
    place: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
    verify: Verify,
) -> Result<Checked, Failure> {
    let dir = place.parent().filter(|_| place.ends_with(RECEIPT)).unwrap_or(place);
    if recorded::root_of(dir).is_some() {
        let path = dir.join(RECEIPT);
        let check = check_results(verify(&read(&path)?, pins), &path, outputs)?;
        return Ok(Checked::Receipt(Box::new(check)));
    }
    if let Some((dir, manifest)) = receipt_set::manifest_of(place, outputs)? {
        return Ok(Checked::ReceiptSet(Box::new(receipt_set::check(
            dir, &manifest, pins, verify,
        )?)));
    }
    let path = if place.is_dir() { place.join(RECEIPT) } else { place.into() };
    match layout::job_in(place).filter(|_| !path.exists()) {
        Some(job) => {
            let (job, dir) = (text::short_id(job), text::path(place));
            Err(Failure::usage(format!("{dir} has no receipt yet"))
                .next(format!("wait for it with: polity job get {job} -o {dir}")))
        }
        None if !path.exists() && place.join(crate::recorded::GIT_FILES[1].0).exists() => {
            Err(Failure::usage("this project has no recorded steps")
                .next("record one with: polity record -- COMMAND"))
        }
        None if place.is_dir() && !path.exists() => check_file(&path, outputs, pins, verify)
            .map_err(|failure| failure.next("name the folder of results, with its hidden .polity")),
        None => check_file(&path, outputs, pins, verify),
    }
}

/// Checks the receipt or evidence file at `path`.
pub fn check_any(
    path: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
) -> Result<Checked, Failure> {
    check_file(path, outputs, pins, verify_receipt)
}

fn check_file(
    path: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
    verify: Verify,
) -> Result<Checked, Failure> {
    let bytes = read(path)?;
    if ProofFile::has_magic(&bytes) {
        return Err(Failure::usage(format!("{} is a proof, not a receipt", text::path(path)))
            .next("save it as a file, and check that with: polity verify FILE"));
    }
    if CommandReceipt::has_magic(&bytes) {
        return Ok(Checked::Command(Box::new(command::check(&bytes, path, outputs, pins)?)));
    }
    if Evidence::has_magic(&bytes) {
        let result = evidence::verify_evidence(&bytes, pins);
        return Ok(Checked::Evidence(Box::new(EvidenceCheck { path: path.into(), result })));
    }
    let verified = verify(&bytes, pins);
    drop(bytes);
    Ok(Checked::Receipt(Box::new(check_results(verified, path, outputs)?)))
}

impl Checked {
    /// Runs the tasks of verified files again on this machine.
    pub fn rerun(
        &mut self,
        inputs: &RerunInputs,
        run_task: RunTask<'_>,
        on_progress: OnProgress<'_>,
    ) -> Result<(), Failure> {
        self.rerun_with(inputs, Runner::Sequential(run_task), on_progress)
    }

    /// As [`Self::rerun`], also on several threads.
    pub fn rerun_with(
        &mut self,
        inputs: &RerunInputs,
        runner: Runner<'_>,
        on_progress: OnProgress<'_>,
    ) -> Result<(), Failure> {
        match self {
            Self::Command(_) => {
                return Err(Failure::usage(
                    "what a command did on a device cannot be repeated here",
                )
                .next("leave out --rerun"));
            }
            Self::Evidence(check) => {
                if let Ok(valid) = &mut check.result {
                    let run_task = runner.run_task();
                    valid.rerun = Some(rerun::evidence(valid, inputs, run_task, on_progress)?);
                }
            }
            Self::Receipt(check) => {
                if let Ok(valid) = &mut check.result {
                    let tasks = rerun::selected(valid, &inputs.tasks)?;
                    rerun::receipts(vec![(valid, tasks)], inputs, runner, on_progress)?;
                }
            }
            Self::ReceiptSet(receipt_set) => receipt_set.rerun(inputs, runner, on_progress)?,
        }
        Ok(())
    }

    /// The exit code of the command.
    pub fn exit(&self) -> Exit {
        match self {
            Self::Command(check) => check.exit(),
            Self::Evidence(check) => check.exit(),
            Self::Receipt(check) => check.exit(),
            Self::ReceiptSet(receipt_set) => receipt_set.exit(),
        }
    }

    /// How many tasks failed or have no result, as text. `None` if all succeeded. This does not
    /// affect the exit code, because the receipt is genuine all the same.
    pub fn unsuccessful_tasks(&self) -> Option<String> {
        match self {
            Self::Command(check) => check.unsuccessful_devices(),
            Self::Evidence(_) => None,
            Self::Receipt(check) => check.result.as_ref().ok()?.unsuccessful_tasks().summary(),
            Self::ReceiptSet(receipt_set) => receipt_set.unsuccessful_tasks().summary(),
        }
    }

    pub fn valid_receipts(&self) -> Vec<&ValidReceipt> {
        match self {
            Self::Command(_) | Self::Evidence(_) => Vec::new(),
            Self::Receipt(check) => check.result.iter().collect(),
            Self::ReceiptSet(receipt_set) => receipt_set.valid_receipts().collect(),
        }
    }

    fn recording(&self) -> Option<&RecordedStep> {
        let Self::Receipt(check) = self else { return None };
        check.result.as_ref().ok()?.recording.as_ref()
    }

    fn valid_receipts_mut(&mut self) -> Vec<&mut ValidReceipt> {
        match self {
            Self::Command(_) | Self::Evidence(_) => Vec::new(),
            Self::Receipt(check) => check.result.iter_mut().collect(),
            Self::ReceiptSet(set) => {
                set.parts.iter_mut().flat_map(|part| &mut part.check.result).collect()
            }
        }
    }

    /// The task tables of the valid receipts, or that of the dispute in valid evidence.
    pub fn tables(&self) -> Vec<&protocol::TaskTable> {
        if let Self::Evidence(check) = self
            && let Ok(valid) = &check.result
            && let protocol::Proof::Verdict(decided) = &valid.evidence.proof
        {
            return vec![&decided.table];
        }
        self.valid_receipts().into_iter().map(|valid| &valid.receipt.body.table).collect()
    }

    /// The comparisons of files with signed ones. There are none if no results were found.
    pub fn compared_files(&self) -> Vec<&Files> {
        let of_receipts = self.valid_receipts().into_iter().map(|valid| valid.files.as_ref());
        let of_command = match self {
            Self::Command(check) => check.result.as_ref().ok().map(|valid| valid.files.as_ref()),
            _ => None,
        };
        of_receipts.chain(of_command).flatten().collect()
    }

    /// The files of earlier segments that belong into the directory of the results.
    pub fn segment_files(&self, all_states: bool) -> Vec<ResultFile> {
        if let Self::ReceiptSet(receipt_set) = self {
            return receipt_set.segment_files(all_states);
        }
        let receipts = self.valid_receipts().into_iter();
        receipts
            .flat_map(|valid| segments::files_in(&valid.receipt.body, &valid.report, all_states))
            .collect()
    }

    /// The result files and logs that have the content which their tasks wrote.
    pub fn intact_files(&self) -> BTreeSet<PathBuf> {
        let files = self.valid_receipts().into_iter().filter_map(|valid| valid.files.as_ref());
        files.flat_map(|files| files.intact.iter().chain(files.unchanged_logs()).cloned()).collect()
    }

    /// Whether the program of any task ended with 0.
    pub fn has_successful_task(&self) -> bool {
        let mut outcomes =
            self.valid_receipts().into_iter().flat_map(|valid| &valid.receipt.body.outcomes);
        outcomes.any(|outcome| outcome.end.is_success())
    }

    /// The result as JSON.
    pub fn json(&self) -> Value {
        self.lazy_json().into_value()
    }

    /// As [`Self::json`], for writing.
    pub fn lazy_json(&self) -> LazyJson<'_> {
        let mut lazy: LazyJson<'_> = match self {
            Self::Command(check) => check.json().into(),
            Self::Evidence(check) => check.json().into(),
            Self::Receipt(check) => check.lazy_json(),
            Self::ReceiptSet(receipt_set) => receipt_set.json(),
        };
        lazy.value["caveats"] = json!(self.caveats());
        lazy
    }

    /// Every check, without colours. [`Summary`] has the short report.
    pub fn text(&self) -> String {
        match self {
            Self::Command(check) => check.text(),
            Self::Evidence(check) => check.text(),
            Self::Receipt(check) => check.text(),
            Self::ReceiptSet(receipt_set) => receipt_set.text(),
        }
    }
}

/// Checks the receipt at `path`, and the files in `outputs` or beside the receipt.
pub fn check(
    path: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
) -> Result<ReceiptCheck, Failure> {
    check_results(verify_receipt(&read(path)?, pins), path, outputs)
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    crate::read::read_bounded(path, limits::RECEIPT_BYTES as u64)
        .map_err(|error| Failure::file(path, &error))
}

fn check_results(
    verified: ReceiptResult,
    path: &Path,
    outputs: Option<&Path>,
) -> Result<ReceiptCheck, Failure> {
    let result = match verified {
        Ok((receipt, report, pinned_by)) => {
            let dir = outputs.or(path.parent()).unwrap_or(Path::new(""));
            let recording = recorded::root_of(dir).map(|_| RecordedStep::of(&receipt.body, dir));
            let recording =
                recording.transpose().map_err(|why| Failure::new(Exit::Unverified, why))?;
            let of_segments = segments::files_in(&receipt.body, &report, true);
            let files = match &recording {
                Some(step) => Some(Files::of_recording(step)),
                None => Files::check_with(&receipt.body, of_segments, path, outputs)?,
            };
            let environment = Environment::of(&receipt.body, dir);
            Ok(ValidReceipt {
                receipt,
                report,
                pinned_by,
                files,
                rerun: None,
                is_resumed: false,
                environment,
                recording,
                labs: None,
            })
        }
        Err(error) => Err(error),
    };
    Ok(ReceiptCheck { path: path.into(), result })
}

/// Verifies a receipt without looking at any files.
pub fn verify_receipt(bytes: &[u8], pins: &NetworkPins) -> ReceiptResult {
    let pool = ThreadPool::of_this_machine();
    let receipt = Receipt::decode_with(bytes, &pool)?;
    let (pin, pinned_by) = pins.choose(receipt.body.genesis.network());
    let report = receipt.verify_with(pin, &pool)?;
    Ok((receipt, report, pinned_by))
}

/// As [`verify_receipt`], in much less memory: see [`Receipt::verify_abridged`].
pub fn verify_abridged(bytes: &[u8], pins: &NetworkPins) -> ReceiptResult {
    let pool = ThreadPool::of_this_machine();
    let (receipt, report) =
        Receipt::verify_abridged(bytes, |network| pins.choose(network).0, &pool)?;
    let (_, pinned_by) = pins.choose(report.network);
    Ok((receipt, report, pinned_by))
}

/// Why a receipt with valid signatures does not verify: the ledger does not stand behind all its
/// results, so its signers alone could have made them.
pub fn missing_finality(report: &Report) -> Option<String> {
    if report.settled.is_empty() {
        return Some("nothing is final: the ledger has accepted no result of this receipt".into());
    }
    let first = report.uncovered().next()?;
    let count = text::plural(report.uncovered().count(), "agreed task");
    Some(format!("nothing on the ledger covers {count}; the first is task {first}"))
}

impl ReceiptCheck {
    /// The exit code of the command.
    pub fn exit(&self) -> Exit {
        match &self.result {
            Err(_) => Exit::Unverified,
            Ok(valid) if valid.missing_result().is_some() => Exit::Unverified,
            Ok(valid) if valid.files.as_ref().is_some_and(Files::is_wrong) => Exit::Unverified,
            Ok(valid) => match valid.rerun.as_ref().map_or(Exit::Success, Rerun::exit) {
                Exit::Success if valid.pinned_by.is_none() => Exit::Unpinned,
                exit => exit,
            },
        }
    }

    /// The result as JSON.
    pub fn json(&self) -> Value {
        self.lazy_json().into_value()
    }

    fn lazy_json(&self) -> LazyJson<'_> {
        let exit = self.exit().code();
        match &self.result {
            Err(error) => json!({
                "receipt": self.path, "holds": false, "reason": error.to_string(), "exit": exit,
            })
            .into(),
            Ok(valid) => {
                let mut value = valid.json();
                if let Some(reason) = valid.missing_result() {
                    value["holds"] = json!(false);
                    value["reason"] = json!(reason);
                }
                value["receipt"] = json!(self.path);
                value["exit"] = json!(exit);
                LazyJson::with_list(value, "tasks", valid.tasks_json().map(LazyJson::from))
            }
        }
    }

    /// The result as text without colours.
    pub fn text(&self) -> String {
        match &self.result {
            Err(error) => failure_text(&self.path, error),
            Ok(valid) => valid.text(),
        }
    }
}

/// The JSON about a file that does not verify.
fn failure_json(error: &impl std::fmt::Display) -> serde_json::Value {
    serde_json::json!({ "holds": false, "reason": error.to_string() })
}

/// The text about a file that does not verify.
fn failure_text(path: &Path, error: &impl std::fmt::Display) -> String {
    text::wrap_sentences(&format!("FAIL: {} ({error})", text::path(path)))
}
