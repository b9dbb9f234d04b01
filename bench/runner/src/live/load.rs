//! Clients that use the nodes until the end of the run: sweeps, single tasks, and directories that
//! are stored and fetched again.

use crate::bench::process;
use anyhow::{Context as _, bail, ensure};
use fastrand::Rng;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

/// How long one command may take, in spite of the faults.
const LIMIT: Duration = Duration::from_secs(300);
/// Number of tasks of a sweep.
const TASKS: u64 = 200;
/// Number of files in a directory.
const FILES: u64 = 20;
/// Size of a file.
const FILE_BYTES: std::ops::Range<u64> = 1..200_000;
/// Maximum number of error messages to keep.
const MAX_FAILURES: usize = 200;

/// What a client does again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Workload {
    /// Runs many tasks, with the verification `2of3`.
    Sweep,
    /// Runs one task, with the verification `single`.
    Single,
    /// Stores a directory through one node, and fetches it through another one.
    Files,
}

/// The results of all clients so far.
#[derive(Default)]
pub(super) struct LoadStatistics {
    /// Number of tasks with a result.
    pub(super) tasks: AtomicU64,
    /// Tells the clients to stop.
    pub(super) ended: AtomicBool,
    /// By workload, and whether it succeeded.
    counts: Mutex<BTreeMap<(Workload, bool), u64>>,
    failures: Mutex<Vec<String>>,
}

impl LoadStatistics {
    /// How often each workload succeeded (`true`) and failed (`false`).
    pub(super) fn counts(&self) -> BTreeMap<(Workload, bool), u64> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The messages of the first errors.
    pub(super) fn failures(&self) -> Vec<String> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn record(&self, workload: Workload, result: &anyhow::Result<()>) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry((workload, result.is_ok())).or_default() += 1;
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = result
            && failures.len() < MAX_FAILURES
        {
            failures.push(format!("{workload:?}: {error:#}"));
        }
    }
}

/// A client, which runs `polity` commands.
pub(super) struct Client<'a> {
    pub(super) polity: &'a Path,
    /// Data directories of the nodes.
    pub(super) homes: &'a [PathBuf],
    pub(super) program: &'a Path,
    /// A directory that only this client uses.
    pub(super) dir: PathBuf,
    pub(super) random: Rng,
    pub(super) statistics: &'a LoadStatistics,
}

impl Client<'_> {
    /// Repeats a workload until the run ends.
    pub(super) fn run(mut self, workload: Workload) {
        while !self.statistics.ended.load(Ordering::Relaxed) {
            let result = match workload {
                Workload::Sweep => self.run_job(TASKS, "2of3"),
                Workload::Single => self.run_job(1, "single"),
                Workload::Files => self.copy_files(),
            };
            self.statistics.record(workload, &result);
        }
    }

    /// The data directory of a random node.
    fn random_home(&mut self) -> PathBuf {
        let index = self.random.u64(0..self.homes.len() as u64);
        self.homes[index as usize].clone()
    }

    fn command(&self, home: &Path, args: &[&str]) -> Command {
        let mut command = Command::new(self.polity);
        command.args(args).arg("--data").arg(home);
        command
    }

    fn run_job(&mut self, tasks: u64, verification: &str) -> anyhow::Result<()> {
        let (home, out) = (self.random_home(), self.dir.join("out"));
        let mut command = self.command(&home, &["run"]);
        command.arg(self.program).args(["--fresh", "--verify", verification, "--wait", "agreed"]);
        command.args(["--array", &tasks.to_string()]).arg("-o").arg(&out);
        let result = process::run(&self.dir, &mut command, LIMIT);
        remove_dir(&out)?;
        result?;
        self.statistics.tasks.fetch_add(tasks, Ordering::Relaxed);
        Ok(())
    }

    fn copy_files(&mut self) -> anyhow::Result<()> {
        let (from, to) = (self.random_home(), self.random_home());
        let (dir, out) = (self.dir.join("in"), self.dir.join("back"));
        fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
        let mut files = BTreeMap::new();
        for number in 0..FILES {
            let mut bytes = vec![0; self.random.u64(FILE_BYTES) as usize];
            self.random.fill(&mut bytes);
            let path = format!("{number}.bin");
            fs::write(dir.join(&path), &bytes)?;
            files.insert(path, bytes);
        }
        let result = self.put_and_get((&from, &to), (&dir, &out), &files);
        remove_dir(&out)?;
        remove_dir(&dir)?;
        result
    }

    /// Stores `dir` through the node `from`, fetches it through the node `to`, and compares all
    /// files.
    fn put_and_get(
        &self,
        (from, to): (&Path, &Path),
        (dir, out): (&Path, &Path),
        files: &BTreeMap<String, Vec<u8>>,
    ) -> anyhow::Result<()> {
        let mut put = self.command(from, &["put"]);
        let root = process::run(&self.dir, put.arg(dir), LIMIT)?.stdout.trim().to_string();
        let mut get = self.command(to, &["get", &root]);
        let result = process::run(&self.dir, get.arg("-o").arg(out), LIMIT);
        process::run(&self.dir, &mut self.command(from, &["unpin", &root]), LIMIT)?;
        result?;
        for (path, bytes) in files {
            let found = fs::read(out.join(path)).with_context(|| path.clone())?;
            ensure!(found == *bytes, "{path} of {root} came back with other content");
        }
        Ok(())
    }
}

/// Removes a directory, if it exists.
fn remove_dir(dir: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            bail!("{}: {error}", dir.display())
        }
        _ => Ok(()),
    }
}
