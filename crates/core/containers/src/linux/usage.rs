//! Watches the memory and the disk of a box, which may have no control group.

use super::{LinuxError, linux_box::Confinement, on_thread};
use crate::{BoxEnd, Isolation, LimitsReached, RunningBox, helper::SHARED_MEMORY};
use disk::{Disk, RealDisk};
use protocol::{Limits, NoResult};
use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

/// A box can pass its limits for this long.
const INTERVAL: Duration = Duration::from_millis(50);
/// More than any machine has.
const MAX_MEMORY_BYTES: u64 = 1 << 50;
/// The file in which gVisor keeps all memory of its task, as `/proc` names it.
const GVISOR_MEMORY: &str = "/memfd:runsc-memory (deleted)";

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
    confinement: Confinement,
    /// The path of [`GVISOR_MEMORY`], once it is found.
    gvisor_memory: Arc<OnceLock<PathBuf>>,
    dir: PathBuf,
    bounds: Bounds,
    /// `None` if a control group tells whether the kernel has killed a process of this box.
    earlier_oom_kills: Option<u64>,
}

impl Bounds {
    /// `machine_bytes` is the memory of the machine, or zero if that is unknown.
    pub(super) fn new(limits: Limits, machine_bytes: u64, reserve_bytes: u64) -> Self {
        let mut memory_bytes = MAX_MEMORY_BYTES;
        if machine_bytes > 0 {
            memory_bytes = machine_bytes;
        }
        if limits.memory_bytes != Limits::UNLIMITED.memory_bytes {
            memory_bytes = memory_bytes.min(limits.memory_bytes);
        }
        let wall_time = Duration::from_millis(limits.wall_ms);
        Self { memory_bytes, output_bytes: limits.output_bytes, wall_time, reserve_bytes }
    }
}

impl Usage {
    pub(super) fn begin(
        running: &RunningBox,
        confinement: Confinement,
        dir: &Path,
        mut bounds: Bounds,
    ) -> io::Result<Self> {
        // Small tasks also run on a disk that is within its reserve.
        bounds.reserve_bytes = bounds.reserve_bytes.min(RealDisk.free_bytes(dir)? / 2);
        Ok(Self {
            supervisor: running.supervisor_id(),
            confinement,
            gvisor_memory: Arc::default(),
            dir: dir.into(),
            bounds,
            earlier_oom_kills: if running.has_control_group() { None } else { oom_kills() },
        })
    }

    /// Returns when the box has taken too much.
    pub(super) async fn exceeded(&self, running: &RunningBox) -> LinuxError {
        let memory = self.until_failure(|usage| {
            let reached = running.reached_limits();
            let in_group = running.memory_bytes();
            move || {
                usage.check_group(reached?)?;
                in_group?.map_or_else(|| usage.check_memory(), |bytes| usage.check_total(bytes))
            }
        });
        // Measuring many files takes long, and must not delay the other check.
        let disk = self.until_failure(|usage| move || usage.check_disk(false));
        tokio::select! {
            error = memory => error,
            error = disk => error,
        }
    }

    async fn until_failure<C>(&self, next_check: impl Fn(Self) -> C) -> LinuxError
    where
        C: FnOnce() -> Result<(), LinuxError> + Send + 'static,
    {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if let Err(error) = on_thread(next_check(self.clone())).await {
                return error;
            }
        }
    }

    /// Fails if the machine, and not the program, may have caused this end.
    pub(super) async fn check_end(&self, end: BoxEnd) -> Result<(), LinuxError> {
        self.check_group(end.reached)?;
        if end.code != 0 && self.earlier_oom_kills.is_some_and(|count| oom_kills() != Some(count)) {
            return Err(LinuxError::Stopped(NoResult::HostOutOfMemory));
        }
        let usage = self.clone();
        on_thread(move || usage.check_disk(true)).await
    }

    fn check_group(&self, reached: LimitsReached) -> Result<(), LinuxError> {
        if reached.memory {
            return Err(LinuxError::OutOfMemory(self.bounds.memory_bytes));
        }
        if reached.processes { Err(LinuxError::TooManyProcesses) } else { Ok(()) }
    }

    fn check_disk(&self, has_ended: bool) -> Result<(), LinuxError> {
        if let Some(watch) = &self.confinement.disk {
            watch.check(self.supervisor, has_ended)?;
        }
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
        if self.confinement.isolation == Isolation::Runsc {
            return self.check_total(in_files + self.gvisor_bytes(&processes));
        }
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

    /// Compares all memory of the box with its own limit, and with the share.
    fn check_total(&self, bytes: u64) -> Result<(), LinuxError> {
        let must_stop =
            self.confinement.lease.as_ref().is_some_and(|lease| lease.record_memory(bytes));
        if must_stop || bytes > self.bounds.memory_bytes {
            return Err(LinuxError::OutOfMemory(self.bounds.memory_bytes));
        }
        Ok(())
    }

    /// The memory of gVisor itself, and that of its task, which need not be mapped anywhere.
    fn gvisor_bytes(&self, processes: &[u32]) -> u64 {
        let find = || {
            let listings = processes.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd")));
            let mut files = listings.flatten().flatten().map(|entry| entry.path());
            let path = files.find(|path| {
                fs::read_link(path).is_ok_and(|target| target == Path::new(GVISOR_MEMORY))
            })?;
            Some(self.gvisor_memory.get_or_init(|| path))
        };
        let file = self.gvisor_memory.get().or_else(find).and_then(|path| fs::metadata(path).ok());
        let resident: Vec<_> = processes.iter().copied().filter_map(resident_kib).collect();
        let private_kib: u64 = resident.iter().map(|kib| kib.0).sum();
        // If the file has another name, the largest mapping of it is the best guess.
        let mapped_kib = resident.iter().map(|kib| kib.1).max().unwrap_or(0);
        (private_kib << 10) + file.map_or(mapped_kib << 10, |file| file.blocks() * 512)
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
