//! Keeps what a user had in a file before `--collect` replaces it. A file that `--collect` wrote,
//! and that nobody has changed since, is replaced without a copy.

use client::data::DataDir;
use identity::Digest;
use std::{
    fs::{self, File, Metadata},
    io::{self, BufRead, BufReader},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
};

/// The directory for records of written files, below the node's data directory.
const COLLECTED: &str = "collected";
/// The first characters of a digest are the file name, which limits the number of records to 1,024.
/// For a forgotten file there is one copy more than necessary.
const FILE_NAME_CHARS: usize = 2;
/// The maximum number of copies of one file.
const COPIES: usize = 10_000;

/// The files that `--collect` wrote on this machine.
#[derive(Clone, Debug)]
pub(crate) struct CollectedFiles(PathBuf);

impl CollectedFiles {
    /// The files that were collected from the node of `data`.
    pub(crate) fn of(data: &DataDir) -> Self {
        Self(data.root().join(COLLECTED))
    }

    /// Replaces `file` with `draft`, or creates it. Returns where its earlier content is now, if
    /// that was the user's.
    pub(crate) fn replace(
        &self,
        file: &Path,
        draft: tempfile::NamedTempFile,
    ) -> io::Result<Option<PathBuf>> {
        let copy = match fs::metadata(file) {
            Ok(found) if self.is_users(file, &found, draft.path())? => Some(keep_copy(file)?),
            Ok(_) => None,
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        draft.persist(file).map_err(|error| error.error)?;
        // If this fails, there is one copy more than necessary next time.
        let _ = self.remember(file);
        Ok(copy)
    }

    /// Whether a file has content that only the user can have written, and that differs from `new`.
    fn is_users(&self, file: &Path, found: &Metadata, new: &Path) -> io::Result<bool> {
        let known = match fs::read_to_string(self.record(file)) {
            Ok(record) => record == line(file, found),
            // A damaged record counts as missing.
            Err(_) => false,
        };
        Ok(!known && found.len() > 0 && !has_same_content(file, new)?)
    }

    fn remember(&self, file: &Path) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let draft = tempfile::Builder::new().prefix(".draft-").tempfile_in(&self.0)?;
        fs::write(draft.path(), line(file, &fs::metadata(file)?))?;
        draft.persist(self.record(file)).map_err(|error| error.error).map(drop)
    }

    fn record(&self, file: &Path) -> PathBuf {
        self.0.join(&digest(file).to_string()[..FILE_NAME_CHARS])
    }
}

fn digest(file: &Path) -> Digest {
    Digest::of("polity collected file", &[file.as_os_str().as_bytes()])
}

/// Identifies a file in its present state: every change by another program changes its time.
fn line(file: &Path, found: &Metadata) -> String {
    let digest = digest(file);
    let inode = found.ino();
    let bytes = found.len();
    format!("{digest} {inode} {bytes} {}.{:09}\n", found.mtime(), found.mtime_nsec())
}

fn has_same_content(one: &Path, other: &Path) -> io::Result<bool> {
    let one = File::open(one)?;
    let other = File::open(other)?;
    if one.metadata()?.len() != other.metadata()?.len() {
        return Ok(false);
    }
    let mut one = BufReader::new(one);
    let mut other = BufReader::new(other);
    loop {
        let left = one.fill_buf()?;
        let right = other.fill_buf()?;
        let length = left.len().min(right.len());
        if left[..length] != right[..length] {
            return Ok(false);
        }
        if length == 0 {
            return Ok(left.len() == right.len());
        }
        one.consume(length);
        other.consume(length);
    }
}

/// Gives the content of a file a second name beside it, which no other file has: `all.csv.before`.
fn keep_copy(file: &Path) -> io::Result<PathBuf> {
    for number in 1..=COPIES {
        let mut name = file.as_os_str().to_owned();
        name.push(if number == 1 { ".before".into() } else { format!(".before-{number}") });
        let copy = PathBuf::from(name);
        match fs::hard_link(file, &copy) {
            Ok(()) => return Ok(copy),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            // Some file systems have no hard links.
            Err(_) => {
                let mut new = File::create_new(&copy)?;
                io::copy(&mut File::open(file)?, &mut new)?;
                new.sync_all()?;
                return Ok(copy);
            }
        }
    }
    Err(io::Error::other(format!("there are {COPIES} earlier versions of it; remove some")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replaces `all` in a directory, and returns the name of the copy.
    fn replace(dir: &Path, text: &str) -> Option<String> {
        let files = CollectedFiles(dir.join("records"));
        let draft = tempfile::NamedTempFile::new_in(dir).unwrap();
        fs::write(draft.path(), text).unwrap();
        let copy = files.replace(&dir.join("all"), draft).unwrap();
        assert_eq!(fs::read_to_string(dir.join("all")).unwrap(), text);
        copy.map(|copy| copy.file_name().unwrap().to_str().unwrap().into())
    }

    #[test]
    fn only_content_of_the_user_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let all = dir.path().join("all");
        fs::write(&all, "notes").unwrap();
        assert_eq!(replace(dir.path(), "1").as_deref(), Some("all.before"));
        assert_eq!(fs::read_to_string(dir.path().join("all.before")).unwrap(), "notes");
        assert_eq!(replace(dir.path(), "1"), None);
        assert_eq!(replace(dir.path(), "1 2"), None, "this program wrote the earlier content");
        fs::write(&all, "1 2 and more").unwrap();
        assert_eq!(replace(dir.path(), "1 2 3").as_deref(), Some("all.before-2"));
        assert_eq!(fs::read_to_string(dir.path().join("all.before-2")).unwrap(), "1 2 and more");
    }

    #[test]
    fn empty_and_equal_files_need_no_copy() {
        let dir = tempfile::tempdir().unwrap();
        let all = dir.path().join("all");
        assert_eq!(replace(dir.path(), "1"), None, "there was none");
        fs::write(&all, "").unwrap();
        assert_eq!(replace(dir.path(), "2"), None);
        let long = "x".repeat(100_000);
        fs::write(&all, &long).unwrap();
        assert_eq!(replace(dir.path(), &long), None);
        fs::write(&all, long.replacen("xx", "xy", 1)).unwrap();
        assert!(replace(dir.path(), &long).is_some());
    }
}
