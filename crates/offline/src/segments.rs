//! The files of earlier segments in an output directory. Segment N of a task has `stdout`, `stderr`
//! and `state/PATH` in `.polity/segments/TASK/N`. They may be absent, but not changed.

use crate::layout::{self, OWN_DIR, ResultFile};
use objects::{Cid, Codec};
use protocol::{Body, Outcome, Report, TaskIndex};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

/// The Python module that travels with scripts that import it. Verifiers know it by its content, so
/// they have to keep every released version.
pub const PYTHON_MODULE: &str = "polity_checkpoint.py";
pub const PYTHON_SOURCE: &[u8] = include_bytes!("../../../python/polity_checkpoint.py");
const RELEASED_SOURCE: &[u8] =
    include_bytes!("../../../python/interpreter/released/7dd813f-checkpoint.py.txt");

/// The version of the module that has this CID.
pub(crate) fn python_source(cid: &Cid) -> Option<&'static [u8]> {
    [PYTHON_SOURCE, RELEASED_SOURCE].into_iter().find(|source| *cid == Cid::of(Codec::Raw, source))
}

pub(crate) fn is_python_module(cid: &Cid) -> bool {
    python_source(cid).is_some()
}

/// The directory of all segments, below an output directory.
pub fn dir_in(results: &Path) -> PathBuf {
    results.join(OWN_DIR).join("segments")
}

/// The files with what a task printed on `stdout` or `stderr`, in order.
pub fn printed_files(results: &Path, stream: &str, task: &str) -> io::Result<Vec<PathBuf>> {
    let dir = dir_in(results).join(task);
    let mut numbers = BTreeSet::new();
    if dir.is_dir() {
        for entry in fs::read_dir(&dir)? {
            numbers.extend(entry?.file_name().to_str().and_then(|name| name.parse::<u32>().ok()));
        }
    }
    let earlier = numbers.iter().map(|number| dir.join(number.to_string()).join(stream));
    let last = results.join(layout::printed_path(stream, task));
    Ok(earlier.chain([last]).filter(|path| path.exists()).collect())
}

/// The files to save of a task: what it printed, its last state unless it has succeeded, and with
/// `all_states` each file of the other states where it first appears.
pub(crate) fn files_of(
    body: &Body,
    report: &Report,
    task: TaskIndex,
    name: &str,
    all_states: bool,
) -> Vec<ResultFile> {
    let checkpoints = report.checkpoints_of(body, task);
    let has_succeeded = report.result_of(body, task).is_some_and(|last| last.end.is_success());
    let mut saved = BTreeSet::new();
    let mut files = Vec::new();
    for (at, Outcome { outputs, stdout, stderr, .. }) in checkpoints.iter().copied().enumerate() {
        let dir = dir_in(Path::new("")).join(name).join((at + 1).to_string());
        let mut add = |path: PathBuf, cid| files.push(ResultFile { path, cid, former_path: None });
        for (stream, cid) in [("stdout", *stdout), ("stderr", *stderr)] {
            if cid != Cid::of(Codec::Raw, b"") {
                add(dir.join(stream), cid);
            }
        }
        let is_whole = !has_succeeded && at + 1 == checkpoints.len();
        for file in outputs.iter().filter(|file| is_whole || (all_states && saved.insert(file.cid)))
        {
            add(dir.join("state").join(&file.path), file.cid);
        }
    }
    files
}

/// As [`files_of`], for a job that is the whole run.
pub(crate) fn files_in(body: &Body, report: &Report, all_states: bool) -> Vec<ResultFile> {
    let job = &body.order.payload;
    let tasks = 0..if job.has_checkpoints() { job.tasks } else { 0 };
    let named = tasks.filter_map(|task| Some((TaskIndex(task), body.table.name(task as usize)?)));
    named.flat_map(|(task, name)| files_of(body, report, task, &name, all_states)).collect()
}

pub(crate) fn present(results: &Path, mut files: Vec<ResultFile>) -> Vec<ResultFile> {
    files.retain(|file| results.join(&file.path).exists());
    files
}
