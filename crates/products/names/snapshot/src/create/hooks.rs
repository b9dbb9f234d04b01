//! Runs the shell commands of a snapshot: those that pause a program, and the one that prints a dump.

use super::SnapshotPlan;
use client::{Exit, Failure, text};
use concurrency::{lock, try_blocking};
use std::{
    io,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex},
};

/// Shells that may have `pipefail`; the `sh` of Debian 12 lacks it. The options make bash treat braces
/// and `echo` as that `sh` does.
const PIPEFAIL_SHELLS: [(&str, &[&str]); 2] =
    [("sh", &["-o", "pipefail"]), ("bash", &["--norc", "+B", "-O", "xpg_echo", "-o", "pipefail"])];
/// The exit code of a shell whose program was ended by SIGPIPE.
const BROKEN_PIPE: i32 = 141;

/// The time between the two commands. The second one runs whatever happens meanwhile, also if the first
/// one fails halfway or the user interrupts.
pub(super) struct Pause {
    before: Option<Arc<Mutex<Child>>>,
    after: Option<Command>,
}

impl Pause {
    pub(super) async fn begin(plan: &SnapshotPlan) -> Result<Self, Failure> {
        // Without pipefail, so that nothing keeps the second command from resuming the program.
        let after = plan.after.as_ref().map(|line| hook(shell(plan, "sh", &[], line)));
        let mut pause = Self { before: None, after };
        if let Some(line) = &plan.before {
            let child = spawn("--before", &mut hook(strict_shell(plan, line)?))?;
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
        let run = |mut after: Command| check("--after", spawn("--after", &mut after)?.wait());
        self.after.take().map_or(Ok(()), run).and(before)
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

pub(crate) fn may_have_pipe(line: &str) -> bool {
    line.split("||").any(|part| part.contains('|'))
}

/// A shell in which a pipeline fails if any of its programs does.
pub(super) fn strict_shell(plan: &SnapshotPlan, line: &str) -> Result<Command, Failure> {
    if !may_have_pipe(line) {
        return Ok(shell(plan, "sh", &[], line));
    }
    let works = |(program, options): &(&str, &[&str])| {
        let probe = Command::new(program).args(*options).args(["-c", ":"]).output();
        probe.is_ok_and(|it| it.status.success())
    };
    let (program, options) = PIPEFAIL_SHELLS.into_iter().find(works).ok_or_else(|| {
        Failure::usage("the shell of this machine cannot tell whether a pipeline has failed")
            .next("install bash, or move the command into a script that checks each program")
    })?;
    Ok(shell(plan, program, options, line))
}

fn shell(plan: &SnapshotPlan, program: &str, options: &[&str], line: &str) -> Command {
    let mut command = Command::new(program);
    command.args(options).arg("-c").arg(line).stdin(Stdio::null());
    if let Some(directory) = &plan.directory {
        command.current_dir(directory);
    }
    command
}

/// Stdout is for the data of the command line, so a hook prints to stderr.
fn hook(mut command: Command) -> Command {
    command.stdout(io::stderr());
    command
}

pub(super) fn spawn(option: &str, command: &mut Command) -> Result<Child, Failure> {
    command.spawn().map_err(|error| {
        // The dot also finds a directory that this user may not enter.
        match command.get_current_dir().filter(|dir| !dir.join(".").is_dir()) {
            Some(dir) => failure(option, &format!("it runs in {}: {error}", dir.display()))
                .next("bring that directory back, or schedule again from another one"),
            None => failure(option, &error),
        }
    })
}

pub(super) fn check(option: &str, status: io::Result<ExitStatus>) -> Result<(), Failure> {
    let status = status.map_err(|error| failure(option, &error))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(BROKEN_PIPE) => Err(failure(option, &status).next(
            "a program in a pipeline stopped reading; if that is intended, write (CMD || true) | head",
        )),
        _ => Err(failure(option, &status)),
    }
}

fn failure(option: &str, reason: &impl ToString) -> Failure {
    let message = format!("the command of {option} failed ({})", text::escape(&reason.to_string()));
    Failure::new(Exit::Stopped, message)
}
