//! Runs a command in a process group that cannot outlive this process, and passes signals and the
//! terminal on to it.

use crate::terminal::out::Out;
use client::failure::Failure;
use futures::{
    StreamExt,
    stream::{self, BoxStream, SelectAll},
};
use nix::{
    sys::{
        signal::{SigSet, Signal, killpg},
        wait::{Id, WaitPidFlag, WaitStatus, waitid},
    },
    unistd::{Pid, getpgrp},
};
use rustix::termios::{tcgetpgrp, tcsetpgrp};
use std::{
    fs::File,
    io::{self, Write},
    os::unix::process::CommandExt,
    path::Path,
    process::{self, ExitStatus, Stdio},
    time::Duration,
};
use tokio::{
    process::{Child, Command},
    signal::unix::{SignalKind, signal},
    time::sleep,
};

/// Reads the number of a group, and kills the group when stdin closes. Unlike
/// `concurrency::Watchdog` it stays outside the group, where Ctrl-C or a passed signal would end
/// it.
const WATCHDOG: &str = r#"read group || exit; read line; kill -s KILL -- "-$group""#;
const PASSED: [Signal; 5] =
    [Signal::SIGINT, Signal::SIGTERM, Signal::SIGQUIT, Signal::SIGUSR1, Signal::SIGUSR2];
/// These would suspend this process, and with it the renewals, while the command runs on.
const SUSPENDING: [Signal; 3] = [Signal::SIGTSTP, Signal::SIGTTIN, Signal::SIGTTOU];
/// How often a job in the background checks whether it has got the terminal that its command needs.
const TERMINAL_CHECK_INTERVAL: Duration = Duration::from_millis(200);

fn start_failure(program: &Path, error: &io::Error) -> Failure {
    let failure = Failure::file(program, error);
    if error.kind() == io::ErrorKind::NotFound && program.to_string_lossy().contains(' ') {
        return failure
            .next("no shell reads the command; for a whole line, write: -- sh -c 'LINE'");
    }
    failure
}

/// Dropping it kills the command and its children, and takes the terminal back.
pub(super) struct GuardedCommand {
    child: Child,
    group: Pid,
    watchdog: process::Child,
    signals: SelectAll<BoxStream<'static, Signal>>,
    terminal: Option<File>,
    waits_for_terminal: bool,
}

impl GuardedCommand {
    pub(super) fn start(mut command: Command) -> Result<Self, Failure> {
        let mut signals = SelectAll::new();
        for kind in PASSED.into_iter().chain(SUSPENDING).chain([Signal::SIGCHLD]) {
            signals.push(listen(kind)?);
        }
        let mut watchdog = process::Command::new("/bin/sh")
            .args(["-c", WATCHDOG])
            .env_clear()
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| Failure::internal(format!("cannot start /bin/sh: {error}")))?;
        let child = match command.process_group(0).spawn() {
            Ok(child) => child,
            Err(error) => {
                // Waiting closes its stdin.
                watchdog.wait().map_err(Failure::internal)?;
                return Err(start_failure(Path::new(command.as_std().get_program()), &error));
            }
        };
        let group = Pid::from_raw(child.id().expect("nobody has waited for it").cast_signed());
        let terminal = File::open("/dev/tty").ok();
        let mut guarded =
            Self { child, group, watchdog, signals, terminal, waits_for_terminal: false };
        let pipe = guarded.watchdog.stdin.as_mut().expect("stdin is a pipe");
        pipe.write_all(format!("{group}\n").as_bytes()).map_err(Failure::internal)?;
        // The command must inherit neither of these: under nohup it has to ignore SIGHUP, and only
        // this process may take the terminal from the background.
        guarded.signals.push(listen(Signal::SIGHUP)?);
        let mut blocked = SigSet::empty();
        blocked.add(Signal::SIGTTOU);
        blocked.thread_block().map_err(Failure::internal)?;
        Ok(guarded)
    }

    /// Waits until the command ends. It may be cancelled and called again.
    pub(super) async fn wait(&mut self, out: Out) -> io::Result<ExitStatus> {
        loop {
            tokio::select! {
                status = self.child.wait() => return status,
                Some(received) = self.signals.next() => match received {
                    Signal::SIGCHLD => self.handle_stop(out),
                    Signal::SIGTSTP => self.refuse_suspension(out),
                    Signal::SIGTTIN | Signal::SIGTTOU => {}
                    passed => self.signal(passed),
                },
                () = sleep(TERMINAL_CHECK_INTERVAL), if self.waits_for_terminal => self.lend_terminal(),
            }
        }
    }

    /// Signals the whole group, and wakes it so that the signal takes effect.
    pub(super) fn signal(&self, kind: Signal) {
        // The group may have ended.
        let _ = killpg(self.group, kind);
        if kind != Signal::SIGCONT {
            let _ = killpg(self.group, Signal::SIGCONT);
        }
    }

    /// The command gets the terminal only when it uses it, so that a pager in the same pipeline
    /// works.
    fn handle_stop(&mut self, out: Out) {
        match waitid(Id::Pid(self.group), WaitPidFlag::WSTOPPED | WaitPidFlag::WNOHANG) {
            Ok(WaitStatus::Stopped(_, Signal::SIGTTIN | Signal::SIGTTOU)) => self.lend_terminal(),
            Ok(WaitStatus::Stopped(_, Signal::SIGTSTP)) => self.refuse_suspension(out),
            _ => {}
        }
    }

    fn lend_terminal(&mut self) {
        self.waits_for_terminal = !self.move_terminal(getpgrp(), self.group);
        if !self.waits_for_terminal {
            self.signal(Signal::SIGCONT);
        }
    }

    fn refuse_suspension(&self, out: Out) {
        out.print_message("a command that holds a lock cannot be suspended");
        self.signal(Signal::SIGCONT);
    }

    /// Whether the group `from` had the terminal, and `to` has it now.
    fn move_terminal(&self, from: Pid, to: Pid) -> bool {
        let to = rustix::process::Pid::from_raw(to.as_raw());
        let (Some(terminal), Some(to)) = (&self.terminal, to) else { return false };
        tcgetpgrp(terminal).is_ok_and(|group| group.as_raw_nonzero().get() == from.as_raw())
            && tcsetpgrp(terminal, to).is_ok()
    }
}

impl Drop for GuardedCommand {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
        self.move_terminal(self.group, getpgrp());
        // The watchdog must not kill a later group with the same number. It may have ended already.
        let _ = self.watchdog.kill();
        let _ = self.watchdog.wait();
    }
}

fn listen(kind: Signal) -> Result<BoxStream<'static, Signal>, Failure> {
    let mut listener = signal(SignalKind::from_raw(kind as i32)).map_err(Failure::internal)?;
    Ok(stream::poll_fn(move |context| listener.poll_recv(context)).map(move |()| kind).boxed())
}
