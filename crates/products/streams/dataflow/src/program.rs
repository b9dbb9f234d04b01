//! Runs the program of a source or a sink in a process group of its own.

use crate::{Error, Part, error::excerpt, local::check_absolute};
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process_group},
};
use std::{
    io::ErrorKind,
    path::Path,
    process::Stdio,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::AsyncReadExt,
    process::{Child, ChildStderr, Command},
    task::JoinSet,
};

/// Bytes at the end of stderr that an error repeats.
const STDERR_BYTES: usize = 480;
/// How long other processes may keep a pipe open and silent after the program's exit.
const PIPE_TIME: Duration = Duration::from_secs(1);

pub(crate) struct Program {
    command: Vec<String>,
    directory: String,
    flow: String,
    name: String,
}

/// A running program. Its process group is killed when it exits or is dropped.
pub(crate) struct Process {
    pub(crate) child: Child,
    name: String,
    group: Option<Pid>,
    stderr_end: Arc<Mutex<Vec<u8>>>,
    stderr_reader: JoinSet<()>,
}

impl Program {
    pub(crate) fn check(command: &[String], directory: &str) -> Result<(), Error> {
        if command.first().is_none_or(String::is_empty) || command.concat().contains('\0') {
            return Err(Error::Failed("The command is empty or has a NUL. Name a program.".into()));
        }
        check_absolute(directory)
    }

    /// The command has passed [`Self::check`].
    pub(crate) fn new(command: &[String], directory: &str, part: &Part) -> Self {
        let (flow, name) = (part.flow.clone(), part.name.clone());
        Self { command: command.to_vec(), directory: directory.into(), flow, name }
    }

    pub(crate) fn name(&self) -> &str {
        &self.command[0]
    }

    pub(crate) fn start(
        &self,
        variables: &[(&str, String)],
        stdin: Stdio,
        stdout: Stdio,
    ) -> Result<Process, Error> {
        let (name, directory) = (self.name(), Path::new(&self.directory));
        let mut command =
            Command::new(if name.contains('/') { directory.join(name) } else { name.into() });
        command.args(&self.command[1..]).current_dir(directory).process_group(0);
        command.env("POLITY_FLOW", &self.flow).env("POLITY_PART", &self.name);
        command.envs(variables.iter().cloned()).stdin(stdin).stdout(stdout).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| {
            let text = format!("The node cannot run {name:?} in {directory:?}: {error}.");
            match error.kind() {
                ErrorKind::NotFound | ErrorKind::PermissionDenied | ErrorKind::NotADirectory => {
                    Error::Failed(format!(
                        "{text} Check that both exist on the node's machine, and that the program is \
                         executable."
                    ))
                }
                _ => Error::Unavailable(text),
            }
        })?;
        let (stderr_end, mut stderr_reader) = (Arc::default(), JoinSet::new());
        let stderr = child.stderr.take().expect("stderr is a pipe");
        stderr_reader.spawn(keep_end(stderr, Arc::clone(&stderr_end)));
        let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        Ok(Process { child, name: name.into(), group, stderr_end, stderr_reader })
    }
}

impl Process {
    /// Waits for the exit. Any status but 0 is an error.
    pub(crate) async fn finish(&mut self) -> Result<(), Error> {
        let status = self.child.wait().await;
        self.kill_group();
        let status = status.map_err(|error| self.broken(&error))?;
        if status.success() {
            return Ok(());
        }
        let is_whole =
            tokio::time::timeout(PIPE_TIME, self.stderr_reader.join_next()).await.is_ok();
        let end = self.stderr_end.lock().expect("no holder of the lock panics");
        // The node logs only the first line, and stderr may have the user's data or passwords.
        Err(Error::Unavailable(format!(
            "{:?} has ended with {status}. The end of its stderr{}:\n{:?}.",
            self.name,
            if is_whole { "" } else { " so far" },
            excerpt(&String::from_utf8_lossy(&end))
        )))
    }

    /// Returns a while after the exit, or after an error that [`Self::finish`] reports. A pipe does not
    /// show the exit if the program has left a process behind.
    pub(crate) async fn until_gone(&mut self) {
        if self.child.wait().await.is_ok() {
            tokio::time::sleep(PIPE_TIME).await;
        }
    }

    pub(crate) fn broken(&self, error: &std::io::Error) -> Error {
        Error::Unavailable(format!("The node has lost contact with {:?}: {error}.", self.name))
    }

    fn kill_group(&mut self) {
        match self.group.take().map(|group| kill_process_group(group, Signal::KILL)) {
            None | Some(Ok(()) | Err(Errno::SRCH)) => {}
            Some(Err(error)) => tracing::warn!(%error, self.name, "cannot end a program of a flow"),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill_group();
    }
}

async fn keep_end(mut stderr: ChildStderr, end: Arc<Mutex<Vec<u8>>>) {
    let mut piece = vec![0; 8 << 10];
    while let Ok(count @ 1..) = stderr.read(&mut piece).await {
        let mut end = end.lock().expect("no holder of the lock panics");
        end.extend_from_slice(&piece[..count]);
        let surplus = end.len().saturating_sub(STDERR_BYTES);
        end.drain(..surplus);
    }
}
