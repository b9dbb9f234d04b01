//! The layout of an output directory. `run` writes files by these rules, and `verify` looks for
//! them by the same rules. They depend only on the task names and one outcome at a time:
//!
//! - A run of one task: `PATH`, for every output.
//! - A task with exactly one output, named as the task: `TASK`.
//! - Every other output: `TASK/PATH`.
//! - A path that would begin with a reserved name goes to `.polity/out/…` instead.
//! - If the program was stopped, its files may be cut off. They go to `.polity/partial/…`, under the
//!   paths that they would have otherwise, so that nobody takes them for results.
//! - Stdout and stderr, unless empty: `.polity/stdout/TASK`, `.polity/stderr/TASK`.
//!
//! The receipt is `receipt.polity`. Receipts of earlier jobs with known results are in
//! `.polity/receipts`, and `.polity/run` lists the tasks that they cover (see [`super::manifest`]).

use objects::{Cid, Codec};
use protocol::{Body, End, JobId, Outcome, TaskTable, Witnesses};
use std::{
    fs,
    io::Read,
    path::{Path, PathBuf},
};

/// The file name of the receipt.
pub const RECEIPT: &str = "receipt.polity";
/// The file name of evidence about the job, if the user saved any.
pub const EVIDENCE: &str = "evidence.polity";
/// The file name of the page that verifies the directory in a browser, if the user asked for it.
pub const PAGE: &str = "verify.html";
/// The beginning of the page in every version.
pub const PAGE_BEGINNING: &[u8] =
    b"<!doctype html>\n<html lang=\"en\" data-page=\"polity-verify\">";
/// The empty file that Snakemake puts into a directory that is the output of a rule.
pub const SNAKEMAKE_MARKER: &str = ".snakemake_timestamp";
/// The directory for everything that is neither a result nor the receipt.
pub const OWN_DIR: &str = ".polity";

/// The file below [`OWN_DIR`] that a command locks while it writes to the directory.
pub const LOCK: &str = "lock";
/// The file below [`OWN_DIR`] with the signed lock of a Linux job. The project's lock may change.
pub const ENVIRONMENT_LOCK: &str = "environment.lock";
/// The directory below [`OWN_DIR`] for receipts of earlier jobs.
pub const RECEIPTS: &str = "receipts";
/// The directory below [`OWN_DIR`] for files that may be cut off.
pub const PARTIAL: &str = "partial";
/// The file below [`OWN_DIR`] that lists written files without a receipt.
pub const WRITTEN: &str = "written";
/// The directories below [`OWN_DIR`] for outputs of tasks.
pub const OUTPUT_DIRS: [&str; 4] = ["out", PARTIAL, "stdout", "stderr"];

/// A result file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultFile {
    /// The path below the output directory.
    pub path: PathBuf,
    pub cid: Cid,
    /// If the file may be cut off: where earlier versions wrote it, among the results.
    pub former_path: Option<PathBuf>,
}

/// The job that the results in a directory belong to, if the directory says so.
pub fn job_in(dir: &Path) -> Option<JobId> {
    fs::read_to_string(dir.join(OWN_DIR).join("job")).ok()?.trim().parse().ok()
}

/// The path in `dir` for the receipt of an earlier job.
pub fn known_receipt(dir: &Path, job: &JobId) -> PathBuf {
    dir.join(OWN_DIR).join(RECEIPTS).join(format!("{job}.polity"))
}

pub fn environment_lock(dir: &Path) -> PathBuf {
    own_file(dir, ENVIRONMENT_LOCK)
}

/// The receipts of the labs that have repeated the Linux tasks of a step.
pub fn labs_file(dir: &Path) -> PathBuf {
    own_file(dir, Witnesses::LABS_FILE_NAME)
}

/// The files of witnesses and of labs.
pub fn witness_files(dir: &Path) -> [PathBuf; 2] {
    [dir.join(Witnesses::FILE_NAME), labs_file(dir)]
}

fn own_file(dir: &Path, name: &str) -> PathBuf {
    match crate::recorded::root_of(dir) {
        Some(_) => dir.join(name),
        None => dir.join(OWN_DIR).join(name),
    }
}

/// Whether a file is the page, of this version or another.
pub fn is_page(path: &Path) -> bool {
    let mut beginning = [0; PAGE_BEGINNING.len()];
    let read = fs::File::open(path).and_then(|mut file| file.read_exact(&mut beginning));
    read.is_ok() && beginning == PAGE_BEGINNING
}

pub fn is_snakemake_marker(path: &Path) -> bool {
    path.ends_with(SNAKEMAKE_MARKER) && path.metadata().is_ok_and(|found| found.len() == 0)
}

/// Whether a name at the top of the output directory is reserved.
pub fn is_reserved(name: &str) -> bool {
    name == RECEIPT || name == OWN_DIR
}

/// Whether a path below the output directory begins with a reserved name.
pub fn has_reserved_name(below: &Path) -> bool {
    let first = below.components().next().and_then(|first| first.as_os_str().to_str());
    first.is_some_and(is_reserved)
}

/// The files of one outcome of a job that is the whole run. The caller has checked the paths of the
/// outcome and the names in the table.
pub fn files(table: &TaskTable, outcome: &Outcome) -> Vec<ResultFile> {
    let Some(name) = table.name(outcome.task.0 as usize) else { return Vec::new() };
    files_of(&name, table.len() == 1, outcome)
}

/// The files of all outcomes of a receipt. The tasks of a standing order can have equal names, so
/// their index takes the place of the name.
pub fn files_in(body: &Body) -> Vec<ResultFile> {
    if body.order.payload.has_checkpoints() {
        let tables = body.tables();
        let results = body.outcomes.iter().filter(|outcome| !body.is_checkpoint(outcome));
        let named = results.filter_map(|outcome| Some((tables.name(outcome.task)?, outcome)));
        return named
            .flat_map(|(name, last)| files_of(&name, body.table.len() == 1, last))
            .collect();
    }
    if !body.order.payload.kind.accepts_tasks() {
        return body.outcomes.iter().flat_map(|outcome| files(&body.table, outcome)).collect();
    }
    let alone = body.tables().len() == 1;
    let files = |outcome: &Outcome| files_of(&outcome.task.to_string(), alone, outcome);
    body.outcomes.iter().flat_map(files).collect()
}

/// The files of one outcome. `alone` says that the run has only this task.
pub fn files_of(name: &str, alone: bool, outcome: &Outcome) -> Vec<ResultFile> {
    let flat = matches!(outcome.outputs.as_slice(), [only] if only.path == name);
    let mut files: Vec<_> = outcome
        .outputs
        .iter()
        .map(|output| {
            let below = if alone || flat {
                PathBuf::from(&output.path)
            } else {
                Path::new(name).join(&output.path)
            };
            let cid = output.cid;
            match was_stopped(outcome.end) {
                false => ResultFile { path: avoid_reserved(below), cid, former_path: None },
                true => ResultFile {
                    path: Path::new(OWN_DIR).join(PARTIAL).join(&below),
                    cid,
                    former_path: Some(avoid_reserved(below)),
                },
            }
        })
        .collect();
    let nothing = Cid::of(Codec::Raw, b"");
    for (dir, cid) in [("stdout", outcome.stdout), ("stderr", outcome.stderr)] {
        if cid != nothing {
            files.push(ResultFile { path: printed_path(dir, name), cid, former_path: None });
        }
    }
    files
}

/// Whether a program was stopped at a limit or crashed, possibly while it wrote a file. Nobody
/// knows which one.
pub fn was_stopped(end: End) -> bool {
    !matches!(end, End::Exit(_))
}

/// Paths below [`OWN_DIR`] that belong to one task: what it printed, and its files that may be cut
/// off.
pub fn own_paths(name: &str, alone: bool) -> [PathBuf; 3] {
    let partial = Path::new(OWN_DIR).join(PARTIAL);
    let partial = if alone { partial } else { partial.join(name) };
    [partial, printed_path("stdout", name), printed_path("stderr", name)]
}

/// The path for what a task printed on `stdout` or `stderr`.
pub fn printed_path(stream: &str, name: &str) -> PathBuf {
    Path::new(OWN_DIR).join(stream).join(name)
}

fn avoid_reserved(path: PathBuf) -> PathBuf {
    if has_reserved_name(&path) { Path::new(OWN_DIR).join("out").join(path) } else { path }
}

/// The column of a sample sheet that names its tasks, if one has a usual name.
pub fn sample_column<'a>(columns: impl Iterator<Item = &'a str> + Clone) -> Option<usize> {
    let position = |usual: &str| columns.clone().position(|name| name.eq_ignore_ascii_case(usual));
    ["sample", "sample_id", "sampleid", "sample_name", "samplename", "id"]
        .into_iter()
        .find_map(position)
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use identity::Digest;
    use protocol::{JobId, Output, TaskIndex, TaskSpec, Trap};

    /// A table with tasks of these names, without inputs.
    pub fn table(names: &[&str]) -> TaskTable {
        let task = |name: &&str| TaskSpec {
            name: (*name).into(),
            inputs: Vec::new(),
            stdin: None,
            params: Vec::new(),
        };
        TaskTable::of(Vec::new(), names.iter().map(task).collect())
    }

    fn outcome(task: u32, paths: &[&str], stdout: &[u8]) -> Outcome {
        let cid = Cid::of(Codec::Raw, b"x");
        let output = |path: &&str| Output { path: (*path).into(), cid, size_bytes: 1 };
        Outcome {
            job: JobId(cid),
            task: TaskIndex(task),
            end: End::Exit(0),
            fuel: 1,
            fingerprint: Digest([1; 32]),
            outputs: paths.iter().map(output).collect(),
            stdout: Cid::of(Codec::Raw, stdout),
            stderr: Cid::of(Codec::Raw, b""),
            logs: None,
        }
    }

    fn paths(table: &TaskTable, outcome: &Outcome) -> Vec<String> {
        let files = files(table, outcome);
        files.into_iter().map(|file| file.path.to_str().unwrap().into()).collect()
    }

    #[test]
    fn the_files_of_a_single_task_are_at_the_top() {
        let table = table(&["a.csv"]);
        assert_eq!(paths(&table, &outcome(0, &["x/y", "z"], b"")), ["x/y", "z"]);
    }

    #[test]
    fn a_single_output_named_like_its_task_needs_no_directory() {
        let table = table(&["a.csv", "b.csv", "c.csv"]);
        assert_eq!(paths(&table, &outcome(0, &["a.csv"], b"")), ["a.csv"]);
        assert_eq!(paths(&table, &outcome(1, &["a.csv"], b"")), ["b.csv/a.csv"]);
        assert_eq!(paths(&table, &outcome(2, &["c.csv", "d"], b"")), ["c.csv/c.csv", "c.csv/d"]);
    }

    #[test]
    fn outputs_never_replace_the_receipt() {
        let alone = table(&["a"]);
        assert_eq!(
            paths(&alone, &outcome(0, &[".polity/stdout/a", "receipt.polity"], b"")),
            [".polity/out/.polity/stdout/a", ".polity/out/receipt.polity"]
        );
        let sweep = table(&["receipt.polity", "b"]);
        assert_eq!(
            paths(&sweep, &outcome(0, &["receipt.polity"], b"")),
            [".polity/out/receipt.polity"]
        );
    }

    #[test]
    fn files_that_may_be_cut_off_are_apart_from_results() {
        let sweep = table(&["a.csv", "receipt.polity"]);
        let stopped = |task, end| Outcome { end, ..outcome(task, &["receipt.polity"], b"x") };
        for end in [End::OutputLimit, End::OutOfFuel, End::Trap(Trap::Unreachable)] {
            let files = files(&sweep, &stopped(0, end));
            let expected = ".polity/partial/a.csv/receipt.polity";
            assert_eq!(files[0].path, Path::new(expected));
            assert_eq!(files[0].former_path.as_deref(), Some(Path::new("a.csv/receipt.polity")));
            assert_eq!(files[1].path, Path::new(".polity/stdout/a.csv"), "it is not a result");
        }
        let reserved = &files(&sweep, &stopped(1, End::OutputLimit))[0];
        assert_eq!(reserved.path, Path::new(".polity/partial/receipt.polity"));
        let former_path = Path::new(".polity/out/receipt.polity");
        assert_eq!(reserved.former_path.as_deref(), Some(former_path));
        assert_eq!(paths(&sweep, &stopped(0, End::Exit(1)))[0], "a.csv/receipt.polity");
    }

    #[test]
    fn printed_output_is_a_file_unless_it_is_empty() {
        let table = table(&["a", "b"]);
        assert_eq!(paths(&table, &outcome(1, &[], b"hello")), [".polity/stdout/b"]);
        assert_eq!(paths(&table, &outcome(9, &["x"], b"hello")), [""; 0], "no such task");
    }
}
