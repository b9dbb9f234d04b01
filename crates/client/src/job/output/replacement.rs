//! Lets the results of a new run take the place of those of an earlier run in the same directory.
//!
//! Until the new results are complete they are in a directory beside it: `out.new` for `out`. Then
//! the two directories exchange their names in one step, and the earlier results are removed. Files
//! that the user added or changed are never removed.

use super::{
    dir_lock::DirLock,
    results::job_in,
    written_files::{self, DirContent},
};
use crate::{
    failure::Failure,
    job::{
        layout::RECEIPT,
        manifest::{self, Manifest},
    },
    machine, text,
    verify::{self, NetworkPins},
};
use protocol::JobId;
use rustix::{
    fs::{CWD, RenameFlags, renameat_with},
    io::Errno,
};
use std::{
    env,
    ffi::OsString,
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Files that a message names.
const NAMED: usize = 3;
/// What the name of the directory for new results ends with until they are complete.
const NEW: &str = ".new";

/// A directory with the results of an earlier run, which new ones will replace.
#[derive(Debug)]
pub(super) struct EarlierRun {
    /// The directory as the user named it.
    pub(super) requested: PathBuf,
    /// The same directory, not a link to it.
    dir: PathBuf,
    lock: DirLock,
}

/// What happened to earlier results when the new ones were complete.
#[derive(Debug)]
pub enum Replacement {
    Done {
        /// The job that all earlier results came from, if it is only one.
        job: Option<JobId>,
        /// Whether they are removed completely, or why not.
        removed: Result<(), Failure>,
    },
    /// They stay, and the new results have a directory of their own.
    Refused(Failure),
}

impl EarlierRun {
    /// Checks that a directory can be replaced without loss, and locks it.
    pub(super) fn open(requested: &Path) -> Result<Self, Failure> {
        let dir = without_link(requested)?;
        check(requested, &dir)?;
        let lock = DirLock::acquire(&dir)?;
        Ok(Self { requested: requested.into(), dir, lock })
    }

    /// Creates the directory for the new results until they are complete. Results of other runs are
    /// removed from it, because they did not become complete or all their tasks failed.
    pub(super) fn make_new_dir(
        &self,
        is_same_run: impl Fn(&Path) -> bool,
    ) -> Result<PathBuf, Failure> {
        let new = beside(&self.dir, NEW);
        let failed = |error: io::Error| Failure::file(&new, &error);
        if new.exists() && !is_same_run(&new) {
            if has_success(&new)? {
                let shown = text::path(&new);
                return Err(Failure::usage(format!("{shown} has the results of another run")).next(
                    format!(
                        "move it away, because the new results are there until they replace those in {}",
                        text::path(&self.requested)
                    ),
                ));
            }
            let users = DirContent::of(&new)?.users;
            if !users.is_empty() {
                let shown = text::path(&new);
                let named = names(&users);
                let dir = text::path(&self.requested);
                return Err(Failure::usage(format!("{shown} has files of yours: {named}")).next(
                    format!(
                        "move {shown} away, because the new results are there until they replace \
                         those in {dir}"
                    ),
                ));
            }
            OtherRun { dir: new.clone() }.remove()?;
        }
        fs::create_dir_all(&new).map_err(failed)?;
        let permissions = self.dir.metadata().map_err(failed)?.permissions();
        fs::set_permissions(&new, permissions).map_err(failed)?;
        Ok(new)
    }

    /// Whether a task of the earlier run succeeded.
    pub(super) fn has_success(&self) -> Result<bool, Failure> {
        has_success(&self.dir)
    }

    /// Gives the name of the directory to `new`, and removes the earlier results.
    ///
    /// # Errors
    /// Why both directories stay as they are.
    pub(super) fn give_way(mut self, new: &Path) -> Result<Replacement, Failure> {
        let earlier = check(&self.requested, &self.dir)?;
        let has_one_job = Manifest::read(&self.dir)?.is_some_and(|found| found.known.is_empty());
        let job = job_in(&self.dir).filter(|_| has_one_job);
        written_files::keep_witnesses(&self.dir, new)?;
        // After a power failure, one of the directories is complete under the name.
        machine::sync(new)?;
        exchange(new, &self.dir).map_err(|error| Failure::file(&self.dir, &error))?;
        self.lock.follow(new);
        let removed = machine::sync(&self.dir).and_then(|()| {
            earlier.remove(new).map_err(|error| Failure::file(new, &error))?;
            match new.exists() {
                true => Err(Failure::usage("files there have just changed")),
                false => Ok(()),
            }
        });
        Ok(Replacement::Done { job, removed })
    }
}

/// A run in `out.new`, which stays behind when the user returns to the run in `out`.
#[derive(Debug)]
pub struct OtherRun {
    pub dir: PathBuf,
}

impl OtherRun {
    pub fn beside(requested: &Path) -> Result<Option<Self>, Failure> {
        let dir = new_dir_of(requested)?;
        Ok(manifest::path(&dir).exists().then_some(Self { dir }))
    }

    /// Whether it ended without a successful task, and has no files of the user.
    pub fn has_only_failures(&self) -> Result<bool, Failure> {
        Ok(self.dir.join(RECEIPT).exists()
            && !has_success(&self.dir)?
            && DirContent::of(&self.dir)?.users.is_empty())
    }

    /// Removes the files that commands wrote.
    pub fn remove(&self) -> Result<(), Failure> {
        let _lock = DirLock::acquire(&self.dir)?;
        let content = DirContent::of(&self.dir)?;
        content.remove(&self.dir).map_err(|error| Failure::file(&self.dir, &error))
    }
}

/// Whether a task succeeded, as the receipts say. Without receipt the results are not complete.
fn has_success(dir: &Path) -> Result<bool, Failure> {
    if !written_files::has_receipt(dir) {
        return Ok(false);
    }
    Ok(verify::check_abridged(dir, None, &NetworkPins::default())?.has_successful_task())
}

/// Where the results wait that will replace those in `requested`.
pub(super) fn new_dir_of(requested: &Path) -> Result<PathBuf, Failure> {
    Ok(beside(&without_link(requested)?, NEW))
}

/// Checks that the results in a directory can be replaced without loss.
pub(super) fn check_replaceable(requested: &Path) -> Result<(), Failure> {
    check(requested, &without_link(requested)?).map(drop)
}

/// The content of a directory that can be replaced without loss.
fn check(requested: &Path, dir: &Path) -> Result<DirContent, Failure> {
    let failed = |error: io::Error| Failure::file(requested, &error);
    let shown = text::path(requested);
    let refused = |why: String, next: &str| {
        let message = format!("{shown} has the results of another run, and {why}");
        Err(Failure::usage(message).next(format!("{next}, or name another directory with -o DIR")))
    };
    let real = dir.canonicalize().map_err(failed)?;
    let parent = real.parent().unwrap_or(&real);
    if env::current_dir().is_ok_and(|here| here.starts_with(&real)) {
        return refused("it is the working directory".into(), "run the command elsewhere");
    }
    if real.metadata().map_err(failed)?.dev() != parent.metadata().map_err(failed)?.dev() {
        return refused("it is a file system of its own".into(), "empty it");
    }
    let content = DirContent::of(dir)?;
    let (files, next) = match content.users.len() {
        0 => return Ok(content),
        1 => ("a file", "move it away"),
        _ => ("files", "move them away"),
    };
    refused(format!("{files} that you added or changed: {}", names(&content.users)), next)
}

/// The directory that `path` leads to, by a name that can be given to another one.
pub(super) fn without_link(path: &Path) -> Result<PathBuf, Failure> {
    // A slash at the end would hide a link.
    let plain: PathBuf = path.components().collect();
    match plain.is_symlink() || plain.file_name().is_none() {
        true => path.canonicalize().map_err(|error| Failure::file(path, &error)),
        false => Ok(plain),
    }
}

/// A path beside a directory, with an addition to its name.
fn beside(dir: &Path, addition: &str) -> PathBuf {
    let mut name = dir.file_name().unwrap_or_default().to_owned();
    name.push(addition);
    dir.with_file_name(name)
}

/// The name of a directory between the steps of an exchange, which no user would give to it.
fn aside(dir: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(dir.file_name().unwrap_or_default());
    name.push(".polity-earlier");
    dir.with_file_name(name)
}

/// Gives complete new results a name that no other directory has: `out-2` for `out`.
pub(super) fn keep_apart(new: &Path, earlier: &Path) -> Result<PathBuf, Failure> {
    let dir = without_link(earlier)?;
    let mut free = (2..).map(|number: u64| beside(&dir, &format!("-{number}")));
    let free = free.find(|path| !path.exists()).expect("the numbers do not end");
    fs::rename(new, &free).map_err(|error| Failure::file(&free, &error))?;
    Ok(free)
}

/// Exchanges the names of two directories.
fn exchange(new: &Path, dir: &Path) -> io::Result<()> {
    match renameat_with(CWD, new, CWD, dir, RenameFlags::EXCHANGE) {
        // Some file systems, such as NFS, cannot do this in one step.
        Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => exchange_in_steps(new, dir),
        exchanged => Ok(exchanged?),
    }
}

fn exchange_in_steps(new: &Path, dir: &Path) -> io::Result<()> {
    let aside = aside(dir);
    fs::rename(dir, &aside)?;
    if let Err(error) = fs::rename(new, dir) {
        fs::rename(&aside, dir)?;
        return Err(error);
    }
    fs::rename(&aside, new)
}

/// Undoes the first step of an exchange that was interrupted after it.
pub(super) fn undo_interrupted(requested: &Path) -> Result<(), Failure> {
    let aside = aside(requested);
    let was_interrupted =
        requested.file_name().is_some() && !requested.exists() && manifest::path(&aside).exists();
    if !was_interrupted {
        return Ok(());
    }
    fs::rename(&aside, requested).map_err(|error| Failure::file(&aside, &error))
}

fn names(files: &[PathBuf]) -> String {
    text::short_list(files.iter().map(|path| text::path(path)), NAMED)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::Digest;

    /// A directory with results of this run.
    fn results(path: &Path, run: u8) {
        fs::create_dir_all(path.join(".polity")).unwrap();
        Manifest { run: Digest([run; 32]), tasks: 1, known: Vec::new() }.write(path).unwrap();
    }

    fn run_in(path: &Path) -> Option<u8> {
        Manifest::read(path).unwrap().map(|manifest| manifest.run.0[0])
    }

    #[test]
    fn directories_are_exchanged_in_steps_where_one_is_impossible() {
        for exchange in [exchange, exchange_in_steps] {
            let dir = tempfile::tempdir().unwrap();
            let (out, new) = (dir.path().join("out"), dir.path().join("out.new"));
            results(&out, 1);
            results(&new, 2);
            exchange(&new, &out).unwrap();
            assert_eq!((run_in(&out), run_in(&new)), (Some(2), Some(1)));
            assert!(exchange(&dir.path().join("none"), &out).is_err());
            assert_eq!(run_in(&out), Some(2), "it is back");
        }
    }

    #[test]
    fn an_exchange_that_was_interrupted_between_its_steps_is_undone() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("out");
        undo_interrupted(&out).unwrap();
        results(&dir.path().join("out.earlier"), 1);
        undo_interrupted(&out).unwrap();
        assert!(!out.exists(), "the user set these results aside");
        results(&aside(&out), 2);
        undo_interrupted(&out).unwrap();
        assert_eq!(run_in(&out), Some(2));
    }

    #[test]
    fn a_link_is_followed_and_stays() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, link) = (dir.path().join("disk/out"), dir.path().join("out"));
        results(&disk, 1);
        std::os::unix::fs::symlink(&disk, &link).unwrap();
        let earlier = EarlierRun::open(&link.join("")).unwrap();
        let new = earlier.make_new_dir(|_| false).unwrap();
        assert_eq!(new, disk.canonicalize().unwrap().with_file_name("out.new"));
        results(&new, 2);
        assert!(matches!(earlier.give_way(&new), Ok(Replacement::Done { removed: Ok(()), .. })));
        assert!(link.is_symlink() && !new.exists());
        assert_eq!(run_in(&link), Some(2));
    }

    #[test]
    fn the_working_directory_is_not_replaced() {
        let refused = check_replaceable(Path::new(".")).unwrap_err();
        assert!(refused.message.ends_with("it is the working directory"), "{refused}");
    }
}
