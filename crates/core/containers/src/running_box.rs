//! One box, as its node sees it.

use crate::{
    GpuLease, IoContext, Sockets, UnpackedImage,
    cgroup::{Cgroup, LimitsReached},
    exit_code,
    helper::{self, BoxPlan, Channel, SupervisorCommand},
    ids::Ids,
    sandbox::CoreLease,
};
use concurrency::{blocking, try_blocking};
use rustix::{
    fs::Mode,
    process::{Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, kill_process, pidfd_open, waitid},
};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::{fs::MetadataExt, net::UnixStream, process::CommandExt},
    },
    path::PathBuf,
    process::Child,
    sync::Arc,
    time::Duration,
};
use tokio::net::unix::pipe;

/// Polls of whether all processes have stopped, 1 ms apart.
const STOP_POLLS: u32 = 5_000;

/// Dropping it kills its processes, and waits for their end; [`Self::remove`] does so without blocking.
pub struct RunningBox {
    sockets: Sockets,
    output: Option<(OwnedFd, OwnedFd)>,
    supervisor: Supervisor,
    cgroup: Option<Arc<Cgroup>>,
    _image: Option<UnpackedImage>,
    /// Dropped after the processes have ended.
    _gpus: Option<Arc<GpuLease>>,
    pub(crate) lease: Option<Arc<CoreLease>>,
}

struct Supervisor {
    process: Child,
    channel: UnixStream,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BoxEnd {
    /// The exit code of the program, or 128 and the number of the signal that ended it.
    pub code: u8,
    pub reached: LimitsReached,
}

impl RunningBox {
    pub(crate) fn create(
        mut plan: BoxPlan,
        ids: Ids,
        cgroup: Option<Cgroup>,
        image: Option<UnpackedImage>,
    ) -> io::Result<Self> {
        plan.runtime = helper::program(plan.isolation)?;
        plan.has_one_user = ids == Ids::Single;
        if let Some(cgroup) = &cgroup {
            (plan.enter_group, plan.leave_group) = cgroup.membership_files();
            let (file, text) = cgroup.freezer(false);
            plan.thaw = Some((file, text.into()));
        }
        let (ours, theirs) = UnixStream::pair()?;
        let stdout = io::pipe()?;
        let stderr = io::pipe()?;
        // Programs open /dev/stdout, as another user.
        [&stdout.1, &stderr.1]
            .into_iter()
            .try_for_each(|pipe| rustix::fs::fchmod(pipe, Mode::from_raw_mode(0o666)))?;
        let mut channel = Channel::new(ours.try_clone()?);
        let mut command = helper::command(helper::SUPERVISOR);
        // A Ctrl-C at the node's terminal is for the node.
        command.stdin(OwnedFd::from(theirs)).stdout(stdout.1).stderr(stderr.1).process_group(0);
        let supervisor = Supervisor { process: command.spawn()?, channel: ours };
        drop(command);
        let pidfd = pidfd_open(Pid::from_child(&supervisor.process), PidfdFlags::empty())?;
        channel.send(&plan)?;
        channel.receive_result::<()>()?;
        ids.map(supervisor.process.id()).context("the users of the box cannot be set")?;
        channel.send(&())?;
        channel.receive_result::<()>()?;
        let output = Some((stdout.0.into(), stderr.0.into()));
        Ok(Self {
            sockets: Sockets::new(channel, pidfd),
            output,
            supervisor,
            cgroup: cgroup.map(Arc::new),
            _image: image,
            _gpus: plan.gpus,
            lease: None,
        })
    }

    pub fn sockets(&self) -> &Sockets {
        &self.sockets
    }

    pub(crate) fn supervisor_id(&self) -> u32 {
        self.supervisor.process.id()
    }

    /// `None` without a control group.
    pub(crate) fn memory_bytes(&self) -> io::Result<Option<u64>> {
        self.cgroup.as_ref().map(|cgroup| cgroup.memory_bytes()).transpose()
    }

    pub(crate) fn has_control_group(&self) -> bool {
        self.cgroup.is_some()
    }

    /// The box ends when this is shut down.
    pub(crate) fn channel(&self) -> io::Result<UnixStream> {
        self.supervisor.channel.try_clone()
    }

    /// Whether a signal has ended the supervisor, which no process of the box can reach.
    pub(crate) fn was_killed(&self) -> io::Result<bool> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
        let status = waitid(WaitId::Pid(Pid::from_child(&self.supervisor.process)), options)?;
        Ok(status.is_some_and(|status| status.terminating_signal().is_some()))
    }

    /// Opens a path that the supervisor sees. It stays readable after the end of the box.
    pub(crate) fn open(&self, path: &str) -> io::Result<File> {
        File::open(format!("/proc/{}/root{path}", self.supervisor.process.id()))
    }

    /// Starts the program, and returns its stdout and stderr. If it cannot start, stderr says why.
    ///
    /// # Errors
    /// If it was started before, or the box has ended.
    pub fn start(&mut self) -> io::Result<(pipe::Receiver, pipe::Receiver)> {
        let (stdout, stderr) = self.output.take().ok_or(io::ErrorKind::AlreadyExists)?;
        self.sockets.send(&SupervisorCommand::Start)?;
        Ok((pipe::Receiver::from_owned_fd(stdout)?, pipe::Receiver::from_owned_fd(stderr)?))
    }

    /// Asks the program to end, with its signal for that.
    ///
    /// # Errors
    /// If the box has ended.
    pub fn terminate(&self) -> io::Result<()> {
        self.sockets.send(&SupervisorCommand::Terminate)
    }

    /// Waits for the end of the program, with which all other processes of the box end.
    ///
    /// # Errors
    /// An error of the system.
    pub async fn ended(&self) -> io::Result<BoxEnd> {
        let pidfd = pidfd_open(Pid::from_child(&self.supervisor.process), PidfdFlags::empty())?;
        // As a pipe does, it becomes readable at the end of the process.
        let pidfd = pipe::Receiver::from_owned_fd_unchecked(pidfd)?;
        pidfd.readable().await?;
        let status =
            waitid(WaitId::PidFd(pidfd.as_fd()), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)?;
        let code = exit_code(
            status.and_then(|it| it.exit_status()),
            status.and_then(|it| it.terminating_signal()),
        );
        Ok(BoxEnd { code, reached: self.reached_limits()? })
    }

    /// # Errors
    /// An error of the system.
    pub fn reached_limits(&self) -> io::Result<LimitsReached> {
        self.cgroup.as_ref().map_or(Ok(LimitsReached::default()), |cgroup| cgroup.reached_limits())
    }

    /// The space of the deleted files that the box keeps open on the disk of its state.
    ///
    /// # Errors
    /// An error of the file system.
    pub async fn deleted_bytes(&self, state: PathBuf) -> io::Result<u64> {
        let supervisor = self.supervisor.process.id();
        blocking(move || {
            let state = disk::if_present(fs::metadata(state))?;
            Ok(state.map_or(0, |state| deleted_bytes(supervisor, |it| it == state.dev())))
        })
        .await?
    }

    /// Returns when all processes of the box are frozen, or thawed.
    ///
    /// # Errors
    /// If a process hangs in the kernel.
    pub async fn set_frozen(&self, frozen: bool) -> io::Result<()> {
        let cgroup = self.cgroup.clone();
        let supervisor = self.supervisor.process.id();
        blocking(move || {
            cgroup.map_or_else(|| signal_all(supervisor, frozen), |it| it.set_frozen(frozen))
        })
        .await?
    }

    pub async fn remove(self) {
        if let Err(error) = try_blocking(move || drop(self)).await {
            tracing::warn!(%error, "a box was not removed cleanly");
        }
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // The supervisor ends the box when its channel closes, as it does when the node is killed.
        let closed = self.channel.shutdown(std::net::Shutdown::Both);
        if let Err(error) = self.process.wait().and(closed) {
            tracing::warn!(%error, "the end of a box is not known");
        }
    }
}

/// Looks at a process and all below it. One that ends meanwhile has neither files nor children.
pub(crate) fn deleted_bytes(top: u32, is_device: impl Fn(u64) -> bool) -> u64 {
    let mut by_inode = BTreeMap::new();
    let mut waiting = vec![top];
    while let Some(pid) = waiting.pop() {
        let list = |name: &str| {
            fs::read_dir(format!("/proc/{pid}/{name}")).into_iter().flatten().flatten()
        };
        let files = list("fd").filter_map(|it| fs::metadata(it.path()).ok());
        let deleted = files.filter(|it| it.nlink() == 0 && is_device(it.dev()));
        by_inode.extend(deleted.map(|it| ((it.dev(), it.ino()), it.blocks() * 512)));
        for thread in list("task") {
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            waiting.extend(children.split_whitespace().filter_map(|it| it.parse::<u32>().ok()));
        }
    }
    by_inode.values().sum()
}

/// Stops or continues all processes below one, for a box without a control group.
fn signal_all(top: u32, stops: bool) -> io::Result<()> {
    for _ in 0..STOP_POLLS {
        let (mut waiting, mut has_stopped) = (vec![top], true);
        while let Some(pid) = waiting.pop() {
            // A process that has ended meanwhile needs no signal, and has no threads.
            if let Some(pid) = Pid::from_raw(pid.cast_signed()).filter(|_| pid != top) {
                kill_process(pid, if stops { Signal::STOP } else { Signal::CONT })
                    .or_else(|it| if it == rustix::io::Errno::SRCH { Ok(()) } else { Err(it) })?;
            }
            for thread in fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten()
            {
                let read = |file| fs::read_to_string(thread.path().join(file)).unwrap_or_default();
                let stat = read("stat");
                has_stopped &= pid == top
                    || stat
                        .rsplit_once(") ")
                        .is_none_or(|(_, state)| state.starts_with(['T', 't', 'Z']));
                waiting.extend(
                    read("children").split_whitespace().filter_map(|it| it.parse::<u32>().ok()),
                );
            }
        }
        if has_stopped || !stops {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Err(io::Error::other("a process of the box cannot be stopped"))
}
