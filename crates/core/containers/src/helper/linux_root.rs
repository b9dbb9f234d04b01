//! Builds the root file system of a Linux task or an image task, and fixes what its processes inherit.
//!
//! The root of a Linux task is a read-only file system in memory, and that of an image task an overlay
//! on its image. The node chooses all paths, so no link of a package or a task is followed here.

use super::{
    root::{self, PLAIN, ROOT, Root, STAGE, STDIN, path_of},
    seccomp,
};
use crate::{
    IoContext, Isolation,
    linux::{FILE_SECONDS, traced_calls},
    state,
};
use nix::{
    mount::{MsFlags, mount},
    sys::personality::{self, Persona},
};
use protocol::linux::WORKING_DIR;
use rustix::{
    fs::{Mode, OFlags, Timespec, XattrFlags},
    process::{Resource, Rlimit, getrlimit, setrlimit},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io, mem,
    os::{fd::OwnedFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
    process::Command,
};
use tokio::signal::unix::{SignalKind, signal};

pub(crate) const SHARED_MEMORY: &str = "/dev/shm/shared";
/// In [`LinuxRoot::layers`]: the inputs at their places, and what the task makes of them.
pub(crate) const LOWER: &str = "lower";
pub(crate) const UPPER: &str = "upper";
/// The limit of the stack moves all mappings of a process.
pub(super) const STACK_BYTES: u64 = 8 << 20;
/// The kernel's default for the hard limit.
pub(super) const OPEN_FILES: u64 = 4_096;
/// As in `preload/file_times.c`.
const CHOSEN_MARK_NS: i64 = 999_999_937;
/// The directories of an image that the node covers. A link in their place could lead anywhere.
const MOUNT_POINTS: [&str; 6] = ["dev", "in", "out", "proc", "sys", "tmp"];

/// All keys are absolute paths in the box.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LinuxRoot {
    /// An unpacked image. The task's changes to it go to `layers`.
    pub(crate) image: Option<PathBuf>,
    pub(crate) files: BTreeMap<String, Vec<u8>>,
    /// Those of `files` that are programs.
    pub(crate) executables: Vec<String>,
    pub(crate) links: BTreeMap<String, String>,
    pub(crate) mounts: BTreeMap<String, Mount>,
    /// Files of `/proc`, and those of `files` that replace them.
    pub(crate) covered: BTreeMap<String, String>,
    /// The directory on the disk from which the working directory is made.
    pub(crate) layers: Option<PathBuf>,
    /// Whether the task works on copies of its inputs even where an overlay is possible.
    pub(crate) copies_inputs: bool,
    pub(crate) stdin: Option<PathBuf>,
    /// The file in the box that receives the command's stdout.
    pub(crate) stdout: Option<PathBuf>,
    pub(crate) is_traced: bool,
    /// Under gVisor, the command waits until the monotonic clock has reached this.
    pub(crate) uptime_seconds: u32,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Mount {
    ReadOnly(PathBuf),
    Writable(PathBuf),
}

/// The files of the machine, which the user of the box could not reach by their paths.
pub(super) struct LinuxSources {
    image: Option<OwnedFd>,
    mounts: Vec<OwnedFd>,
    layers: Option<OwnedFd>,
    stdin: OwnedFd,
}

impl LinuxRoot {
    pub(super) fn open_sources(&self) -> io::Result<LinuxSources> {
        root::make_mounts_private()?;
        let open = |path: &Path| {
            rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())
                .context(path.display())
        };
        let mounts =
            self.mounts.values().map(|(Mount::ReadOnly(path) | Mount::Writable(path))| open(path));
        Ok(LinuxSources {
            image: self.image.as_deref().map(open).transpose()?,
            mounts: mounts.collect::<io::Result<_>>()?,
            layers: self.layers.as_deref().map(open).transpose()?,
            stdin: open(self.stdin.as_deref().unwrap_or("/dev/null".as_ref()))?,
        })
    }

    /// Empties `files`, which the init does not need.
    pub(super) fn build(
        &mut self,
        sources: &LinuxSources,
        shared_bytes: u64,
        isolation: Isolation,
    ) -> io::Result<()> {
        rustix::process::umask(Mode::from_raw_mode(0o022));
        root::mount_memory(STAGE, None, 0o700)?;
        File::create_new(STDIN)?;
        root::bind(&path_of(&sources.stdin), STDIN)?;
        let flags = if self.stdin.is_some() { PLAIN } else { MsFlags::MS_NOSUID };
        root::restrict(STDIN, flags | MsFlags::MS_RDONLY)?;
        [ROOT, SHARED_MEMORY].into_iter().try_for_each(fs::create_dir)?;
        root::mount_memory(SHARED_MEMORY, Some(shared_bytes), 0o1777)?;
        match sources.image.as_ref().zip(sources.layers.as_ref()) {
            Some((image, layers)) => mount_image(&path_of(image), &path_of(layers))?,
            None => root::mount_memory(ROOT, None, 0o755)?,
        }
        let root = Root::open()?;
        root.directory("/proc")?;
        root.add_devices(SHARED_MEMORY, Isolation::Builtin)?;
        // Under root without other ids, the task owns these files of the machine.
        for name in root::DEVICES.into_iter().chain(["tty"]) {
            root::restrict(&format!("{ROOT}/dev/{name}"), MsFlags::MS_NOSUID | MsFlags::MS_RDONLY)?;
        }
        for (path, bytes) in mem::take(&mut self.files) {
            root.write_file(&path, &bytes)?;
        }
        for path in &self.executables {
            rustix::fs::chmod(format!("{ROOT}{path}"), Mode::from_raw_mode(0o755))?;
        }
        if isolation == Isolation::Runsc {
            // runsc mounts over these, and cannot create them in a read-only root.
            root.directory("/sys")?;
            root.directory("/tmp")?;
            self.covered.keys().try_for_each(|path| root.write_file(path, b""))?;
        }
        for (path, target) in &self.links {
            let (dir, name) = root.vacate(path)?;
            rustix::fs::symlinkat(target, dir, name).context(path)?;
        }
        for ((path, mount), source) in self.mounts.iter().zip(&sources.mounts) {
            match mount {
                Mount::ReadOnly(_) => root.bind_read_only(source, path)?,
                Mount::Writable(_) => root.bind(&path_of(source), path, MsFlags::empty())?,
            }
        }
        if let Some(layers) = &sources.layers {
            self.mount_working_dir(&root, &path_of(layers))?;
        }
        if self.image.is_some() {
            return root.complete_etc();
        }
        if isolation == Isolation::Runsc {
            mark_as_system(ROOT.as_ref(), fs::metadata(ROOT)?.dev())?;
        }
        root::restrict(ROOT, PLAIN | MsFlags::MS_RDONLY)
    }

    fn mount_working_dir(&self, root: &Root, layers: &str) -> io::Result<()> {
        let [lower, upper, work] = [LOWER, UPPER, "work"].map(|name| format!("{layers}/{name}"));
        [&upper, &work].into_iter().try_for_each(fs::create_dir)?;
        // An overlay shows the time of this directory, and a copy has that of the inputs.
        File::open(&upper)?.set_modified(fs::metadata(&lower)?.modified()?)?;
        let target = root.directory(WORKING_DIR)?;
        if !self.copies_inputs
            && keeps_attributes(&work)
            && mount_overlay(&lower, &upper, &work, &path_of(&target)).is_ok()
        {
            return Ok(());
        }
        state::copy_tree(lower.as_ref(), upper.as_ref())?;
        root.bind(&upper, WORKING_DIR, MsFlags::empty())
    }

    /// The init calls this within the new root.
    pub(super) fn prepare_process(&self) -> io::Result<()> {
        for (path, file) in &self.covered {
            disk::if_present(root::bind(file, path)).context(path)?;
        }
        prefer_for_oom_kill()?;
        personality::set(Persona::ADDR_NO_RANDOMIZE).context("addresses stay random")?;
        let stack = Rlimit { current: Some(STACK_BYTES), ..getrlimit(Resource::Stack) };
        setrlimit(Resource::Stack, stack).context("'ulimit -Hs' is below 8192")?;
        let files = getrlimit(Resource::Nofile).maximum.map(|most| most.min(OPEN_FILES));
        Ok(setrlimit(Resource::Nofile, Rlimit { current: files, maximum: files })?)
    }

    /// The init calls this last.
    pub(super) fn prepare_command(&self, command: &mut Command) -> io::Result<()> {
        if self.is_traced {
            seccomp::trace(traced_calls()).map_err(io::Error::other)?;
        }
        if let Some(path) = &self.stdout {
            let dirs = path.parent().map_or(Ok(()), fs::create_dir_all);
            command.stdout(dirs.and_then(|()| File::create(path)).context("the file of --stdout")?);
        }
        Ok(())
    }
}

/// Mounts an overlay on an image as the root. Changes go to the disk if it can carry them, and
/// otherwise to the task's memory.
fn mount_image(image: &str, layers: &str) -> io::Result<()> {
    let mount_over = |parent: &str, needs_attributes: bool| {
        let [upper, work] = [".root", ".root-work"].map(|name| format!("{parent}/{name}"));
        [&upper, &work].into_iter().try_for_each(fs::create_dir)?;
        if needs_attributes && !keeps_attributes(&work) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        mount_overlay(image, &upper, &work, ROOT)
    };
    if mount_over(layers, true).is_err() {
        mount_over(SHARED_MEMORY, false).context("no overlay file system")?;
    }
    for name in MOUNT_POINTS {
        let path = Path::new(ROOT).join(name);
        if disk::if_present(fs::symlink_metadata(&path))?.is_some_and(|found| !found.is_dir()) {
            fs::remove_file(&path)?;
        }
        fs::create_dir_all(path)?;
    }
    Ok(())
}

/// The preloaded library knows the system's files by their read-only mount, which gVisor's `statfs`
/// does not show. So they get their time in the form that the library leaves as it is.
fn mark_as_system(path: &Path, device: u64) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    if metadata.dev() != device {
        return Ok(());
    }
    if metadata.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| mark_as_system(&entry?.path(), device))?;
    }
    state::set_time(path, Timespec { tv_sec: FILE_SECONDS.into(), tv_nsec: CHOSEN_MARK_NS })
}

/// NFS, older tmpfs and the root of a container cannot carry an overlay.
fn keeps_attributes(dir: &str) -> bool {
    rustix::fs::setxattr(dir, "user.polity", b"1", XattrFlags::empty()).is_ok()
}

fn mount_overlay(lower: &str, upper: &str, work: &str, target: &str) -> io::Result<()> {
    // Without `volatile`, the end of each task would sync the whole disk.
    let options = format!("lowerdir={lower},upperdir={upper},workdir={work},userxattr,volatile");
    Ok(mount(Some("box"), target, Some("overlay"), PLAIN, Some(&*options))?)
}

/// If the machine runs out of memory, the kernel ends a task and not its node.
pub(super) fn prefer_for_oom_kill() -> io::Result<()> {
    fs::write("/proc/self/oom_score_adj", "1000")
}

/// `nohup` and shells start programs with these signals ignored. A new program inherits that, but
/// gets the default action for a signal that had a handler.
pub(super) fn stop_ignoring_signals() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _entered = runtime.enter();
    let kinds = [SignalKind::hangup(), SignalKind::interrupt(), SignalKind::quit()];
    kinds.into_iter().try_for_each(|kind| signal(kind).map(drop))
}
