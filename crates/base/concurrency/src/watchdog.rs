//! Ends a program and its children with the task that started it, even after `kill -9` of the node.

use std::process::Stdio;
use tokio::process::{Child, Command};

/// A shell in a program's process group. It kills the group when its stdin closes, which happens
/// when this value is dropped or the node dies. A parent-death signal would need unsafe code, and
/// would miss the program's children.
#[must_use = "dropping it kills the program"]
pub struct Watchdog {
    _shell: Option<Child>,
}

impl Watchdog {
    /// The program must have been started with `process_group(0)`, and not been awaited yet.
    pub fn start(program: &Child) -> Self {
        let Some(group) = program.id() else { return Self { _shell: None } };
        let shell = Command::new("/bin/sh")
            .args(["-c", "read line; kill -s KILL 0"])
            .env_clear()
            .process_group(group.cast_signed())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        if let Err(error) = &shell {
            tracing::warn!(%error, "cannot start /bin/sh, so a program may outlive the node");
        }
        Self { _shell: shell.ok() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn a_closed_pipe_ends_the_program_and_its_children() {
        let mut program = Command::new("/bin/sh")
            .args(["-c", "sleep 600 & echo; wait"])
            .process_group(0)
            .stdout(Stdio::piped())
            .spawn()
            .expect("the shell starts");
        let watchdog = Watchdog::start(&program);
        let mut stdout = program.stdout.take().expect("stdout is a pipe");
        stdout.read_u8().await.expect("the program has started its child");
        drop(watchdog);
        // The child holds the pipe open for as long as it lives.
        stdout.read_to_end(&mut Vec::new()).await.expect("the pipe closes");
        assert_eq!(program.wait().await.expect("the program ends").code(), None);
    }
}
