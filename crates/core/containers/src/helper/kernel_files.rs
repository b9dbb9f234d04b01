//! What a box sees of `/proc` and `/sys`: its own processes and limits, and little of the machine.

use super::root::{self, Root, path_of};
use crate::{
    IoContext,
    cgroup::{MOUNT, V1_CONTROLLERS},
};
use nix::mount::{MsFlags, mount};
use std::{fs, io};

/// These describe the machine, in every namespace.
pub(super) const MASKED: [&str; 11] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/key-users",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
];
pub(super) const READ_ONLY: [&str; 5] =
    ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];
const FLAGS: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV).union(MsFlags::MS_NOEXEC);
/// Java ignores all limits of version 1 unless these are mounted too.
const EXPECTED_CONTROLLERS: [&str; 2] = ["cpuacct", "cpuset"];

pub(super) fn mount_proc(path: &str) -> io::Result<()> {
    mount(Some("proc"), path, Some("proc"), FLAGS, None::<&str>).context("no /proc")
}

pub(super) fn protect_proc() -> io::Result<()> {
    for path in MASKED {
        match disk::if_present(fs::metadata(path))? {
            Some(found) if found.is_dir() => mount_read_only("tmpfs", path, "").context(path)?,
            Some(_) => root::bind("/dev/null", path).context(path)?,
            None => {}
        }
    }
    for path in READ_ONLY {
        if disk::if_present(root::bind(path, path)).context(path)?.is_some() {
            root::restrict(path, FLAGS | MsFlags::MS_RDONLY).context(path)?;
        }
    }
    Ok(())
}

/// Mounts the control group of the box, by which runtimes size their heaps and thread pools. The caller has
/// made a cgroup namespace within that group.
pub(super) fn mount_control_group() -> io::Result<()> {
    let root = Root::open()?;
    let mount_at = |kind: &str, path: &str, options: &str| {
        mount_read_only(kind, &path_of(&root.directory(path)?), options).context(path)
    };
    let lines = fs::read_to_string("/proc/self/cgroup")?;
    let hierarchies: Vec<_> = lines.lines().filter_map(|line| line.split(':').nth(1)).collect();
    let has_any = |names: &str, wanted: &[&str]| names.split(',').any(|it| wanted.contains(&it));
    if !hierarchies.iter().any(|names| has_any(names, &["memory"])) {
        return mount_at("cgroup2", MOUNT, "");
    }
    // .NET recognises version 1 by the type of this file system.
    root::mount_memory(&path_of(&root.directory(MOUNT)?), None, 0o755)?;
    for names in hierarchies {
        let is_own = has_any(names, &V1_CONTROLLERS);
        if !is_own && !has_any(names, &EXPECTED_CONTROLLERS) {
            continue;
        }
        for name in names.split(',') {
            let path = format!("{MOUNT}/{name}");
            mount_at("cgroup", &path, names)?;
            // The box shares this group with its node, so it sees the mount and not its content.
            if !is_own {
                mount_at("tmpfs", &path, "")?;
            }
        }
    }
    root::restrict(&path_of(&root.directory(MOUNT)?), FLAGS | MsFlags::MS_RDONLY)
}

fn mount_read_only(kind: &str, path: &str, options: &str) -> nix::Result<()> {
    mount(Some(kind), path, Some(kind), FLAGS | MsFlags::MS_RDONLY, Some(options))
}
