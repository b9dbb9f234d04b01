//! Measures what the nodes use of the machine: memory, open files, threads and disk.

use anyhow::Context as _;
use std::{fs, io, path::Path, time::Duration};

/// The usage of all nodes at one moment.
pub(super) struct Snapshot {
    /// Time since the start of the run.
    pub(super) at: Duration,
    /// By node; `None` while a node is down.
    pub(super) nodes: Vec<Option<ProcessUsage>>,
    /// Number of tasks with a result so far.
    pub(super) tasks: u64,
}

/// What a node uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ProcessUsage {
    /// Resident memory.
    pub(super) memory_bytes: u64,
    /// Number of open files and sockets.
    pub(super) files: u64,
    pub(super) threads: u64,
    /// Size of the node's directory.
    pub(super) disk_bytes: u64,
}

/// Measures a node with this process and data directory; `None` if the process does not exist.
pub(super) fn usage_of(pid: u32, data: &Path) -> anyhow::Result<Option<ProcessUsage>> {
    let Ok(status) = fs::read_to_string(format!("/proc/{pid}/status")) else { return Ok(None) };
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok())
    };
    // A zombie, which has ended but still has an entry, has no `VmRSS`.
    let Some(memory_kib) = field("VmRSS:") else { return Ok(None) };
    let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else { return Ok(None) };
    Ok(Some(ProcessUsage {
        memory_bytes: memory_kib << 10,
        files: files.count() as u64,
        threads: field("Threads:").unwrap_or_default(),
        disk_bytes: size_of(data)?,
    }))
}

/// Size of all files below a directory, in which files may appear and disappear meanwhile.
fn size_of(dir: &Path) -> anyhow::Result<u64> {
    let gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    let entries = match fs::read_dir(dir) {
        Err(error) if gone(&error) => return Ok(0),
        entries => entries.with_context(|| dir.display().to_string())?,
    };
    let mut size_bytes = 0;
    for entry in entries {
        let entry = match entry {
            Err(error) if gone(&error) => continue,
            entry => entry?,
        };
        let meta = match fs::symlink_metadata(entry.path()) {
            Err(error) if gone(&error) => continue,
            meta => meta?,
        };
        size_bytes += if meta.is_dir() { size_of(&entry.path())? } else { meta.len() };
    }
    Ok(size_bytes)
}

/// The snapshots as CSV, with one line for each node, for other tools.
pub(super) fn csv(snapshots: &[Snapshot]) -> String {
    let mut table = String::from("seconds,tasks,node,memory_bytes,files,threads,disk_bytes\n");
    for snapshot in snapshots {
        for (node, usage) in snapshot.nodes.iter().enumerate() {
            let Some(usage) = usage else { continue };
            let ProcessUsage { memory_bytes, files, threads, disk_bytes } = usage;
            let (at, tasks) = (snapshot.at.as_secs(), snapshot.tasks);
            let line =
                format!("{at},{tasks},{node},{memory_bytes},{files},{threads},{disk_bytes}\n");
            table.push_str(&line);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::{size_of, usage_of};

    #[test]
    fn only_an_existing_process_has_a_usage() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        std::fs::create_dir(dir.path().join("below")).expect("the directory is writable");
        std::fs::write(dir.path().join("below/file"), [0; 1000])
            .expect("the directory is writable");
        assert!(size_of(dir.path()).expect("the directory is readable") >= 1000);
        let usage = |pid| usage_of(pid, dir.path()).expect("the directory is readable");
        let own = usage(std::process::id()).expect("this process exists");
        assert!(own.memory_bytes > 0 && own.files > 0 && own.threads > 0);
        assert_eq!(usage(u32::MAX), None);
    }
}
