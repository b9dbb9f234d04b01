//! Compatibility with released versions: their data directories, results, receipts, evidence files,
//! saved jobs, and the JSON that scripts read. `d399c3e/` holds data that the release of that
//! commit wrote.
//! Each other directory holds the data of a later release, and its tests.

use crate::test_network;

mod background;
mod f90a517;
mod owners;
mod rust_paths;
mod shapes;
mod v118a127;
mod v74de154;
mod v7dd813f;

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tempfile::TempDir;
use test_network::{CommandOutput, POLITY, crate_dir, namespace::Namespace};

/// Where the releases wrote their data. Flows, tiers and datasets have stored this path.
const ORIGINAL_DIR: &str = "/tmp/released";

/// The directory of the archives.
fn archives_dir() -> PathBuf {
    crate_dir().join("tests/released/d399c3e")
}

/// The default filter of newer Pythons would drop the modes of directories.
const UNPACK: &str = "import sys, tarfile
archive = tarfile.open(sys.argv[1])
archive.extraction_filter = lambda member, _: member
archive.extractall(sys.argv[2])";

/// Unpacks these archives into a temporary directory.
fn unpacked(archives: &[&str]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for archive in archives {
        // The quick tests can count on Python, but not on `xz`.
        let mut tar = Command::new("python3");
        tar.args(["-c", UNPACK]);
        tar.arg(archives_dir().join(format!("{archive}.tar.xz"))).arg(dir.path());
        assert!(tar.status().unwrap().success(), "{archive}");
    }
    dir
}

/// A user whose node in the background was of the released version.
struct User {
    namespace: Option<Namespace>,
    home: TempDir,
}

impl User {
    fn new() -> Self {
        Self::at(unpacked(&["background", "results"]))
    }

    fn at(home: TempDir) -> Self {
        Self { namespace: None, home }
    }

    /// A user whose commands all run in [`ORIGINAL_DIR`], which shows the home.
    fn in_original_dir(home: TempDir) -> Self {
        Self { namespace: Some(Namespace::with_alias(home.path(), ORIGINAL_DIR)), home }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn polity(&self, args: &[&str]) -> CommandOutput {
        self.command(args).output().unwrap().into()
    }

    /// As [`Self::polity`], with arguments that are separated by spaces.
    fn run(&self, line: &str) -> CommandOutput {
        self.polity(&line.split(' ').collect::<Vec<_>>())
    }

    /// As [`Self::polity`], in this directory below the home.
    fn polity_in(&self, directory: &str, args: &[&str]) -> CommandOutput {
        self.command(args).current_dir(self.path(directory)).output().unwrap().into()
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = match &self.namespace {
            Some(namespace) => namespace.prefix().command(POLITY),
            None => Command::new(POLITY),
        };
        command.args(args).current_dir(self.home.path());
        set_home(&mut command, self.home.path());
        command
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let _stopped = self.polity(&["down", "--force"]);
    }
}

/// Makes a command use only the data and the settings in `home`.
fn set_home<'a>(command: &'a mut Command, home: &Path) -> &'a mut Command {
    command.env("HOME", home).env("XDG_DATA_HOME", home).env("XDG_CONFIG_HOME", home);
    command.env_remove("POLITY_DATA").stdin(Stdio::null())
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
