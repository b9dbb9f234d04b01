//! A user at the home, who runs jobs with the command line and checks their results.

use super::network::Wan;
use crate::bench::{
    local_network::Node,
    process::{self, CommandOutput},
    trivial,
};
use anyhow::ensure;
use std::{
    fs::{self, File},
    io::Read as _,
    path::Path,
    process::Command,
    time::Duration,
};
use tempfile::TempDir;

/// Options that keep a job or a service away from the home.
pub(super) const OTHER_OWNERS: &str = "--owner lab1 --owner lab2 --owner lab3 --owner lab4";

pub(super) struct Client<'a> {
    home: &'a Node,
    dir: TempDir,
    /// How long one command may take.
    limit: Duration,
}

impl<'a> Client<'a> {
    /// A user with an empty working directory.
    pub(super) fn new(wan: &'a Wan) -> anyhow::Result<Self> {
        Self::at(wan.network.home())
    }

    pub(super) fn at(home: &'a Node) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir_in(home.data.with_file_name(""))?;
        Ok(Self { home, dir, limit: Duration::from_secs(300) })
    }

    /// A user who also waits through outages and compilations.
    pub(super) fn patient(wan: &'a Wan) -> anyhow::Result<Self> {
        Ok(Self { limit: Duration::from_secs(1_200), ..Self::new(wan)? })
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(super) fn command(&self, line: &str) -> Command {
        self.home.polity(&Vec::from_iter(line.split_whitespace()))
    }

    pub(super) fn execute(&self, command: &mut Command) -> anyhow::Result<CommandOutput> {
        process::run(self.dir(), command.current_dir(self.dir()), self.limit)
    }

    pub(super) fn polity(&self, line: &str) -> anyhow::Result<CommandOutput> {
        self.execute(&mut self.command(line))
    }

    /// Runs a job, and returns the time until its receipt.
    pub(super) fn run(&self, job: &str) -> anyhow::Result<Duration> {
        Ok(self.polity(&format!("run {job} --fresh --verify 2of3"))?.took)
    }

    /// Writes files of random bytes, from `00.bin` on. Returns what `checksum.wat` prints for them.
    pub(super) fn write_files(&self, count: u64, size_bytes: u64) -> anyhow::Result<Vec<u8>> {
        let mut sums = Vec::new();
        let mut bytes = vec![0; size_bytes as usize];
        for number in 0..count {
            File::open("/dev/urandom")?.read_exact(&mut bytes)?;
            fs::write(self.dir().join(format!("{number:02}.bin")), &bytes)?;
            let add = |sum: u32, byte: &u8| (sum ^ u32::from(*byte)).wrapping_mul(16_777_619);
            sums.extend(bytes.iter().fold(0, add).to_le_bytes());
        }
        Ok(sums)
    }

    /// Runs `checksum.wat`, whose tasks must print these sums.
    pub(super) fn checksums(&self, options: &str, sums: &[u8]) -> anyhow::Result<Duration> {
        trivial::write_wasm(self.dir(), "checksum", include_str!("../checksum.wat"))?;
        let took =
            self.polity(&format!("run checksum.wasm --fresh --collect sums {options}"))?.took;
        let found = fs::read(self.dir().join("sums"))?;
        // `--collect` adds a line break to a sum that looks like text.
        let counts = |byte: &&u8| **byte != b'\n';
        ensure!(found.iter().filter(counts).eq(sums.iter().filter(counts)), "a checksum is wrong");
        Ok(took)
    }

    pub(super) fn separate_inputs(&self, tasks: u64, size_bytes: u64) -> anyhow::Result<Duration> {
        let sums = self.write_files(tasks, size_bytes)?;
        self.checksums("--each *.bin --arg {} --verify 2of3", &sums)
    }

    pub(super) fn shared_input(&self, tasks: usize, size_bytes: u64) -> anyhow::Result<Duration> {
        let sums = self.write_files(1, size_bytes)?.repeat(tasks);
        self.checksums(&format!("--input 00.bin --arg 00.bin --array {tasks} --verify 2of3"), &sums)
    }

    /// Runs trivial tasks on new inputs in `in`, with their results in `out`.
    pub(super) fn small_tasks(&self, tasks: u64) -> anyhow::Result<Duration> {
        let first = fastrand::u64(..1 << 48);
        trivial::write_program(self.dir())?;
        trivial::write_inputs(&self.dir().join("in"), first..first + tasks)?;
        let took = self.run("trivial.wasm --each in/*.bin --arg {} -o out")?;
        trivial::check_outputs(&self.dir().join("out"), first..first + tasks)?;
        Ok(took)
    }

    /// Runs one task that only computes, on the nodes of other owners.
    pub(super) fn long_task(&self, rounds: u64) -> anyhow::Result<Duration> {
        let program = include_str!("spin.wat").replace("ROUNDS", &rounds.to_string());
        trivial::write_wasm(self.dir(), "spin", &program)?;
        self.run(&format!("spin.wasm {OTHER_OWNERS}"))
    }
}
