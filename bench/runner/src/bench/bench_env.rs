//! The environment that all benches share: the programs under test, temporary directories, and the
//! number of repetitions.

use super::wan::WanOptions;
use anyhow::{Context as _, ensure};
use links::Namespace;
use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;
use xtask_lib::{project::Project, steps::Steps};

/// Programs and directories for benches.
pub(crate) struct BenchEnv {
    /// The `polity` binary under test.
    pub(crate) polity: PathBuf,
    /// The directory with the builds of examples.
    pub(crate) examples: PathBuf,
    /// A directory that stays from one run to the next.
    pub(crate) cache: PathBuf,
    /// A temporary directory for the output of short commands.
    pub(crate) scratch: PathBuf,
    /// Whether benches repeat their measurements less often.
    pub(crate) quick: bool,
    /// The size of the large network in `scale` and `crowd`, if the user chose one.
    pub(crate) nodes: Option<usize>,
    /// The size of the sweep in `large`, if the user chose one.
    pub(super) tasks: Option<u64>,
    pub(super) wan: WanOptions,
    /// Ports that were given to nodes already.
    pub(crate) used_ports: RefCell<BTreeSet<u16>>,
    dir: TempDir,
    next_number: Cell<u64>,
    next_directory: Cell<u64>,
}

impl BenchEnv {
    /// Uses the release binary of the project. `dir` receives the temporary directories, and must
    /// be on a real disk.
    pub(crate) fn new(project: &Project, dir: &Path, quick: bool) -> anyhow::Result<Self> {
        let polity = project.target.join("release/polity");
        ensure!(polity.is_file(), "{} is missing; leave out --no-build", polity.display());
        Self::with_binary(polity, project, dir, quick)
    }

    /// Like [`BenchEnv::new`], with the debug builds of `polity` and the examples.
    pub(crate) fn debug(project: &Project, dir: &Path, quick: bool) -> anyhow::Result<Self> {
        let env = Self::with_binary(project.debug_polity(), project, dir, quick)?;
        Ok(Self { examples: project.target.join("debug/examples"), ..env })
    }

    /// Like [`BenchEnv::new`], with another `polity` binary.
    pub(crate) fn with_binary(
        polity: PathBuf,
        project: &Project,
        dir: &Path,
        quick: bool,
    ) -> anyhow::Result<Self> {
        let release = project.target.join("release");
        let dir = tempfile::Builder::new().prefix("polity-bench-").tempdir_in(dir);
        let dir = dir.context("cannot create a temporary directory for the bench")?;
        let scratch = dir.path().join("scratch");
        fs::create_dir(&scratch)?;
        Ok(Self {
            polity,
            examples: release.join("examples"),
            cache: project.target.join("bench"),
            scratch,
            quick,
            tasks: None,
            nodes: None,
            wan: WanOptions::default(),
            used_ports: RefCell::default(),
            dir,
            next_number: Cell::new(0),
            next_directory: Cell::new(0),
        })
    }

    /// An environment for another thread or run, with the same options and its own directories.
    pub(super) fn fork(&self) -> anyhow::Result<Self> {
        let project = Project::find()?;
        let env = Self::with_binary(self.polity.clone(), &project, self.dir.path(), self.quick)?;
        let examples = self.examples.clone();
        Ok(Self { examples, tasks: self.tasks, nodes: self.nodes, wan: self.wan.clone(), ..env })
    }

    /// Writes a script that becomes `polity` inside a namespace, with the same process id.
    pub(super) fn launcher(&self, namespace: &Namespace, polity: &Path) -> anyhow::Result<PathBuf> {
        let dir = self.new_dir("launcher")?;
        let polity = fs::canonicalize(polity).with_context(|| polity.display().to_string())?;
        symlink(polity, dir.join("polity"))?;
        let filter = r#"export POLITY_LOG="${POLITY_LOG:-${RUST_LOG:+warn,$RUST_LOG}}""#;
        let line = format!(r#"exec {} "${{0%/*}}/polity" "$@""#, namespace.prefix());
        fs::write(dir.join("text"), format!("#!/bin/sh\n{filter}\n{line}\n"))?;
        // A file that this process writes cannot run while another thread's child has it open.
        let mut install = Command::new("install");
        let status = install.args(["text", "enter"]).current_dir(&dir).status()?;
        ensure!(status.success(), "install: {status}");
        Ok(dir.join("enter"))
    }

    /// Creates a temporary directory.
    pub(crate) fn new_dir(&self, name: &str) -> anyhow::Result<PathBuf> {
        let path = self.unused_path(name);
        fs::create_dir_all(&path).with_context(|| path.display().to_string())?;
        Ok(path)
    }

    /// A temporary path that does not exist yet.
    pub(crate) fn unused_path(&self, name: &str) -> PathBuf {
        let number = self.next_directory.get();
        self.next_directory.set(number + 1);
        self.dir.path().join(format!("{name}-{number}"))
    }

    /// Numbers of trivial inputs that no task of this run had before.
    pub(crate) fn unused_numbers(&self, count: u64) -> std::ops::Range<u64> {
        let first = self.next_number.get();
        self.next_number.set(first + count);
        first..first + count
    }

    /// `quick` with the option `--quick`, else `full`.
    pub(crate) fn full_or_quick(&self, full: u64, quick: u64) -> u64 {
        if self.quick { quick } else { full }
    }

    /// Copies the logs of all nodes so far into a directory that stays, and returns it.
    pub(crate) fn keep_logs(&self, bench: &str) -> anyhow::Result<PathBuf> {
        let kept = self.cache.join("logs").join(bench);
        fs::create_dir_all(&kept)?;
        // Subdirectories stay: each row of `wan` replaces its own logs.
        for old in fs::read_dir(&kept)? {
            let old = old?.path();
            if old.is_file() {
                fs::remove_file(old)?;
            }
        }
        for dir in fs::read_dir(self.dir.path())? {
            let dir = dir?;
            if !dir.file_type()?.is_dir() {
                continue;
            }
            for file in fs::read_dir(dir.path())? {
                let file = file?;
                let name = format!("{}-{}", dir.file_name().display(), file.file_name().display());
                if name.ends_with(".log") {
                    fs::copy(file.path(), kept.join(name))?;
                }
            }
        }
        Ok(kept)
    }

    /// An interpreter or a model program, in the place where `polity` looks for it.
    pub(super) fn installed(&self, name: &str) -> PathBuf {
        self.polity.with_file_name("../share/polity").join(name)
    }

    pub(super) fn require_python(&self) -> anyhow::Result<()> {
        let path = self.installed("python.wasm");
        ensure!(path.is_file(), "{} is missing; run: cargo xtask python", path.display());
        Ok(())
    }

    /// The build of an example.
    pub(crate) fn example(&self, name: &str) -> anyhow::Result<PathBuf> {
        let path = self.examples.join(name);
        ensure!(path.is_file(), "{} is missing; leave out --no-build", path.display());
        Ok(path)
    }
}

/// Builds `polity` and some examples, given as `(package, example)`, in release mode.
pub(crate) fn build_binaries(
    steps: &mut Steps,
    examples: impl Iterator<Item = (&'static str, &'static str)>,
) -> anyhow::Result<()> {
    let mut polity = steps.cargo("build --locked --release --package polity --bin polity");
    steps.run("polity, release", &mut polity)?;
    let examples: Vec<_> = examples.collect();
    if examples.is_empty() {
        return Ok(());
    }
    // In one command the examples share their libraries.
    let mut build = steps.cargo("build --locked --release");
    for (package, example) in examples {
        build.args(["--package", package, "--example", example]);
    }
    steps.run("examples, release", &mut build)
}
