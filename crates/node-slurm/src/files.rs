//! The files that a node shares with its allocations, and the batch script that reads them.
//!
//! Slurm stores the script, the arguments and the environment of a job, and may show them to others.
//! So the worker's secrets are in a private directory, which the job deletes when it starts.

use crate::{allocation::job_name, commands::last_lines, worker::WorkerConfig};
use api::JoinLine;
use client::{data::DataDir, text::shell_quote};
use disk::{Disk, RealDisk, if_present};
use identity::PublicKey;
use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

const LOG_END_BYTES: u64 = 4_096;

/// Creates the directory of an allocator. Whoever can write there can run programs in its jobs.
pub(crate) fn make_directory(directory: &str) -> io::Result<()> {
    RealDisk.make_dir(Path::new(directory))?;
    let metadata = fs::symlink_metadata(directory)?;
    if !metadata.is_dir() || metadata.permissions().mode() & 0o022 != 0 {
        return Err(io::Error::other("it is a link, or other users can write there"));
    }
    Ok(())
}

/// The files of one worker.
pub(crate) struct WorkerFiles<'a> {
    directory: &'a str,
    name: String,
}

impl<'a> WorkerFiles<'a> {
    pub(crate) fn of(directory: &'a str, node: &PublicKey) -> Self {
        Self { directory, name: job_name(node) }
    }

    fn secrets(&self) -> PathBuf {
        Path::new(self.directory).join(&self.name)
    }

    fn log(&self) -> PathBuf {
        self.secrets().with_extension("log")
    }

    /// Writes the first content of the worker's data directory.
    pub(crate) fn write(
        &self,
        seed: [u8; 32],
        line: &JoinLine,
        config: &WorkerConfig,
    ) -> anyhow::Result<()> {
        // Scratch file systems delete what is old.
        make_directory(self.directory)?;
        let secrets = self.secrets();
        DataDir::at(&secrets).node_key_or_new(seed)?;
        RealDisk.replace(&secrets, "config.toml", config.to_toml().as_bytes())?;
        Ok(RealDisk.replace(&secrets, "invitation", line.to_string().as_bytes())?)
    }

    /// Slurm sends SIGTERM to the shell and the worker. The shell waits, and then deletes the data.
    pub(crate) fn script(&self, program: &Path) -> String {
        let secrets = shell_quote(&self.secrets().to_string_lossy());
        let program = shell_quote(&program.to_string_lossy());
        format!(
            r#"#!/bin/sh
set -e
umask 077
data=$(mktemp -d "${{TMPDIR:-/tmp}}/polity.XXXXXXXX")
trap 'rm -rf "$data"' EXIT
trap : TERM
cp {secrets}/* "$data"
rm -r {secrets}
{program} up --data "$data" --join "@$data/invitation"
"#
        )
    }

    /// A sentence with the end of the log, for the message about a failure.
    pub(crate) fn describe_log(&self) -> String {
        let path = self.log();
        let read = || -> io::Result<Vec<u8>> {
            let (mut file, mut end) = (File::open(&path)?, Vec::new());
            let start = file.metadata()?.len().saturating_sub(LOG_END_BYTES);
            file.seek(SeekFrom::Start(start))?;
            file.take(LOG_END_BYTES).read_to_end(&mut end)?;
            Ok(end)
        };
        match if_present(read()) {
            Ok(Some(end)) => {
                let end = last_lines(&String::from_utf8_lossy(&end));
                format!("{} ends with: {end}", path.display())
            }
            Ok(None) => format!(
                "It wrote no log. If the compute nodes cannot see {}, use --shared-dir",
                self.directory
            ),
            Err(error) => format!("{} cannot be read: {error}", path.display()),
        }
    }

    pub(crate) fn remove_secrets(&self) -> io::Result<()> {
        if_present(fs::remove_dir_all(self.secrets())).map(drop)
    }

    pub(crate) fn remove_log(&self) -> io::Result<()> {
        if_present(fs::remove_file(self.log())).map(drop)
    }
}
