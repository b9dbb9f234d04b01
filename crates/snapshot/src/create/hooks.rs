//! The commands that make a program pause while its files are read.

use super::Plan;
use client::{Exit, Failure, text};
use concurrency::{lock, try_blocking};
use std::{
    io,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex},
};

/// The time between the two commands. The second one runs whatever happens meanwhile, also if the first
/// one fails halfway or the user interrupts.
pub(super) struct Pause {
    before: Option<Arc<Mutex<Child>>>,
    after: Option<Command>,
}

impl Pause {
    pub(super) async fn begin(plan: &Plan) -> Result<Self, Failure> {
        let mut pause =
            Self { before: None, after: plan.after.as_ref().map(|line| hook(plan, line)) };
        if let Some(line) = &plan.before {
            let child = hook(plan, line).spawn().map_err(|error| failure("--before", &error))?;
            let child = pause.before.insert(Arc::new(child.into())).clone();
            try_blocking(move || wait_for_before(&child)).await.map_err(Failure::internal)??;
        }
        Ok(pause)
    }

    pub(super) async fn end(mut self) -> Result<(), Failure> {
        try_blocking(move || self.run_after()).await.map_err(Failure::internal)?
    }

    fn run_after(&mut self) -> Result<(), Failure> {
        // After an interruption the first command may still run.
        let before = self.before.take().map_or(Ok(()), |child| wait_for_before(&child));
        self.after.take().map_or(Ok(()), |mut after| check("--after", after.status())).and(before)
    }
}

fn wait_for_before(child: &Mutex<Child>) -> Result<(), Failure> {
    check("--before", lock(child).wait())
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
    let status = status.map_err(|error| failure(option, &error))?;
    if status.success() { Ok(()) } else { Err(failure(option, &status)) }
}

pub(super) fn failure(option: &str, reason: &impl ToString) -> Failure {
    let message = format!("the command of {option} failed ({})", text::escape(&reason.to_string()));
    Failure::new(Exit::Stopped, message)
}
