//! The control group of a box, in version 1 or 2 of the kernel's interface.
//!
//! In version 1 it lies below the node's own group. Version 2 allows no limits below a group with
//! processes, so there it lies beside the node's. A node that is alone in its group, as in a unit of
//! systemd, first moves one level down, so that its boxes stay within that group.

use crate::IoContext;
use protocol::service::Resources;
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

pub(crate) const MOUNT: &str = "/sys/fs/cgroup";
pub(crate) const V1_CONTROLLERS: [&str; 4] = ["memory", "cpu", "pids", "freezer"];
const V2_CONTROLLERS: [&str; 3] = ["memory", "cpu", "pids"];
/// The group into which a node moves.
const NODE_GROUP: &str = "polity-node";
const MAX_MOVE_PASSES: usize = 8;
const MAX_ANCESTORS: usize = 256;
const PERIOD_US: u64 = 100_000;
/// The kernel takes no higher limit of processes.
const MAX_PROCESSES: u64 = 4 << 20;
/// Polls of the freezer, 1 ms apart.
const FREEZE_POLLS: u32 = 5_000;

/// The groups of this process: one for each of [`V1_CONTROLLERS`], or the only one.
#[derive(Clone, Debug)]
pub(crate) struct OwnGroups(Vec<PathBuf>);

/// Removed when it is dropped, which its processes must not outlive.
#[derive(Debug)]
pub(crate) struct Cgroup {
    own: OwnGroups,
    dirs: Vec<PathBuf>,
    /// The group that bounds this one together with others.
    _above: Option<Arc<Self>>,
}

/// What the kernel has done to keep a box within its limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LimitsReached {
    /// It has killed a process.
    pub memory: bool,
    /// It has refused a new process.
    pub processes: bool,
}

impl OwnGroups {
    /// Tries to create a group, and removes those of nodes that were killed.
    pub(crate) fn find_usable() -> io::Result<Self> {
        let own = Self::find()?;
        own.create(Resources::USUAL_MOST)?;
        own.remove_abandoned().map(|()| own)
    }

    fn find() -> io::Result<Self> {
        let lines = fs::read_to_string("/proc/self/cgroup")?;
        let path_of = |controller: &str| {
            let mut fields =
                lines.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
            let (_, path) =
                fields.find(|(names, _)| names.split(',').any(|name| name == controller))?;
            Some(Path::new(MOUNT).join(controller).join(path.trim_start_matches('/')))
        };
        if let Some(groups) = V1_CONTROLLERS.into_iter().map(path_of).collect() {
            return Ok(Self(groups));
        }
        let own = path_of("").filter(|_| Path::new(MOUNT).join("cgroup.controllers").exists());
        let own = own.ok_or_else(|| io::Error::other("this machine has no control groups"))?;
        Ok(Self(vec![move_down_if_alone(own)?]))
    }

    fn is_v2(&self) -> bool {
        self.0.len() == 1
    }

    fn parents(&self) -> impl Iterator<Item = &Path> {
        self.0.iter().map(|own| {
            own.parent().filter(|it| self.is_v2() && it.starts_with(MOUNT)).unwrap_or(own)
        })
    }

    /// Removes the groups of nodes that were killed.
    fn remove_abandoned(&self) -> io::Result<()> {
        for parent in self.parents() {
            for entry in fs::read_dir(parent)? {
                let entry = entry?;
                let name = entry.file_name();
                let pid =
                    name.to_str().and_then(|it| it.strip_prefix("polity-box-")?.split('-').next());
                if pid.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
                    remove(&entry.path());
                }
            }
        }
        Ok(())
    }

    pub(crate) fn create(&self, limits: Resources) -> io::Result<Cgroup> {
        // In a slice, systemd turns off the controllers that it does not need itself.
        if self.is_v2() {
            self.parents().try_for_each(enable_controllers)?;
        }
        self.create_in(self.parents(), None, limits)
    }

    fn create_in<'a>(
        &self,
        parents: impl Iterator<Item = &'a Path>,
        above: Option<Arc<Cgroup>>,
        limits: Resources,
    ) -> io::Result<Cgroup> {
        // Several nodes can run in one process.
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let name =
            format!("polity-box-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let mut group = Cgroup { own: self.clone(), dirs: Vec::new(), _above: above };
        for parent in parents {
            let dir = parent.join(&name);
            // A node that was killed may have had the same process id.
            remove(&dir);
            fs::create_dir(&dir).context(parent.display())?;
            group.dirs.push(dir);
        }
        group.limit(limits).map(|()| group)
    }
}

impl Cgroup {
    /// The limits of this group hold for all below it together. It must have no processes itself.
    pub(crate) fn create_below(self: &Arc<Self>, limits: Resources) -> io::Result<Self> {
        if self.own.is_v2() {
            enable_controllers(&self.dirs[0])?;
        }
        self.own.create_in(self.dirs.iter().map(PathBuf::as_path), Some(self.clone()), limits)
    }

    /// A file of a controller, by its name in each version.
    fn file(&self, (v1, v2): (&str, &str)) -> PathBuf {
        match V1_CONTROLLERS.iter().position(|it| v1.starts_with(it)).filter(|_| !self.own.is_v2())
        {
            Some(at) => self.dirs[at].join(v1),
            None => self.dirs[0].join(v2),
        }
    }

    fn write(&self, names: (&str, &str), value: impl ToString) -> io::Result<()> {
        write(&self.file(names), &value.to_string())
    }

    fn limit(&self, limits: Resources) -> io::Result<()> {
        let quota = (limits.millicores.min(1 << 30) * PERIOD_US / 1_000).max(1_000);
        let is_v2 = self.own.is_v2();
        self.write(("memory.limit_in_bytes", "memory.max"), limits.memory_bytes)?;
        // A machine without swap lacks this file.
        disk::if_present(self.write(
            ("memory.memsw.limit_in_bytes", "memory.swap.max"),
            if is_v2 { 0 } else { limits.memory_bytes },
        ))?;
        self.write(("pids.max", "pids.max"), limits.processes.min(MAX_PROCESSES))?;
        match self.write(("cpu.cfs_quota_us", "cpu.max"), quota) {
            // Version 1 refuses a limit above that of the node, which holds then.
            Err(error) if !is_v2 && error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            written => written,
        }
    }

    /// Gives the group a third of the default weight, which matches [`concurrency::TASK_NICENESS`].
    pub(crate) fn lower_priority(&self) -> io::Result<()> {
        self.write(("cpu.shares", "cpu.weight"), if self.own.is_v2() { 33 } else { 335 })
    }

    /// The files to which a process with one thread writes `0` to enter the group, and to leave it.
    pub(crate) fn membership_files(&self) -> (Vec<PathBuf>, Vec<PathBuf>) {
        // Moving a thread is much faster than moving a process, for which the kernel waits for all cores.
        let name = if self.own.is_v2() { "cgroup.procs" } else { "tasks" };
        let files = |dirs: &[PathBuf]| dirs.iter().map(|dir| dir.join(name)).collect();
        (files(&self.dirs), files(&self.own.0))
    }

    /// The file and the text that freeze or thaw the group.
    pub(crate) fn freezer(&self, frozen: bool) -> (PathBuf, &'static str) {
        let texts = if self.own.is_v2() { ["0", "1"] } else { ["THAWED", "FROZEN"] };
        (self.file(("freezer.state", "cgroup.freeze")), texts[usize::from(frozen)])
    }

    /// Returns when all processes are frozen, or thawed.
    pub(crate) fn set_frozen(&self, frozen: bool) -> io::Result<()> {
        let (file, text) = self.freezer(frozen);
        for _ in 0..FREEZE_POLLS {
            write(&file, text)?;
            let state = fs::read_to_string(self.file(("freezer.state", "cgroup.events")))?;
            if !frozen || state.lines().any(|line| matches!(line, "FROZEN" | "frozen 1")) {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Err(io::Error::other("a process of the box cannot be frozen"))
    }

    /// The memory that the kernel cannot drop.
    pub(crate) fn memory_bytes(&self) -> io::Result<u64> {
        let text = fs::read_to_string(self.file(("memory.stat", "memory.stat")))?;
        let counters = text.lines().filter_map(|line| line.split_once(' '));
        // `rss` of version 1 is `anon` in version 2.
        let kept = counters.filter(|(name, _)| ["rss", "anon", "shmem"].contains(name));
        kept.map(|(_, bytes)| bytes.parse::<u64>().map_err(io::Error::other)).sum()
    }

    pub(crate) fn reached_limits(&self) -> io::Result<LimitsReached> {
        let has_counted = |names, counter: &str| {
            let text = fs::read_to_string(self.file(names))?;
            Ok::<_, io::Error>(
                text.lines()
                    .any(|line| line.strip_prefix(counter).is_some_and(|count| count != "0")),
            )
        };
        Ok(LimitsReached {
            memory: has_counted(("memory.oom_control", "memory.events"), "oom_kill ")?,
            processes: has_counted(("pids.events", "pids.events"), "max ")?,
        })
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        self.dirs.iter().for_each(|dir| remove(dir));
    }
}

/// Returns the group of version 2 in which this process is afterwards. Its descendants move with it.
fn move_down_if_alone(own: PathBuf) -> io::Result<PathBuf> {
    let members = || {
        let listed = fs::read_to_string(own.join("cgroup.procs"))?;
        io::Result::Ok(listed.lines().map(String::from).collect::<Vec<_>>())
    };
    if members()?.iter().any(|pid| is_stranger(pid))
        || own.ends_with(NODE_GROUP)
        || !lists_controllers(&own.join("cgroup.controllers"))?
    {
        return Ok(own);
    }
    let below = own.join(NODE_GROUP);
    fs::create_dir_all(&below).context(own.display())?;
    write(&below.join("cgroup.procs"), "0")?;
    // A process that has not moved yet can start further ones.
    for _ in 0..MAX_MOVE_PASSES {
        for pid in members()? {
            match write(&below.join("cgroup.procs"), &pid) {
                Err(error) if Path::new("/proc").join(&pid).exists() => return Err(error),
                _ => {}
            }
        }
    }
    Ok(below)
}

/// Whether a process exists, and is neither this one nor among its descendants.
fn is_stranger(pid: &str) -> bool {
    let parent_of = |pid: &String| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        Some(status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().to_string())
    };
    let ancestors = std::iter::successors(Some(pid.to_string()), parent_of);
    let ancestors: Vec<_> = ancestors.take(MAX_ANCESTORS).collect();
    // Each chain ends at 0, unless one of its processes has just ended.
    ancestors.last().is_some_and(|last| last == "0")
        && !ancestors.contains(&std::process::id().to_string())
}

/// Lets the groups below one of version 2 have limits.
fn enable_controllers(parent: &Path) -> io::Result<()> {
    let file = parent.join("cgroup.subtree_control");
    if lists_controllers(&file)? {
        return Ok(());
    }
    write(&file, &V2_CONTROLLERS.map(|name| format!("+{name}")).join(" "))
}

fn lists_controllers(file: &Path) -> io::Result<bool> {
    let text = fs::read_to_string(file).context(file.display())?;
    Ok(V2_CONTROLLERS.iter().all(|wanted| text.split_whitespace().any(|name| name == *wanted)))
}

/// Unlike `fs::write` this does not try to create the file.
fn write(path: &Path, text: &str) -> io::Result<()> {
    let file = fs::OpenOptions::new().write(true).open(path);
    file.and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()))
        .context(path.display())
}

fn remove(dir: &Path) {
    // If a group below cannot be listed, this one stays too, with a warning.
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove(&entry.path());
        }
    }
    if let Err(error) = disk::if_present(fs::remove_dir(dir)) {
        tracing::warn!(%error, dir = %dir.display(), "the control group of a box stays");
    }
}
