//! The directories with compiled programs, and the users that may write to them.

use super::other;
use crate::Config;
use std::{
    fs::Metadata,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Where the files are, as seen from the directory above that of the running program.
const BESIDE: [&str; 2] = ["share", "polity"];
const GROUP_WRITES: u32 = 0o020;
const OTHERS_WRITE: u32 = 0o002;
/// The group or others can enter a directory.
const STRANGERS_ENTER: u32 = 0o011;
/// Only its owner can rename a file in such a directory.
const STICKY: u32 = 0o1000;
/// In a user namespace, all users and groups from outside it have this id.
const OVERFLOW_ID: u32 = 65_534;

/// A place for compiled programs.
pub(super) enum Source {
    /// Beside this executable. Only users who can replace the executable may have write access.
    Program(PathBuf),
    /// A directory of the user of this process. Only that user and root may be able to write there.
    User(PathBuf),
}

/// A directory that no stranger can change.
pub(super) struct TrustedDirectory {
    /// Without links.
    pub(super) path: PathBuf,
    pub(super) writers: Writers,
}

/// Users trusted to write compiled programs: they can already make this process run their code.
pub(super) struct Writers {
    owners: Vec<u32>,
    group: Option<u32>,
}

impl Source {
    pub(super) fn all_of(config: &Config) -> impl Iterator<Item = Self> {
        let beside = config.executable.clone().map(Self::Program);
        beside.into_iter().chain(config.user_programs.clone().map(Self::User))
    }

    /// The directory, unchecked.
    pub(super) fn path(&self) -> PathBuf {
        match self {
            Self::Program(executable) => executable.with_file_name("..").join(BESIDE.join("/")),
            Self::User(directory) => directory.clone(),
        }
    }

    pub(super) fn check(&self) -> io::Result<TrustedDirectory> {
        match self {
            Self::Program(executable) => check_beside(executable),
            Self::User(directory) => check_of_user(directory),
        }
    }
}

fn check_beside(executable: &Path) -> io::Result<TrustedDirectory> {
    let executable = executable.canonicalize()?;
    let programs = executable.parent().ok_or(io::ErrorKind::NotFound)?;
    let writers = Writers::of(&executable.metadata()?, &programs.metadata()?);
    let mut path = programs.parent().ok_or(io::ErrorKind::NotFound)?.to_owned();
    for name in BESIDE {
        path.push(name);
        // A link could lead to a directory whose parents others can rename.
        writers.check_path(&path)?;
    }
    Ok(TrustedDirectory { path, writers })
}

/// Also checks the directories above. A user who can rename one of them could put another directory
/// of this user in its place, such as one with the results of a job.
fn check_of_user(directory: &Path) -> io::Result<TrustedDirectory> {
    let writers = Writers { owners: vec![0, rustix::process::geteuid().as_raw()], group: None };
    writers.check_path(directory)?;
    let path = directory.canonicalize()?;
    let parents: Vec<_> = path.ancestors().skip(1).collect();
    for parent in parents.into_iter().rev() {
        let about = parent.metadata()?;
        if about.mode() & STICKY == 0 || !writers.owners.contains(&about.uid()) {
            writers.check_path(parent)?;
        }
        // No other user can reach the directories below.
        if about.mode() & STRANGERS_ENTER == 0 {
            break;
        }
    }
    Ok(TrustedDirectory { path, writers })
}

impl Writers {
    /// The users who can replace a program in its directory.
    fn of(program: &Metadata, directory: &Metadata) -> Self {
        let group = (directory.mode() & GROUP_WRITES != 0).then(|| directory.gid());
        let is_known = |id: &u32| *id != OVERFLOW_ID;
        let owners = [0, program.uid(), directory.uid()].into_iter().filter(is_known).collect();
        Self { owners, group: group.filter(is_known) }
    }

    /// Checks that nobody else can change a file or directory.
    pub(super) fn check(&self, about: &Metadata) -> io::Result<()> {
        if about.is_symlink() {
            return Err(other("it is a symbolic link"));
        }
        let mode = about.mode();
        let by_group = mode & GROUP_WRITES != 0 && self.group != Some(about.gid());
        if !self.owners.contains(&about.uid()) || by_group || mode & OTHERS_WRITE != 0 {
            return Err(other("other users could have changed it"));
        }
        Ok(())
    }

    fn check_path(&self, path: &Path) -> io::Result<()> {
        let checked = self.check(&path.symlink_metadata()?);
        checked.map_err(|error| other(&format!("{}: {error}", path.display())))
    }
}
