//! Watches the memory and the disk of a box that has no control group.

use super::{LinuxError, LinuxMachine, on_thread};
use crate::helper::SHARED_MEMORY;
use disk::{Disk, RealDisk};
use protocol::{Limits, NoResult};
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

/// A box can pass its limits for this long.
const INTERVAL: Duration = Duration::from_millis(50);
/// More than any machine has.
const MAX_MEMORY_BYTES: u64 = 1 << 50;

#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) memory_bytes: u64,
    pub(super) output_bytes: u64,
    pub(super) wall_time: Duration,
    /// The space that stays free on the disk.
    reserve_bytes: u64,
}

#[derive(Clone)]
pub(super) struct Usage {
    supervisor: u32,
    dir: PathBuf,
    bounds: Bounds,
    earlier_oom_kills: Option<u64>,
}

impl Bounds {
    pub(super) fn new(limits: Limits, machine: &LinuxMachine, reserve_bytes: u64) -> Self {
        let mut memory_bytes = MAX_MEMORY_BYTES;
        if machine.memory_bytes > 0 {
            memory_bytes = machine.memory_bytes;
        }
        if limits.memory_bytes != Limits::UNLIMITED.memory_bytes {
            memory_bytes = memory_bytes.min(limits.memory_bytes);
        }
        let wall_time = Duration::from_millis(limits.wall_ms);
        Self { memory_bytes, output_bytes: limits.output_bytes, wall_time, reserve_bytes }
    }
}

impl Usage {
    pub(super) fn begin(supervisor: u32, dir: &Path, mut bounds: Bounds) -> io::Result<Self> {
        // Small tasks also run on a disk that is within its reserve.
        bounds.reserve_bytes = bounds.reserve_bytes.min(RealDisk.free_bytes(dir)? / 2);
        Ok(Self { supervisor, dir: dir.into(), bounds, earlier_oom_kills: oom_kills() })
    }

    /// Returns when the box has taken too much.
    pub(super) async fn exceeded(&self) -> LinuxError {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let usage = self.clone();
            let check = move || usage.check_memory().and_then(|()| usage.check_disk());
            if let Err(error) = on_thread(check).await {
                return error;
            }
        }
    }

    /// Fails if the machine, and not the program, may have caused this end.
    pub(super) fn check_end(&self, code: u8) -> Result<(), LinuxError> {
        if code != 0 && oom_kills() != self.earlier_oom_kills {
            return Err(LinuxError::Stopped(NoResult::HostOutOfMemory));
        }
        self.check_disk()
    }

    fn check_disk(&self) -> Result<(), LinuxError> {
        let is_full = RealDisk.free_bytes(&self.dir)? < self.bounds.reserve_bytes
            || disk::is_exhausted(&self.dir);
        if is_full { Err(LinuxError::DiskFull(self.dir.clone())) } else { Ok(()) }
    }

    /// Mapped files do not count, because the kernel can drop their pages.
    fn check_memory(&self) -> Result<(), LinuxError> {
        let processes = descendants(self.supervisor);
        let in_files =
            rustix::fs::statvfs(format!("/proc/{}/root{SHARED_MEMORY}", self.supervisor))
                .map_or(0, |found| (found.f_blocks - found.f_bfree) * found.f_frsize);
        let exceeds = |measure: fn(u32) -> Option<(u64, u64)>| {
            let (private, shared) = (processes.iter().copied().filter_map(measure))
                .fold((0, 0), |sum, kib| (sum.0 + (kib.0 << 10), sum.1 + (kib.1 << 10)));
            private + in_files.max(shared) > self.bounds.memory_bytes
        };
        // The first sum is quick, but counts the common pages of forked workers many times.
        if exceeds(resident_kib) && exceeds(proportional_kib) {
            return Err(LinuxError::OutOfMemory(self.bounds.memory_bytes));
        }
        Ok(())
    }
}

/// A process that ends meanwhile has neither children nor memory.
fn descendants(top: u32) -> Vec<u32> {
    let mut found = Vec::new();
    let mut waiting = vec![top];
    while let Some(pid) = waiting.pop() {
        for thread in fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            for child in children.split_whitespace().filter_map(|child| child.parse().ok()) {
                found.push(child);
                waiting.push(child);
            }
        }
    }
    found
}

/// The private and the shared memory of a process.
fn resident_kib(pid: u32) -> Option<(u64, u64)> {
    let status = fs::read(format!("/proc/{pid}/status")).ok()?;
    let text = String::from_utf8_lossy(&status);
    field(&text, "RssAnon:").zip(field(&text, "RssShmem:"))
}

fn proportional_kib(pid: u32) -> Option<(u64, u64)> {
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap_or_default();
    field(&text, "Pss_Anon:").zip(field(&text, "Pss_Shmem:")).or_else(|| resident_kib(pid))
}

/// How many processes the kernel has killed for their memory, on the whole machine.
fn oom_kills() -> Option<u64> {
    field(&fs::read_to_string("/proc/vmstat").ok()?, "oom_kill ")
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}
