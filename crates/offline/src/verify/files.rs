//! Compares result files on disk with the CIDs that executors signed.

use super::linux;
use crate::{
    content::Content,
    failure::Failure,
    joined::CollectRecord,
    layout::{self, EVIDENCE, LOCK, OWN_DIR, PAGE, RECEIPT, RECEIPTS, ResultFile, WRITTEN},
    manifest, read,
    recorded::RecordedStep,
    spelling, text,
    thread_pool::ThreadPool,
};
use objects::Cid;
use protocol::{Body, Kind, Output, port::Parallel};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

const MAX_UNKNOWN_FILES: usize = 100_000;
/// Explaining a missing file can take a search of its directory.
const MAX_EXPLAINED_FILES: usize = 20;
const MAX_TEXT_BYTES: u64 = 16 << 20;
pub(super) const LINE_ENDS: &str =
    "A file differs only in its line ends (CRLF). Ask for the zipped original.";
pub(super) const ACCENTS: &str =
    "A name has its accents encoded differently (NFD or NFC). Rename that file.";
pub(super) const NO_OWN_DIR: &str =
    "The hidden directory .polity is missing. Ask for the whole folder.";

/// How a file differs from the signed one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    Changed,
    Missing,
    Unreadable(String),
}

impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Changed => f.write_str("changed"),
            Self::Missing => f.write_str("missing"),
            Self::Unreadable(reason) => f.write_str(reason),
        }
    }
}

/// The result of comparing files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    pub dir: PathBuf,
    /// The number of signed files.
    pub signed: usize,
    /// The files that have the signed content.
    pub(super) intact: BTreeSet<PathBuf>,
    /// The files that differ.
    pub wrong: Vec<(PathBuf, Difference)>,
    pub(super) likely_causes: BTreeSet<&'static str>,
    /// Files that may be cut off, because their programs were stopped.
    pub partial: Vec<PathBuf>,
    /// Files in the directory that the receipt does not mention.
    pub unknown: Vec<PathBuf>,
    /// The stderr and logs of Linux and image tasks, which may be changed or absent.
    pub(super) logs: BTreeMap<PathBuf, Cid>,
}

impl Files {
    /// Compares the files in `outputs`. Without `outputs`, uses the directory of the receipt, where
    /// `run` writes results, and returns `None` if that contains no file of the job.
    pub fn check(
        body: &Body,
        receipt: &Path,
        outputs: Option<&Path>,
    ) -> Result<Option<Self>, Failure> {
        Self::check_with(body, Vec::new(), receipt, outputs)
    }

    /// Also compares those of the `optional` files that exist.
    pub(super) fn check_with(
        body: &Body,
        optional: Vec<ResultFile>,
        receipt: &Path,
        outputs: Option<&Path>,
    ) -> Result<Option<Self>, Failure> {
        let mut placed: Vec<ResultFile> = layout::files_in(body);
        let dir = match outputs {
            Some(dir) if dir.is_dir() => dir.to_path_buf(),
            Some(dir) => {
                return Err(Failure::usage(format!(
                    "--outputs {}: this is not a directory",
                    text::path(dir)
                ))
                .next("fetch the results with: polity job get JOB -o DIR"));
            }
            None => {
                let beside = receipt.parent().unwrap_or(Path::new("")).to_path_buf();
                let exists = |path: &PathBuf| beside.join(path).exists();
                let any = placed.iter().any(|file| {
                    exists(&file.path) || file.former_path.as_ref().is_some_and(exists)
                });
                if !any && !beside.join(OWN_DIR).exists() {
                    return Ok(None);
                }
                beside
            }
        };
        placed.extend(crate::segments::present(&dir, optional));
        let kind = body.order.payload.kind;
        let mut logs = Vec::new();
        for outcome in body.outcomes.iter().filter(|_| kind.is_linux_or_image()) {
            logs.extend(linux::logs_among(body, outcome, &layout::files(&body.table, outcome)));
        }
        let compared = Self::compare_without(&dir, placed, &logs);
        let mut known = compared.known_paths();
        if kind == Kind::Linux {
            known.insert(layout::environment_lock(&dir));
        }
        let unknown = unknown_files(&dir, receipt, &known);
        Ok(Some(Self { unknown, ..compared }))
    }

    /// The other files of the project are a matter for its study.
    pub(super) fn of_recording(step: &RecordedStep) -> Self {
        let file = |Output { path, cid, .. }: &Output| ResultFile {
            path: path.into(),
            cid: *cid,
            former_path: None,
        };
        // Caches and R's default plot are logs too, but a file at such a path is rarely this step's.
        let is_by_product = |name: &str| {
            name.starts_with('.')
                || name.ends_with("_cache")
                || ["__pycache__", "Rplots.pdf"].contains(&name)
        };
        let logs = step.logs.iter().filter(|log| !log.path.split('/').any(is_by_product));
        let logs: Vec<_> = logs.map(file).collect();
        Self::compare_without(step.root(), step.results.iter().map(file).collect(), &logs)
    }

    /// As [`Self::compare`], for all files but the `logs` among them.
    pub(super) fn compare_without(
        dir: &Path,
        mut placed: Vec<ResultFile>,
        logs: &[ResultFile],
    ) -> Self {
        let paths: BTreeSet<_> = logs.iter().map(|log| &log.path).collect();
        placed.retain(|file| !paths.contains(&file.path));
        let logs = logs.iter().map(|log| (dir.join(&log.path), log.cid)).collect();
        Self { logs, ..Self::compare(dir, &placed) }
    }

    /// Compares the given files in a directory and ignores all others.
    pub(super) fn compare(dir: &Path, placed: &[ResultFile]) -> Self {
        let pool: &dyn Parallel = &ThreadPool::of_this_machine();
        let found = pool.map(placed, |file| find(dir, file));
        let (mut intact, mut wrong, mut partial) = (BTreeSet::new(), Vec::new(), Vec::new());
        let mut likely_causes: BTreeSet<&str> = BTreeSet::new();
        for (found, file) in found.into_iter().zip(placed) {
            match found {
                Ok(path) => {
                    partial.extend(file.former_path.as_ref().map(|_| path.clone()));
                    intact.insert(path);
                }
                Err(different) => {
                    if wrong.len() < MAX_EXPLAINED_FILES {
                        likely_causes.extend(cause(dir, &different, &file.cid));
                    }
                    wrong.push(different);
                }
            }
        }
        let (dir, signed, unknown) = (dir.into(), placed.len(), Vec::new());
        Self { dir, signed, intact, wrong, likely_causes, partial, unknown, logs: BTreeMap::new() }
    }

    /// Where the signed files are or should be.
    pub(super) fn known_paths(&self) -> BTreeSet<PathBuf> {
        let wrong = self.wrong.iter().map(|(path, _)| path);
        self.intact.iter().chain(wrong).chain(self.logs.keys()).cloned().collect()
    }

    pub(super) fn unchanged_logs(&self) -> impl Iterator<Item = &PathBuf> {
        self.logs.iter().filter(|(path, cid)| compare(path, cid).is_none()).map(|(path, _)| path)
    }

    pub fn is_wrong(&self) -> bool {
        !self.wrong.is_empty()
    }
}

/// The path of a signed file, or the path where another file or none is.
fn find(dir: &Path, file: &ResultFile) -> Result<PathBuf, (PathBuf, Difference)> {
    let path = dir.join(&file.path);
    let former = file.former_path.as_ref().map(|former| dir.join(former));
    let path = former.filter(|former| !path.exists() && former.exists()).unwrap_or(path);
    match compare(&path, &file.cid) {
        // `join` leaves spare room, and a million paths stay in memory.
        None => Ok(path.into_boxed_path().into()),
        Some(difference) => Err((path, difference)),
    }
}

pub(super) fn compare(path: &Path, cid: &Cid) -> Option<Difference> {
    match Content::File(path.into()).compute_cids() {
        Ok(named) if named.root.cid == *cid => None,
        Ok(_) => Some(Difference::Changed),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Some(Difference::Missing),
        Err(error) => Some(Difference::Unreadable(error.to_string())),
    }
}

fn cause(dir: &Path, wrong: &(PathBuf, Difference), cid: &Cid) -> Option<&'static str> {
    match wrong {
        (path, Difference::Changed) => line_ends(path, cid),
        (path, Difference::Missing) if spelling::look_alike(path).is_some() => Some(ACCENTS),
        (_, Difference::Missing) if !dir.join(OWN_DIR).exists() => Some(NO_OWN_DIR),
        _ => None,
    }
}

/// An explanation, if other line ends would give a file the signed content.
pub(super) fn line_ends(path: &Path, signed: &Cid) -> Option<&'static str> {
    let text = String::from_utf8(read::read_bounded(path, MAX_TEXT_BYTES).ok()?).ok()?;
    let (from, to) = if text.contains("\r\n") { ("\r\n", "\n") } else { ("\n", "\r\n") };
    let restored = Content::Bytes(text.replace(from, to).into()).compute_cids().ok()?;
    (restored.root.cid == *signed).then_some(LINE_ENDS)
}

/// Files below `dir` that are neither signed nor written by `run` for itself. A directory that is
/// unreadable, or beyond the limit, is listed in place of its files.
pub(super) fn unknown_files(dir: &Path, receipt: &Path, known: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let mut own = vec![
        dir.join(RECEIPT),
        dir.join(EVIDENCE),
        dir.join(OWN_DIR).join("job"),
        dir.join(OWN_DIR).join(LOCK),
        dir.join(OWN_DIR).join(WRITTEN),
        manifest::path(dir),
        CollectRecord::path_in(dir),
        receipt.to_path_buf(),
    ];
    own.extend(layout::witness_files(dir));
    let page = dir.join(PAGE);
    let receipts = dir.join(OWN_DIR).join(RECEIPTS);
    let mut found = Vec::new();
    let mut dirs = vec![dir.to_path_buf()];
    while let Some(at) = dirs.pop() {
        let readable = if at.as_os_str().is_empty() { Path::new(".") } else { at.as_path() };
        let Ok(entries) = std::fs::read_dir(readable) else {
            found.push(at);
            continue;
        };
        for entry in entries {
            let Some(entry) = entry.ok().filter(|_| found.len() < MAX_UNKNOWN_FILES) else {
                found.push(at);
                break;
            };
            // Begins exactly as `dir` does, because the known paths do so too.
            let path = at.join(entry.file_name());
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => dirs.push(path),
                _ if at == receipts && path.extension().is_some_and(|end| end == "polity") => {}
                _ if layout::is_snakemake_marker(&path) => {}
                _ if path == page && layout::is_page(&path) => {}
                _ if !known.contains(&path) && !own.contains(&path) => found.push(path),
                _ => {}
            }
        }
    }
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_files_are_known_however_the_directory_is_written() {
        for dir in ["src/verify/statement", "./src/verify/statement"].map(Path::new) {
            let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
            let mut known: BTreeSet<_> = files.collect();
            let receipt = dir.join(RECEIPT);
            assert_eq!(unknown_files(dir, &receipt, &known), [""; 0].map(PathBuf::from));
            known.remove(&dir.join("mod.rs"));
            assert_eq!(unknown_files(dir, &receipt, &known), [dir.join("mod.rs")]);
        }
    }
}
