//! Shows a program under gVisor the limits of its box.
//!
//! gVisor has its own `/proc` and `/sys`, without the control group. It gives its program a machine with
//! the memory and the cores that runsc finds at its start, so runsc starts on one of the box's size.

use super::root;
use nix::{
    errno::Errno,
    sched::{CpuSet, sched_getaffinity, sched_setaffinity},
    unistd::Pid,
};
use protocol::service::Resources;
use rustix::process::{WaitId, WaitIdOptions, waitid};
use std::{
    fs, io,
    process::{Child, Command},
    time::Duration,
};

/// runsc writes this file when gVisor has counted its cores.
pub(super) const PID_FILE: &str = "/dev/shm/runsc.pid";
const MEMORY_FILE: &str = "/dev/shm/meminfo";
const THIS_THREAD: Pid = Pid::from_raw(0);
/// Polls of the file, 2 ms apart.
const START_POLLS: u32 = 30_000;
/// Passes over all threads, which may be starting further ones.
const MAX_PASSES: u32 = 100;

pub(super) fn spawn(runsc: &mut Command, limits: Resources) -> io::Result<Child> {
    fs::write(MEMORY_FILE, format!("MemTotal: {} kB\n", limits.memory_bytes >> 10))?;
    root::bind(MEMORY_FILE, "/proc/meminfo")?;
    let all = sched_getaffinity(THIS_THREAD)?;
    let mut cores: Vec<_> = (0..CpuSet::count()).filter(|it| all.is_set(*it) == Ok(true)).collect();
    // Boxes that start together should not all choose the first cores.
    let current = nix::sched::sched_getcpu()?;
    cores.sort_by_key(|core| *core < current);
    cores.truncate(limits.millicores.div_ceil(1_000).max(1) as usize);
    let mut few = CpuSet::new();
    cores.into_iter().try_for_each(|core| few.set(core))?;
    sched_setaffinity(THIS_THREAD, &few)?;
    let child = runsc.spawn()?;
    if few != all {
        wait_for_start()?;
        unpin_threads(&few, &all)?;
    }
    Ok(child)
}

fn wait_for_start() -> io::Result<()> {
    let has_ended = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    for _ in 0..START_POLLS {
        if fs::exists(PID_FILE)? || waitid(WaitId::All, has_ended)?.is_some() {
            break;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

/// The control group limits the time of a box, which may run on any core. This `/proc` lists only the box.
fn unpin_threads(few: &CpuSet, all: &CpuSet) -> io::Result<()> {
    for _ in 0..MAX_PASSES {
        // An entry has no threads if it is not a process, or has ended.
        let processes = fs::read_dir("/proc")?.flatten();
        let threads = processes.flat_map(|it| fs::read_dir(it.path().join("task"))).flatten();
        let pinned: Vec<_> = threads
            .filter_map(|it| it.ok()?.file_name().to_str()?.parse().ok().map(Pid::from_raw))
            .filter(|thread| sched_getaffinity(*thread).as_ref() == Ok(few))
            .collect();
        if pinned.is_empty() {
            break;
        }
        for thread in pinned {
            match sched_setaffinity(thread, all) {
                Ok(()) | Err(Errno::ESRCH) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}
