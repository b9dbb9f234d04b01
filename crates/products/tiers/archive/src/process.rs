//! Runs a tier's program once, in a process group of its own.

use crate::{EXCERPT_CHARS, excerpt};
use concurrency::Watchdog;
use protocol::port::{ArchiveError, MAX_ARCHIVED_BYTES};
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process_group},
};
use std::{fs::File, io, process::Stdio, time::Duration};
use tokio::{io::AsyncReadExt, process::Command};

/// A tape library or a blockchain can need many minutes.
const TIMEOUT: Duration = Duration::from_secs(3600);
/// The exit code for a full archive: the number of `ENOSPC`.
const EXIT_FULL: i32 = 28;

/// Kills the group when it is dropped.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        match self.0.map(|group| kill_process_group(group, Signal::KILL)) {
            None | Some(Ok(()) | Err(Errno::SRCH)) => {}
            Some(Err(error)) => tracing::warn!(%error, "cannot end the program of a tier"),
        }
    }
}

/// Returns the program's stdout. Its stdin is a file, because a program would take the broken pipe
/// of a killed node for the end of the object.
pub(crate) async fn run(
    command: &[String],
    arguments: &[&str],
    secret: Option<&str>,
    stdin: Option<File>,
) -> Result<Vec<u8>, ArchiveError> {
    let mut child = Command::new(&command[0])
        .args(&command[1..])
        .args(arguments)
        .envs(secret.map(|secret| ("POLITY_SECRET", secret)))
        .process_group(0)
        .stdin(stdin.map_or_else(Stdio::null, Stdio::from))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| {
            ArchiveError::Refused(format!(
                "The node cannot run {:?}: {error}. Check that it exists on the node's machine, \
                 and that it is executable.",
                command[0]
            ))
        })?;
    let group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    // A `put` that outlives a killed node could replace a newer inventory.
    let _watchdog = Watchdog::start(&child);
    let (stdout, mut stderr) =
        child.stdout.take().zip(child.stderr.take()).expect("both are pipes");
    let exit = async {
        // A process that the program leaves behind would keep the pipes open.
        let _group = group;
        child.wait().await
    };
    let output = async {
        let mut output = Vec::new();
        match stdout.take(MAX_ARCHIVED_BYTES as u64 + 1).read_to_end(&mut output).await? {
            ..=MAX_ARCHIVED_BYTES => Ok(output),
            _ => Err(io::Error::other(format!("it prints over {} MiB", MAX_ARCHIVED_BYTES >> 20))),
        }
    };
    let message = async {
        // With room for the secret, so that no cut leaves a part of it in the excerpt.
        let (mut end, kept) = (Vec::new(), 4 * EXCERPT_CHARS + secret.map_or(0, str::len));
        while stderr.read_buf(&mut end).await? > 0 {
            end.drain(..end.len().saturating_sub(kept));
        }
        Ok(String::from_utf8_lossy(&end).into_owned())
    };
    let failed = format!("The tier's program {:?} failed to {}", command[0], arguments[0]);
    let ended =
        tokio::time::timeout(TIMEOUT, async { tokio::try_join!(exit, output, message) }).await;
    let ended = ended.unwrap_or_else(|_| Err(io::Error::other("it did not finish within an hour")));
    let (status, output, mut message) =
        ended.map_err(|error| ArchiveError::Unavailable(format!("{failed}: {error}.")))?;
    if status.success() {
        return Ok(output);
    }
    if let Some(secret) = secret {
        message = message.replace(secret, &"*".repeat(secret.len()));
    }
    let start = message.char_indices().rev().nth(EXCERPT_CHARS - 1).map_or(0, |(at, _)| at);
    let text =
        format!("{failed} ({status}). The end of its stderr: {:?}.", excerpt(&message[start..]));
    Err(match status.code() {
        Some(EXIT_FULL) => ArchiveError::Full(text),
        _ => ArchiveError::Unavailable(text),
    })
}
