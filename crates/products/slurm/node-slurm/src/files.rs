//! The files that a node shares with its allocations, and the batch script that reads them.
//!
//! Slurm stores the script, arguments and environment of a job, and may show them to others.
//! So the worker's secrets are in a private directory, which the job deletes when it starts.

use crate::{allocation::job_name, commands::last_lines, worker::WorkerConfig};
use api::JoinLine;
use data_dir::DataDir;
use disk::{Disk, RealDisk, if_present};
use identity::PublicKey;
use offline::text::shell_quote;
use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

const LOG_END_BYTES: u64 = 4_096;
const GROUP_WRITE: u32 = 0o020;
const OTHERS_WRITE: u32 = 0o002;
/// Users cannot rename each other's files in a directory with this bit.
const STICKY: u32 = 0o1000;

/// Creates the directory of an allocator. Write access lets a user run programs in its jobs.
pub(crate) fn create_directory(directory: &str) -> io::Result<()> {
    RealDisk.make_dir(Path::new(directory))?;
    let metadata = fs::symlink_metadata(directory)?;
    if !metadata.is_dir() || metadata.mode() & (GROUP_WRITE | OTHERS_WRITE) != 0 {
        return Err(io::Error::other("it is a link, or other users can write there"));
    }
    let parent = disk::parent_dir(Path::new(directory));
    let owners = [metadata.uid(), fs::symlink_metadata(parent)?.uid()];
    let shared_mode = fs::metadata(disk::parent_dir(parent))?.mode();
    // Slurm runs only on Linux, where this directory belongs to the user of the process.
    let user = fs::metadata("/proc/self")?.uid();
    if is_replaceable(user, owners, shared_mode) {
        return Err(io::Error::other(format!(
            "another user owns it or {}, or anybody can rename that directory",
            parent.display()
        )));
    }
    Ok(())
}

/// `owners` are those of a directory and its parent. In a shared directory, another user can create
/// the parent first, because its name is derived from the node's key.
fn is_replaceable(user: u32, owners: [u32; 2], shared_mode: u32) -> bool {
    owners.iter().any(|owner| ![0, user].contains(owner))
        || shared_mode & (OTHERS_WRITE | STICKY) == OTHERS_WRITE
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

    /// Writes the initial content of the worker's data directory.
    pub(crate) fn write(
        &self,
        seed: [u8; 32],
        line: &JoinLine,
        config: &WorkerConfig,
    ) -> anyhow::Result<()> {
        // Scratch file systems delete old files.
        create_directory(self.directory)?;
        let secrets = self.secrets();
        DataDir::at(&secrets).node_key_or_new(seed)?;
        RealDisk.replace(&secrets, "config.toml", config.to_toml().as_bytes())?;
        Ok(RealDisk.replace(&secrets, "invitation", line.to_string().as_bytes())?)
    }

    /// Every warning stops the worker. The shell waits for it, and then deletes the data.
    ///
    /// The first signal of a preemption, and `--signal` without `B:`, reach only job steps. So an
    /// idle step passes them on. The worker is not a step itself, because `srun` would bind it to
    /// the processors of one task, and a site where `srun` fails would get no workers.
    pub(crate) fn script(&self, program: &Path) -> String {
        let secrets = shell_quote(&self.secrets().to_string_lossy());
        let program = shell_quote(&program.to_string_lossy());
        format!(
            r#"#!/bin/sh
set -e
umask 077
data=$(mktemp -d "${{TMPDIR:-/tmp}}/polity.XXXXXXXX")
trap 'rm -rf "$data"' EXIT
warnings='HUP INT TERM USR1 USR2 URG XCPU'
trap exit $warnings
cp {secrets}/* "$data"
rm -r {secrets}
{program} up --data "$data" --join "@$data/invitation" &
worker=$!
set +e
trap 'kill $worker' $warnings
relay="trap 'kill $worker' $warnings; while kill -0 $worker; do sleep 1; done"
{{
    error=$(srun --ntasks=1 --mpi=none --cpu-bind=none --job-name=warnings /bin/sh -c "$relay" 2>&1) ||
        {{ kill -0 $worker 2>/dev/null && echo "no step passes on the warnings of Slurm: $error"; }}
}} &
# A signal interrupts the wait.
while wait $worker; status=$?; [ $status -gt 128 ] && kill -0 $worker 2>/dev/null; do :; done
exit $status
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_another_user_could_replace_is_refused() {
        let (user, other) = (1_000, 1_001);
        for shared_mode in [0o755, 0o2770, 0o1777] {
            assert!(!is_replaceable(user, [user, user], shared_mode));
            assert!(!is_replaceable(user, [user, 0], shared_mode));
            assert!(is_replaceable(user, [user, other], shared_mode));
            assert!(is_replaceable(user, [other, user], shared_mode));
        }
        assert!(is_replaceable(user, [user, user], 0o777));
    }
}
