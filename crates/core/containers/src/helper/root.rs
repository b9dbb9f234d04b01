//! Builds the root file system of a box, in the supervisor's own mount namespace.
//!
//! The links of an image can name anything. So every path within the box is resolved with the box's root
//! as the root, and is used only through its descriptor.

use super::BoxPlan;
use crate::{IoContext, Isolation};
use nix::{
    mount::{MntFlags, MsFlags, mount, umount2},
    unistd::pivot_root,
};
use rustix::{
    fs::{self as at, AtFlags, FileType, Mode, OFlags, ResolveFlags, StatVfsMountFlags},
    io::Errno,
};
use std::{
    fs::{self, File},
    io::{self, Write},
    os::fd::{AsFd, AsRawFd, OwnedFd},
    path::{Path, PathBuf},
};

/// A directory that every machine has. In this namespace a private file system covers it.
pub(super) const STAGE: &str = "/dev/shm";
pub(super) const ROOT: &str = "/dev/shm/root";
pub(super) const PLAN: &str = "/dev/shm/plan.json";
pub(crate) const OUTPUTS: &str = "/dev/shm/root/out";
pub(super) const STDIN: &str = "/dev/shm/stdin";
const SCRATCH: &str = "/dev/shm/scratch";
pub(super) const DEVICES: [&str; 5] = ["null", "zero", "full", "random", "urandom"];
const DEVICE_LINKS: [(&str, &str); 5] = [
    ("ptmx", "pts/ptmx"),
    ("fd", "/proc/self/fd"),
    ("stdin", "fd/0"),
    ("stdout", "fd/1"),
    ("stderr", "fd/2"),
];
pub(super) const PLAIN: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV);
const PAGE_BYTES: u64 = 4_096;

/// The files of the machine that a box gets.
pub(super) struct Sources {
    image: OwnedFd,
    state: Vec<OwnedFd>,
    gpu_files: Vec<OwnedFd>,
    inputs: Option<OwnedFd>,
    stdin: OwnedFd,
}

pub(super) struct Root(OwnedFd);

impl Sources {
    /// The user of the box could not reach them by their paths.
    pub(super) fn open(plan: &BoxPlan) -> io::Result<Self> {
        make_mounts_private()?;
        let stdin = plan.task.as_ref().map_or("/dev/null".as_ref(), |task| task.stdin.as_path());
        let open = |path: &PathBuf| {
            at::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).context(path.display())
        };
        Ok(Self {
            gpu_files: plan.gpu_files.mounts.values().map(open).collect::<io::Result<_>>()?,
            stdin: File::open(stdin)?.into(),
            image: open_dir(&plan.image)?,
            state: plan.state.iter().map(|(_, dir)| open_dir(dir)).collect::<io::Result<_>>()?,
            inputs: plan.task.as_ref().map(|task| open_dir(&task.inputs)).transpose()?,
        })
    }
}

pub(super) fn make_mounts_private() -> io::Result<()> {
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .context("no private mounts")
}

/// Makes the working directory the root, and detaches the old one.
pub(super) fn pivot_here() -> io::Result<()> {
    pivot_root(".", ".").and_then(|()| umount2(".", MntFlags::MNT_DETACH)).context("no new root")
}

pub(super) fn build(plan: &BoxPlan, sources: Sources) -> io::Result<()> {
    rustix::process::umask(Mode::from_raw_mode(0o022));
    mount_memory(STAGE, None, 0o700)?;
    File::create_new(STDIN)?;
    bind(&path_of(&sources.stdin), STDIN)?;
    if plan.task.is_some() {
        // The program could otherwise fill the node's disk through /dev/stdin.
        restrict(STDIN, PLAIN | MsFlags::MS_RDONLY)?;
    }
    [ROOT, SCRATCH].into_iter().try_for_each(fs::create_dir)?;
    mount_memory(SCRATCH, Some(plan.scratch_bytes), 0o755)?;
    let [upper, work, shared] = ["upper", "work", "shm"].map(|name| format!("{SCRATCH}/{name}"));
    [&upper, &work, &shared].into_iter().try_for_each(fs::create_dir)?;
    let layers =
        format!("lowerdir={},upperdir={upper},workdir={work},userxattr", path_of(&sources.image));
    mount(Some("box"), ROOT, Some("overlay"), PLAIN, Some(&*layers))
        .context("no overlay file system")?;
    let root = Root::open()?;
    root.directory("/proc")?;
    root.add_devices(&shared, plan.isolation)?;
    [path_of(&root.directory("/tmp")?), shared]
        .iter()
        .try_for_each(|path| at::chmod(path, Mode::from_raw_mode(0o1777)))?;
    root.complete_etc()?;
    plan.files.iter().try_for_each(|(path, bytes)| root.write_file(path, bytes))?;
    for (path, target) in &plan.gpu_files.links {
        let (dir, name) = root.vacate(path)?;
        at::symlinkat(target, dir, name).context(path)?;
    }
    for (path, source) in plan.gpu_files.mounts.keys().zip(&sources.gpu_files) {
        root.bind_read_only(source, path)?;
    }
    for ((path, _), dir) in plan.state.iter().zip(&sources.state) {
        root.bind(&path_of(dir), path, MsFlags::empty())?;
    }
    if let Some((task, inputs)) = plan.task.as_ref().zip(sources.inputs) {
        root.bind(&path_of(&inputs), "/in", MsFlags::MS_RDONLY)?;
        // Files take whole pages. With more room than the limit, the node sees that it was passed.
        mount_memory(
            &path_of(&root.directory("/out")?),
            Some(2 * task.output_bytes + (64 << 20)),
            0o777,
        )?;
        let outputs = root.directory("/out")?;
        for entry in fs::read_dir(path_of(&inputs))? {
            let name = entry?.file_name();
            at::symlinkat(Path::new("/in").join(&name), &outputs, name)?;
        }
    }
    if !plan.directory.is_empty() {
        root.directory(&plan.directory)?;
    }
    fs::write(PLAN, serde_json::to_vec(plan)?)
}

/// Opens a directory as if `top` were the root.
pub(crate) fn open_within(top: impl AsFd, path: &Path) -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let within = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    // The kernel gives up if anything is mounted or renamed on the machine while it follows `..`.
    let mut attempts = (0..64).map(|_| at::openat2(&top, path, flags, Mode::empty(), within));
    attempts.find(|opened| !matches!(opened, Err(Errno::AGAIN))).unwrap_or(Err(Errno::AGAIN))
}

impl Root {
    pub(super) fn open() -> io::Result<Self> {
        open_dir(ROOT.as_ref()).map(Self)
    }

    /// Opens a directory of the box, and creates it if it is missing.
    pub(super) fn directory(&self, path: impl AsRef<Path>) -> io::Result<OwnedFd> {
        let path = path.as_ref();
        let opened = match (open_within(&self.0, path), path.parent().zip(path.file_name())) {
            (Err(Errno::NOENT), Some((parent, name))) => {
                at::mkdirat(self.directory(parent)?, name, Mode::from_raw_mode(0o755))
                    .and_then(|()| open_within(&self.0, path))
            }
            (opened, _) => opened,
        };
        opened.context(format_args!("{} cannot be a directory in the box", path.display()))
    }

    /// Removes the image's file at `path`, if any. Returns its directory and its name.
    pub(super) fn vacate<'a>(&self, path: &'a str) -> io::Result<(OwnedFd, &'a str)> {
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let dir = self.directory(format!("{parent}/"))?;
        disk::if_present(at::unlinkat(&dir, name, AtFlags::empty()).map_err(Into::into))
            .context(path)?;
        Ok((dir, name))
    }

    pub(super) fn write_file(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let (dir, name) = self.vacate(path)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        File::from(at::openat(&dir, name, flags, Mode::from_raw_mode(0o644)).context(path)?)
            .write_all(bytes)
    }

    /// Adds the files that images leave to their runtime.
    pub(super) fn complete_etc(&self) -> io::Result<()> {
        self.write_file("/etc/hosts", b"127.0.0.1 localhost box\n::1 localhost\n")?;
        let etc = self.directory("/etc")?;
        let lacks = |name: &str| {
            !at::statat(&etc, name, AtFlags::SYMLINK_NOFOLLOW).is_ok_and(|it| it.st_size > 0)
        };
        if lacks("hostname") {
            self.write_file("/etc/hostname", format!("{}\n", super::HOSTNAME).as_bytes())?;
        }
        if lacks("resolv.conf") {
            self.write_file("/etc/resolv.conf", b"")?;
        }
        match at::symlinkat("/proc/mounts", &etc, "mtab") {
            Err(Errno::EXIST) => Ok(()),
            linked => linked.context("/etc/mtab"),
        }
    }

    pub(super) fn bind(&self, source: &str, path: &str, flags: MsFlags) -> io::Result<()> {
        bind(source, &path_of(&self.directory(path)?)).context(path)?;
        restrict(&path_of(&self.directory(path)?), PLAIN | flags).context(path)
    }

    /// A device can still be written, but its owner and mode cannot change.
    pub(super) fn bind_read_only(&self, source: &OwnedFd, path: &str) -> io::Result<()> {
        let flags = match FileType::from_raw_mode(at::fstat(source)?.st_mode) {
            FileType::Directory => return self.bind(&path_of(source), path, MsFlags::MS_RDONLY),
            FileType::CharacterDevice => MsFlags::MS_NOSUID,
            _ => PLAIN,
        };
        let (dir, name) = self.vacate(path)?;
        let target = format!("{}/{name}", path_of(&dir));
        File::create_new(&target).context(path)?;
        bind(&path_of(source), &target).context(path)?;
        restrict(&target, flags | MsFlags::MS_RDONLY).context(path)
    }

    pub(super) fn add_devices(&self, shared: &str, isolation: Isolation) -> io::Result<()> {
        mount_memory(&path_of(&self.directory("/dev")?), Some(16 * PAGE_BYTES), 0o755)?;
        let dev = self.directory("/dev")?;
        // The other runtimes add it themselves. It never leads to the terminal of the node, because a
        // box has its own session.
        let terminal = (isolation == Isolation::Builtin).then_some("tty");
        for name in DEVICES.into_iter().chain(terminal) {
            let path = format!("{}/{name}", path_of(&dev));
            File::create_new(&path)
                .and_then(|_| bind(&format!("/dev/{name}"), &path))
                .context(name)?;
        }
        DEVICE_LINKS
            .into_iter()
            .try_for_each(|(name, target)| at::symlinkat(target, &dev, name))?;
        let terminals = self.directory("/dev/pts")?;
        let options = "newinstance,ptmxmode=0666,mode=0620,max=256";
        mount(
            Some("box"),
            &*path_of(&terminals),
            Some("devpts"),
            MsFlags::MS_NOSUID,
            Some(options),
        )
        .context("no terminals")?;
        self.bind(shared, "/dev/shm", MsFlags::empty())
    }
}

fn open_dir(path: &Path) -> io::Result<OwnedFd> {
    at::open(path, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .context(path.display())
}

pub(crate) fn path_of(dir: &impl AsRawFd) -> String {
    format!("/proc/self/fd/{}", dir.as_raw_fd())
}

pub(super) fn mount_memory(path: &str, size_bytes: Option<u64>, mode: u32) -> io::Result<()> {
    let bounds = size_bytes.map(|bytes| {
        format!(",size={},nr_inodes={}", bytes.max(PAGE_BYTES), bytes / PAGE_BYTES + 64)
    });
    let options = format!("mode={mode:o}{}", bounds.unwrap_or_default());
    mount(Some("box"), path, Some("tmpfs"), PLAIN, Some(&*options))
        .context("no file system in memory")
}

pub(super) fn bind(source: &str, target: &str) -> io::Result<()> {
    Ok(mount(Some(source), target, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
}

/// Adds flags to a mount. A user namespace must keep those that the mount has on the machine.
pub(super) fn restrict(path: &str, mut flags: MsFlags) -> io::Result<()> {
    let present = at::statvfs(path)?.f_flag;
    flags.set(MsFlags::MS_NOEXEC, present.contains(StatVfsMountFlags::NOEXEC));
    Ok(mount(
        None::<&str>,
        path,
        None::<&str>,
        MsFlags::MS_BIND | MsFlags::MS_REMOUNT | flags,
        None::<&str>,
    )?)
}
