//! Tells the files that commands wrote into an output directory from files of the user.
//!
//! Receipts name the results with their content. `.polity/written` does so for results that have no
//! receipt yet, and for joined outputs, which no receipt covers.

use super::results::check_unless_missing;
use crate::{
    failure::Failure,
    job::{
        content::Content,
        layout::{self, OWN_DIR, RECEIPT, RECEIPTS, WRITTEN, witness_files},
    },
    thread_pool::ThreadPool,
    verify::{self, NetworkPins},
    whole_file,
};
use identity::NetworkId;
use objects::Cid;
use protocol::{Witnesses, limits, port::Parallel};
use std::{
    cmp::Reverse,
    collections::{BTreeSet, HashMap},
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The largest record: paths of as many files as the tasks of a job may write.
const RECORD_BYTES: u64 = 1 << 30;

/// Adds files to the record of a directory. Their paths are below it.
pub(super) fn record<'a>(
    dir: &Path,
    files: impl IntoIterator<Item = (&'a Path, Cid)>,
) -> Result<(), Failure> {
    let mut lines = String::new();
    for file in files {
        // The line break comes first, because the last line may be incomplete after a power
        // failure.
        lines.push('\n');
        lines.push_str(&serde_json::to_string(&file).map_err(Failure::internal)?);
    }
    let path = dir.join(OWN_DIR).join(WRITTEN);
    let opened = File::options().append(true).create(true).open(&path);
    let written = opened.and_then(|mut record| record.write_all(lines.as_bytes()));
    written.map_err(|error| Failure::file(&path, &error))
}

/// Removes the record of a directory whose results have receipts.
pub(super) fn remove_record(dir: &Path) -> Result<(), Failure> {
    let path = dir.join(OWN_DIR).join(WRITTEN);
    check_unless_missing(fs::remove_file(&path), &path)
}

/// The recorded content of each file, which may have been written several times.
fn recorded(dir: &Path) -> Result<HashMap<PathBuf, Vec<Cid>>, Failure> {
    let path = dir.join(OWN_DIR).join(WRITTEN);
    let lines = match whole_file::read_bounded(&path, RECORD_BYTES) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.map_err(|error| Failure::file(&path, &error))?,
    };
    let mut files = HashMap::<_, Vec<_>>::new();
    // A file whose line is incomplete counts as the user's.
    let complete = |line: &[u8]| serde_json::from_slice::<(PathBuf, Cid)>(line).ok();
    for (path, cid) in lines.split(|byte| *byte == b'\n').filter_map(complete) {
        files.entry(path).or_default().push(cid);
    }
    Ok(files)
}

/// Identifies a file in its present state: every change by another program changes its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileVersion {
    inode: u64,
    size_bytes: u64,
    modified: (i64, i64),
}

impl FileVersion {
    fn of(path: &Path) -> io::Result<Self> {
        let found = path.symlink_metadata()?;
        let modified = (found.mtime(), found.mtime_nsec());
        Ok(Self { inode: found.ino(), size_bytes: found.len(), modified })
    }
}

/// A file, by its path below the output directory.
type ListedFile = (PathBuf, FileVersion);

/// What is in an output directory. All paths are below it.
#[derive(Debug)]
pub(super) struct DirContent {
    /// Files that commands wrote and nobody has changed.
    written: Vec<ListedFile>,
    /// Files that the user added or changed.
    pub(super) users: Vec<PathBuf>,
    directories: Vec<PathBuf>,
}

impl DirContent {
    pub(super) fn of(dir: &Path) -> Result<Self, Failure> {
        let (files, directories) = list(dir)?;
        let intact = match has_receipt(dir) {
            true => verify::check_abridged(dir, None, &NetworkPins::default())?.intact_files(),
            false => BTreeSet::new(),
        };
        let recorded = recorded(dir)?;
        let is_written = |(below, _): &ListedFile| {
            let path = dir.join(below);
            let has_content = |cids: &Vec<Cid>| {
                let found = Content::File(path.clone()).compute_cids();
                found.is_ok_and(|found| cids.contains(&found.root.cid))
            };
            let is_page = || below == Path::new(layout::PAGE) && layout::is_page(&path);
            let is_witnesses =
                || below == Path::new(Witnesses::FILE_NAME) && read_witnesses(&path).is_some();
            let is_result =
                || intact.contains(&path) || recorded.get(below).is_some_and(has_content);
            is_about_results(below)
                || is_page()
                || is_witnesses()
                || layout::is_snakemake_marker(&path)
                || is_result()
        };
        let pool: &dyn Parallel = &ThreadPool::of_this_machine();
        let decided = pool.map(&files, is_written);
        let mut written = Vec::new();
        let mut users = Vec::new();
        for ((below, version), is_written) in files.into_iter().zip(decided) {
            match is_written {
                true => written.push((below, version)),
                false => users.push(below),
            }
        }
        users.sort();
        Ok(Self { written, users, directories })
    }

    /// Removes the listed content of a directory, and the directory itself if it is empty then. A
    /// file that has changed since it was listed stays.
    pub(super) fn remove(mut self, dir: &Path) -> io::Result<()> {
        // The receipt goes last: after an interruption it still tells whose the other files are.
        self.written.sort_by_cached_key(|(below, _)| {
            (layout::has_reserved_name(below), below == Path::new(RECEIPT))
        });
        for (below, version) in &self.written {
            let path = dir.join(below);
            if FileVersion::of(&path).is_ok_and(|now| now == *version) {
                fs::remove_file(&path)?;
            }
        }
        self.directories.sort_by_key(|below| Reverse(below.components().count()));
        for below in &self.directories {
            match fs::remove_dir(dir.join(below)) {
                Err(error) if error.kind() != io::ErrorKind::DirectoryNotEmpty => {
                    return Err(error);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Whether a directory has a receipt, of the run or of an earlier job with known results.
pub(super) fn has_receipt(dir: &Path) -> bool {
    dir.join(RECEIPT).exists() || dir.join(OWN_DIR).join(RECEIPTS).exists()
}

/// The same run in another network replaces the receipts, so their witnesses have to go too.
/// [`super::kept::copy_before_run`] keeps a copy of both.
pub fn remove_foreign_witnesses(dir: &Path, network: NetworkId) -> Result<(), Failure> {
    let path = dir.join(Witnesses::FILE_NAME);
    if !has_foreign_witnesses(dir, network)
        || verify::check_abridged(dir, None, &NetworkPins::default())?
            .intact_files()
            .contains(&path)
    {
        return Ok(());
    }
    check_unless_missing(fs::remove_file(&path), &path)
}

pub(super) fn has_foreign_witnesses(dir: &Path, network: NetworkId) -> bool {
    read_witnesses(&dir.join(Witnesses::FILE_NAME))
        .is_some_and(|theirs| theirs.members.genesis.network() != network)
}

/// Whether `dir` has all witnesses that `earlier` has.
pub(super) fn has_witnesses_of(dir: &Path, earlier: &Path) -> bool {
    let read = |path: &Path| Some(read_witnesses(path)?.encode());
    let mut files = witness_files(earlier).into_iter().zip(witness_files(dir));
    files.all(|(theirs, own)| read(&theirs).is_none_or(|theirs| read(&own) == Some(theirs)))
}

/// Copies the witnesses of an earlier run that also computed tasks of the new one.
pub(super) fn keep_witnesses(earlier: &Path, new: &Path) -> Result<(), Failure> {
    for (theirs, path) in witness_files(earlier).into_iter().zip(witness_files(new)) {
        if !has_receipt(new) || path.exists() {
            continue;
        }
        let Some(found) = read_witnesses(&theirs) else { continue };
        let checked = verify::check_abridged(new, None, &NetworkPins::default())?;
        let Some(kept) = checked.relevant_witnesses(found) else { continue };
        let written = whole_file::write_over(&path, &kept.encode());
        written.map_err(|error| Failure::file(&path, &error))?;
    }
    Ok(())
}

fn read_witnesses(path: &Path) -> Option<Witnesses> {
    let bytes = whole_file::read_bounded(path, limits::RECEIPT_BYTES as u64).ok()?;
    Witnesses::decode(&bytes).ok()
}

/// Whether a file is the receipt or below [`OWN_DIR`], but not an output of a task.
fn is_about_results(below: &Path) -> bool {
    let mut parts = below.components().map(|part| part.as_os_str());
    match parts.next() {
        Some(first) if first == OWN_DIR => {
            let second = parts.next().and_then(|second| second.to_str());
            !second.is_some_and(|second| layout::OUTPUT_DIRS.contains(&second))
        }
        _ => below == Path::new(RECEIPT),
    }
}

/// Whether a directory has only empty directories, as Snakemake creates them for a rule's outputs.
pub(super) fn has_no_files(dir: &Path) -> bool {
    let is_empty =
        |entry: io::Result<fs::DirEntry>| entry.is_ok_and(|entry| has_no_files(&entry.path()));
    !dir.is_symlink() && fs::read_dir(dir).is_ok_and(|mut entries| entries.all(is_empty))
}

/// The paths of all files below `dir`, sorted.
pub(super) fn paths_in(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut paths: Vec<_> = list(dir)?.0.into_iter().map(|(below, _)| below).collect();
    paths.sort();
    Ok(paths)
}

/// All files and directories at and below `dir`. Links are not followed.
fn list(dir: &Path) -> Result<(Vec<ListedFile>, Vec<PathBuf>), Failure> {
    let mut files = Vec::new();
    let mut directories = vec![PathBuf::new()];
    let mut next = 0;
    while let Some(below) = directories.get(next).cloned() {
        next += 1;
        let path = dir.join(&below);
        let failed = |error: io::Error| Failure::file(&path, &error);
        for entry in fs::read_dir(&path).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let below = below.join(entry.file_name());
            if entry.file_type().map_err(failed)?.is_dir() {
                directories.push(below);
            } else {
                files.push((below, FileVersion::of(&entry.path()).map_err(failed)?));
            }
        }
    }
    Ok((files, directories))
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    fn write(dir: &Path, below: &str, text: &str) {
        let path = dir.join(below);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn record_text(dir: &Path, below: &str, text: &str) {
        record(dir, [(Path::new(below), Cid::of(Codec::Raw, text.as_bytes()))]).unwrap();
    }

    #[test]
    fn added_and_changed_files_are_the_users() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        for below in ["a/x", "b", "notes", ".polity/run", ".polity/stdout/a", ".polity/stdout/b"] {
            write(dir, below, below);
        }
        std::os::unix::fs::symlink("a", dir.join("link")).unwrap();
        for (below, text) in [("a/x", "earlier"), ("a/x", "a/x"), ("b", "another")] {
            record_text(dir, below, text);
        }
        record_text(dir, ".polity/stdout/a", ".polity/stdout/a");
        let users = [".polity/stdout/b", "b", "link", "notes"].map(PathBuf::from);
        assert_eq!(DirContent::of(dir).unwrap().users, users);
    }

    #[test]
    fn a_line_that_was_cut_off_damages_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        write(dir, ".polity/written", "\n[\"a\",\"baf");
        record_text(dir, "b", "b");
        assert_eq!(recorded(dir).unwrap().len(), 1);
    }

    #[test]
    fn a_file_that_changed_since_it_was_listed_is_not_removed() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("out");
        for below in ["a/x", "b/c/y"] {
            write(&out, below, below);
        }
        write(&out, ".polity/run", "");
        record_text(&out, "a/x", "a/x");
        record_text(&out, "b/c/y", "b/c/y");
        let listed = DirContent::of(&out).unwrap();
        write(&out, "a/x", "changed");
        listed.remove(&out).unwrap();
        let rest = DirContent::of(&out).unwrap();
        assert_eq!(rest.users, [Path::new("a/x")]);
        assert_eq!(rest.directories, ["", "a"].map(PathBuf::from));
        fs::remove_file(out.join("a/x")).unwrap();
        DirContent::of(&out).unwrap().remove(&out).unwrap();
        assert!(!out.exists());
    }
}
