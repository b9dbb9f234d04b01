//! The commands that make a program pause while its files are read.

use super::Plan;
use crate::blocking;
use client::{Exit, Failure, text};
use std::{
    io,
    process::{Command, ExitStatus, Stdio},
};

/// The time between the two commands. The second one runs whatever happens meanwhile, also if the first
/// one fails halfway or the user interrupts.
pub(super) struct Pause(Option<Command>);

impl Pause {
    pub(super) async fn begin(plan: &Plan) -> Result<Self, Failure> {
        let pause = Self(plan.after.as_ref().map(|line| hook(plan, line)));
        let before = plan.before.as_ref().map(|line| hook(plan, line));
        // The pause moves to the thread, so that an interruption cannot run the second command first.
        blocking(move || {
            before.map_or(Ok(()), |mut it| check("--before", it.status())).map(|()| pause)
        })
        .await
    }

    pub(super) async fn end(mut self) -> Result<(), Failure> {
        blocking(move || self.run_after()).await
    }

    fn run_after(&mut self) -> Result<(), Failure> {
        self.0.take().map_or(Ok(()), |mut after| check("--after", after.status()))
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        // Another failure is on its way to the user, and the command has had stderr for its own.
        let _reported_by_itself = self.run_after();
    }
}

pub(super) fn shell(plan: &Plan, line: &str) -> Command {
    let mut command = Command::new("sh");
    command.arg("-c").arg(line).stdin(Stdio::null());
    if let Some(directory) = &plan.directory {
        command.current_dir(directory);
    }
    command
}

/// Stdout is for the data of the command line, so a hook prints to stderr.
fn hook(plan: &Plan, line: &str) -> Command {
    let mut command = shell(plan, line);
    command.stdout(io::stderr());
    command
}

pub(super) fn check(option: &str, status: io::Result<ExitStatus>) -> Result<(), Failure> {
    let reason = match status {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => text::escape(&error.to_string()).into_owned(),
    };
    Err(Failure::new(Exit::Stopped, format!("the command of {option} failed ({reason})")))
}
