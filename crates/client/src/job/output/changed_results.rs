//! Keeps results that the user changed when a command writes them again.

use super::written_files::DirContent;
use crate::failure::Failure;
use concurrency::lock;
use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Mutex, OnceLock},
};

/// The results in one output directory that are in the way of new ones.
#[derive(Debug, Default)]
pub(super) struct ChangedResults {
    /// Files that the user added or changed, sorted. Finding them reads the whole directory, so
    /// that happens only when a result differs from what it should be.
    users: OnceLock<Vec<PathBuf>>,
    /// The new paths of those that were kept.
    kept: Mutex<Vec<PathBuf>>,
}

impl ChangedResults {
    /// Gives the file at `below` in `dir` a name that no other file has, such as `a.csv.before`, if
    /// its content is the user's.
    pub(super) fn keep(&self, dir: &Path, below: &Path) -> Result<(), Failure> {
        let path = dir.join(below);
        if !path.is_file() {
            return Ok(());
        }
        let users = match self.users.get() {
            Some(users) => users,
            None => {
                let found = DirContent::of(dir)?.users;
                self.users.get_or_init(|| found)
            }
        };
        if users.binary_search_by(|user| user.as_path().cmp(below)).is_err() {
            return Ok(());
        }
        let free = (1..).map(|number: u64| {
            let mut name = below.as_os_str().to_owned();
            name.push(if number == 1 { ".before".into() } else { format!(".before-{number}") });
            PathBuf::from(name)
        });
        let mut free = free.filter(|below| !dir.join(below).exists());
        let kept = free.next().expect("the numbers do not end");
        fs::rename(&path, dir.join(&kept)).map_err(|error| Failure::file(&path, &error))?;
        lock(&self.kept).push(kept);
        Ok(())
    }

    pub(super) fn kept(&self) -> Vec<PathBuf> {
        lock(&self.kept).clone()
    }
}
