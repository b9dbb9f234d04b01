//! Shows a program under gVisor the limits of its box.
//!
//! gVisor has its own `/proc` and `/sys`, without the control group. It gives its program a machine with
//! the memory and the cores that runsc finds at its start, so runsc starts on one of the box's size.
//! Without a control group, a borrower's box stays on those cores.

use super::{BoxPlan, root};
use crate::cores::allowed_cores;
use nix::{
    errno::Errno,
    sched::{CpuSet, sched_getaffinity, sched_setaffinity},
    unistd::Pid,
};
use rustix::process::{WaitId, WaitIdOptions, waitid};
use std::{
    fs, io,
    process::{Child, Command},
    time::Duration,
};

/// runsc writes this file when gVisor has counted its cores.
pub(super) const PID_FILE: &str = "/runsc.pid";
const MEMORY_FILE: &str = "/meminfo";
const THIS_THREAD: Pid = Pid::from_raw(0);
/// Polls of the file, 2 ms apart.
const START_POLLS: u32 = 30_000;
/// Passes over all threads, which may be starting further ones.
const MAX_PASSES: u32 = 100;

/// Keeps the caller and its children on the cores of the plan, if that names any.
pub(super) fn pin(plan: &BoxPlan) -> io::Result<()> {
    if !plan.cores.is_empty() {
        sched_setaffinity(THIS_THREAD, &set_of(&plan.cores)?)?;
    }
    Ok(())
}

/// The caller is within the wall.
pub(super) fn spawn(runsc: &mut Command, plan: &BoxPlan) -> io::Result<Child> {
    let Some(limits) = plan.limits else { return runsc.spawn() };
    // A task sees the memory of the machine, as it does without gVisor.
    if plan.linux.is_none() {
        fs::write(MEMORY_FILE, format!("MemTotal: {} kB\n", limits.memory_bytes >> 10))?;
        root::bind(MEMORY_FILE, "/proc/meminfo")?;
    }
    let mut cores = allowed_cores()?;
    let all = set_of(&cores)?;
    cores.truncate(limits.millicores.div_ceil(1_000).max(1) as usize);
    let few = set_of(&cores)?;
    sched_setaffinity(THIS_THREAD, &few)?;
    let child = runsc.spawn()?;
    if few != all {
        wait_for_start()?;
        unpin_threads(&few, &all)?;
    }
    Ok(child)
}

fn set_of(cores: &[usize]) -> io::Result<CpuSet> {
    let mut set = CpuSet::new();
    cores.iter().try_for_each(|core| set.set(*core))?;
    Ok(set)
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
