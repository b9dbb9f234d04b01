//! Runs the command that prints credentials, bounded in time and output.

use crate::Error;
use rustix::process::{Pid, Signal, kill_process_group};
use std::{io, process::Stdio, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    process::{Child, Command},
    time::timeout,
};
use zeroize::Zeroizing;

const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_OUTPUT_BYTES: usize = 64 << 10;
/// Characters of stderr that an error repeats.
const EXCERPT_CHARS: usize = 300;

/// Dropping it kills an unfinished command with its children.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed()))
            && let Err(error) = kill_process_group(group, Signal::KILL)
        {
            tracing::debug!(%error, "cannot end a credential_process");
        }
    }
}

pub(crate) async fn output(command: &str) -> Result<Zeroizing<Vec<u8>>, Error> {
    let ended = timeout(TIMEOUT, run(command)).await;
    let ended = ended.map_err(|_| Error::Process("it did not finish within a minute".into()))?;
    ended.map_err(|error| Error::Process(error.to_string()))
}

async fn run(command: &str) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut shell = Command::new("/bin/sh")
        // The command may hold a token, and every user can read the shell's arguments.
        .args(["-c", r#"eval "$POLITY_CREDENTIAL_PROCESS""#])
        .env("POLITY_CREDENTIAL_PROCESS", command)
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map(Shell)
        .map_err(|error| io::Error::other(format!("/bin/sh: {error}")))?;
    let pipes = shell.0.stdout.take().zip(shell.0.stderr.take()).expect("both are pipes");
    let (stdout, stderr) = tokio::try_join!(read(pipes.0), read(pipes.1))?;
    let status = shell.0.wait().await?;
    if status.success() {
        return Ok(stdout);
    }
    // Bash repeats the command after a syntax error.
    let stderr = String::from_utf8_lossy(&stderr).replace(command.trim(), "COMMAND");
    let last_line = stderr.trim().lines().next_back().unwrap_or_default();
    let excerpt: String = last_line.chars().take(EXCERPT_CHARS).collect();
    Err(io::Error::other(format!("{excerpt:?} ({status})")))
}

async fn read(pipe: impl AsyncRead + Unpin) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_OUTPUT_BYTES));
    if pipe.take(MAX_OUTPUT_BYTES as u64).read_to_end(&mut bytes).await? == MAX_OUTPUT_BYTES {
        return Err(io::Error::other("it prints too much"));
    }
    Ok(bytes)
}
