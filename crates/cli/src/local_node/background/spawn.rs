//! Starts the background node: this program again, detached from the terminal.

use super::{child::READY, log::append};
use client::{data::DataDir, exit::Exit, failure::Failure, text};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
};
use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    os::fd::AsFd,
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
    time::{Duration, Instant},
};

/// How long the node may take until its API accepts connections.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Bytes from the end of the log that a failure shows.
const TAIL_BYTES: u64 = 2_000;

/// Starts the node, waits until it is ready, and returns its process id.
pub(super) fn start(data: &DataDir) -> Result<u32, Failure> {
    let path = data.log();
    let log = append(&path).map_err(|error| Failure::file(&path, &error))?;
    let before = log.metadata().map_err(|error| Failure::file(&path, &error))?.len();
    let exe = std::env::current_exe().map_err(Failure::internal)?;
    let mut child = Command::new(&exe)
        .args(["up", "--background", "--data"])
        .arg(data.root())
        .current_dir(data.root())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(log)
        .spawn()
        .map_err(|error| Failure::file(&exe, &error))?;
    let pid = child.id();
    let ready_pipe = child.stdout.take().ok_or_else(|| Failure::internal("no pipe to the node"))?;
    match wait(ready_pipe) {
        Ok(true) => Ok(pid),
        Ok(false) => {
            let ended = child.wait().map_err(Failure::internal)?;
            Err(failure(data, before, &format!("it ended with {ended}")))
        }
        Err(error) => {
            give_up(&mut child)?;
            Err(failure(data, before, &error.to_string()))
        }
    }
}

/// Waits until the node reports that it is ready. False if it ends first.
fn wait(mut ready_pipe: ChildStdout) -> io::Result<bool> {
    let end = Instant::now() + START_TIMEOUT;
    let mut message = Vec::new();
    while message != READY {
        if !is_readable(&ready_pipe, end)? {
            let waited = text::format_duration(START_TIMEOUT);
            return Err(io::Error::other(format!("it was not ready within {waited}")));
        }
        let mut bytes = [0; READY.len()];
        match ready_pipe.read(&mut bytes)? {
            0 => return Ok(false),
            count => message.extend_from_slice(&bytes[..count]),
        }
    }
    Ok(true)
}

/// Waits until `fd` is readable or closed. False if neither happens before `end`.
pub(super) fn is_readable(fd: impl AsFd, end: Instant) -> io::Result<bool> {
    loop {
        let timeout_left = end.saturating_duration_since(Instant::now());
        let timeout = Timespec::try_from(timeout_left).map_err(io::Error::other)?;
        let mut fds = [PollFd::new(&fd, PollFlags::IN)];
        match poll(&mut fds, Some(&timeout)) {
            Ok(ready) => return Ok(ready > 0),
            // A signal interrupted the wait and did not end this process.
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

fn give_up(child: &mut Child) -> Result<(), Failure> {
    child.kill().and_then(|()| child.wait()).map(drop).map_err(Failure::internal)
}

fn failure(data: &DataDir, before: u64, what: &str) -> Failure {
    let path = data.log();
    let log = tail(&path, before).unwrap_or_else(|error| error.to_string());
    let message = format!("the node in the background did not start: {what}\n{}", log.trim_end());
    Failure::new(Exit::NoNode, message)
        .with_code(api::Code::Unreachable)
        .next(format!("read its log: {}", text::path(&path)))
}

/// The log since it had `before` bytes, or the end of that part.
fn tail(path: &Path, before: u64) -> io::Result<String> {
    let mut file = File::open(path)?;
    let size = file.metadata()?.len();
    // A shorter log was rotated in the meantime.
    let from = if before > size { 0 } else { before };
    file.seek(SeekFrom::Start(from.max(size.saturating_sub(TAIL_BYTES))))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
