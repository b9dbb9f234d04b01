//! One box, as its node sees it.

use crate::{
    Doing, Sockets, UnpackedImage, blocking,
    cgroup::Cgroup,
    helper::{self, Channel, Order, Plan},
    ids::Ids,
};
use rustix::{
    fs::Mode,
    process::{Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, kill_process, pidfd_open, waitid},
};
use std::{
    fs::{self, File},
    io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::{net::UnixStream, process::CommandExt},
    },
    process::Child,
    sync::Arc,
    time::Duration,
};
use tokio::net::unix::pipe;

/// How often the node looks whether all processes have stopped, a millisecond apart.
const STOP_LOOKS: u32 = 5_000;

/// Dropping it kills its processes, and waits for their end; [`Self::remove`] does so without blocking.
pub struct RunningBox {
    sockets: Sockets,
    output: Option<(OwnedFd, OwnedFd)>,
    supervisor: Supervisor,
    cgroup: Option<Arc<Cgroup>>,
    _image: Option<UnpackedImage>,
}

struct Supervisor {
    process: Child,
    channel: UnixStream,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BoxEnd {
    /// The exit code of the program, or 128 and the number of the signal that ended it.
    pub code: u8,
    /// The kernel has killed a process of the box for lack of memory.
    pub lacked_memory: bool,
    /// The kernel has refused it a further process.
    pub lacked_processes: bool,
}

impl RunningBox {
    pub(crate) fn create(
        mut plan: Plan,
        ids: Ids,
        cgroup: Option<Cgroup>,
        image: Option<UnpackedImage>,
    ) -> io::Result<Self> {
        plan.has_one_user = ids == Ids::Single;
        if let Some(cgroup) = &cgroup {
            (plan.enter_group, plan.leave_group) = cgroup.entrances();
            let (file, text) = cgroup.freezer(false);
            plan.thaw = Some((file, text.into()));
        }
        let ((ours, theirs), stdout, stderr) = (UnixStream::pair()?, io::pipe()?, io::pipe()?);
        // Programs open /dev/stdout, as another user.
        [&stdout.1, &stderr.1]
            .into_iter()
            .try_for_each(|pipe| rustix::fs::fchmod(pipe, Mode::from_raw_mode(0o666)))?;
        let (mut channel, mut command) =
            (Channel::new(ours.try_clone()?), helper::command(helper::SUPERVISOR));
        // A Ctrl-C at the node's terminal is for the node.
        command.stdin(OwnedFd::from(theirs)).stdout(stdout.1).stderr(stderr.1).process_group(0);
        let supervisor = Supervisor { process: command.spawn()?, channel: ours };
        drop(command);
        let pidfd = pidfd_open(Pid::from_child(&supervisor.process), PidfdFlags::empty())?;
        channel.send(&plan)?;
        channel.receive_result::<()>()?;
        ids.map(supervisor.process.id()).doing("the users of the box cannot be set")?;
        channel.send(&())?;
        channel.receive_result::<()>()?;
        let output = Some((stdout.0.into(), stderr.0.into()));
        Ok(Self {
            sockets: Sockets::new(channel, pidfd),
            output,
            supervisor,
            cgroup: cgroup.map(Arc::new),
            _image: image,
        })
    }

    pub fn sockets(&self) -> &Sockets {
        &self.sockets
    }

    /// The directory `/out` of a task. It stays readable after the end of the box.
    pub(crate) fn open_outputs(&self) -> io::Result<File> {
        File::open(format!("/proc/{}/root{}", self.supervisor.process.id(), helper::OUTPUTS))
    }

    /// Starts the program, and returns its stdout and stderr. If it cannot start, stderr says why.
    ///
    /// # Errors
    /// If it was started before, or the box has ended.
    pub fn start(&mut self) -> io::Result<(pipe::Receiver, pipe::Receiver)> {
        let (stdout, stderr) = self.output.take().ok_or(io::ErrorKind::AlreadyExists)?;
        self.sockets.order(&Order::Start)?;
        Ok((pipe::Receiver::from_owned_fd(stdout)?, pipe::Receiver::from_owned_fd(stderr)?))
    }

    /// Asks the program to end, with SIGTERM.
    ///
    /// # Errors
    /// If the box has ended.
    pub fn terminate(&self) -> io::Result<()> {
        self.sockets.order(&Order::Terminate)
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
        let code = status
            .and_then(|it| it.exit_status().or(it.terminating_signal().map(|signal| 128 + signal)));
        let (lacked_memory, lacked_processes) = self.reached_limits()?;
        Ok(BoxEnd { code: code.unwrap_or(255) as u8, lacked_memory, lacked_processes })
    }

    /// Whether the kernel has killed a process for lack of memory, and whether it has refused a new one.
    ///
    /// # Errors
    /// An error of the system.
    pub fn reached_limits(&self) -> io::Result<(bool, bool)> {
        self.cgroup.as_ref().map_or(Ok((false, false)), |cgroup| cgroup.reached_limits())
    }

    /// Returns when all processes of the box stand still, or go on.
    ///
    /// # Errors
    /// If a process hangs in the kernel.
    pub async fn set_frozen(&self, frozen: bool) -> io::Result<()> {
        let (cgroup, supervisor) = (self.cgroup.clone(), self.supervisor.process.id());
        blocking(move || {
            cgroup.map_or_else(|| signal_all(supervisor, frozen), |it| it.set_frozen(frozen))
        })
        .await
    }

    pub async fn remove(self) {
        if let Err(error) = tokio::task::spawn_blocking(move || drop(self)).await {
            tracing::warn!(%error, "a box was not removed in good order");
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

/// Stops or continues all processes below one, for a box without a control group.
fn signal_all(top: u32, stops: bool) -> io::Result<()> {
    for _ in 0..STOP_LOOKS {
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
