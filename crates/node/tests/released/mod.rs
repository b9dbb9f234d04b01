//! Compatibility with released versions: their data directories, results, receipts, evidence files,
//! saved jobs, and the JSON that scripts read. `d399c3e/` holds data that the release of that
//! commit wrote.
//! `f90a517/` holds the data of the next release, and its tests.

use crate::test_network;

mod background;
mod f90a517;
mod owners;

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tempfile::TempDir;
use test_network::{CommandOutput, POLITY, crate_dir};

/// The directory of the archives.
fn archives_dir() -> PathBuf {
    crate_dir().join("tests/released/d399c3e")
}

/// Unpacks these archives into a temporary directory.
fn unpacked(archives: &[&str]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for archive in archives {
        let mut tar = Command::new("tar");
        tar.arg("xJf")
            .arg(archives_dir().join(format!("{archive}.tar.xz")))
            .arg("-C")
            .arg(dir.path());
        assert!(tar.status().unwrap().success(), "{archive}: is `xz` installed?");
    }
    dir
}

/// A user whose node in the background was of the released version.
struct User {
    home: TempDir,
}

impl User {
    fn new() -> Self {
        Self { home: unpacked(&["background", "results"]) }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn polity(&self, args: &[&str]) -> CommandOutput {
        self.polity_in("", args)
    }

    /// As [`Self::polity`], in this directory below the home.
    fn polity_in(&self, directory: &str, args: &[&str]) -> CommandOutput {
        let home = self.home.path();
        let mut command = Command::new(POLITY);
        command.args(args).current_dir(home.join(directory)).stdin(Stdio::null());
        command.env("HOME", home).env("XDG_DATA_HOME", home).env("XDG_CONFIG_HOME", home);
        command.env_remove("POLITY_DATA").output().unwrap().into()
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let _stopped = self.polity(&["down", "--force"]);
    }
}

/// All files below `root`, with their relative paths.
fn files(root: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    let mut pending = vec![root.to_path_buf()];
    while let Some(directory) = pending.pop() {
        for entry in std::fs::read_dir(&directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                pending.push(path);
            } else {
                let bytes = std::fs::read(&path).unwrap();
                found.push((path.strip_prefix(root).unwrap().to_path_buf(), bytes));
            }
        }
    }
    found.sort();
    found
}
