//! Runs other programs as named steps, one after the other, and measures how long each takes.

use crate::project::{Project, cargo};
use anyhow::{Context as _, bail, ensure};
use std::{
    borrow::Cow,
    ffi::OsStr,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

/// The priority of the programs that steps start.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Priority {
    Normal,
    /// Programs get only processor time that nothing else wants.
    Lowest,
}

/// The steps of one `cargo xtask` command.
pub(crate) struct Steps {
    root: PathBuf,
    /// Whether `setpriv` is installed, which makes child processes end when this program ends.
    setpriv: bool,
    priority: Priority,
    done: Vec<(String, Duration)>,
}

impl Steps {
    pub(crate) fn new(project: &Project) -> Self {
        let setpriv = succeeds(Command::new("setpriv").args(["--pdeathsig", "TERM", "true"]));
        Self { root: project.root.clone(), setpriv, priority: Priority::Normal, done: Vec::new() }
    }

    /// Runs two series of steps at the same time; `priority` applies to the second.
    ///
    /// # Errors
    /// The failures of both, once both have ended.
    pub(crate) fn side_by_side(
        &mut self,
        first: impl FnOnce(&mut Self) -> anyhow::Result<()>,
        priority: Priority,
        second: impl FnOnce(&mut Self) -> anyhow::Result<()> + Send,
    ) -> anyhow::Result<()> {
        let mut other = self.beside(priority);
        let results = std::thread::scope(|scope| {
            let running = scope.spawn(|| second(&mut other));
            (first(self), running.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        });
        self.done.extend(
            other.done.into_iter().map(|(title, time)| (format!("meanwhile: {title}"), time)),
        );
        match results {
            (Err(first), Err(second)) => bail!("{first:#}\n{second:#}"),
            (first, second) => first.and(second),
        }
    }

    /// Runs some steps while one cargo command runs with the lowest priority, and waits for both.
    ///
    /// # Errors
    /// If either fails. A failed step stops cargo, so that nobody waits minutes for the message;
    /// the compilers that cargo has started still finish their crate.
    pub(crate) fn while_cargo_runs<T>(
        &mut self,
        title: &str,
        line: &str,
        steps: impl FnOnce(&mut Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        eprintln!("\n==> meanwhile: {title}");
        let start = Instant::now();
        let mut command = self.beside(Priority::Lowest).cargo(line);
        let mut child = command.spawn().with_context(|| cannot_run(title, &command))?;
        let result = steps(self);
        if result.is_err() {
            child.kill().with_context(|| format!("{title}: cannot be stopped"))?;
        }
        let status = child.wait().with_context(|| title.to_owned())?;
        self.done.push((format!("{title}, with the steps above"), start.elapsed()));
        let value = result?;
        check_status(title, &command, status)?;
        Ok(value)
    }

    /// An empty series of steps, to run beside this one.
    fn beside(&self, priority: Priority) -> Self {
        Self { root: self.root.clone(), priority, done: Vec::new(), ..*self }
    }

    /// A command that runs in the root of the checkout. The kernel ends it when this program ends
    /// for any reason, if `setpriv` is installed. Otherwise only Ctrl-C in a terminal ends both.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let setpriv = ["setpriv", "--pdeathsig", "TERM", "--"].iter().filter(|_| self.setpriv);
        let nice = ["nice", "-n", "19"].iter().filter(|_| self.priority == Priority::Lowest);
        let words: Vec<_> = setpriv.chain(nice).map(OsStr::new).chain([program.as_ref()]).collect();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]);
        command.current_dir(&self.root);
        // `cargo run` sets variables that describe this package. Build scripts watch them, so a
        // cargo that inherits them would rebuild what a plain cargo has built.
        for (name, _) in std::env::vars_os().filter(|(name, _)| describes_package(name)) {
            command.env_remove(name);
        }
        command
    }

    /// A cargo command with the words of `line` as arguments.
    pub(crate) fn cargo(&self, line: &str) -> Command {
        let mut command = self.command(cargo());
        // The variable would take the place of `xtask/compile-and-lint`.
        command.args(line.split_whitespace()).env_remove("RUSTC_WORKSPACE_WRAPPER");
        command
    }

    /// Like [`Steps::cargo`], for a crate outside of the workspace.
    pub(crate) fn cargo_in(&self, directory: &Path, target: &Path, line: &str) -> Command {
        let mut command = self.cargo(line);
        command.current_dir(directory).arg("--target-dir").arg(target);
        command
    }

    /// Runs one step to its end.
    ///
    /// # Errors
    /// If the program cannot be started, or fails.
    pub(crate) fn run(&mut self, title: &str, command: &mut Command) -> anyhow::Result<()> {
        let status = self.status(title, command)?;
        check_status(title, command, status)
    }

    /// Runs one step to its end and returns what it printed.
    ///
    /// # Errors
    /// If the program cannot be started, or fails.
    pub(crate) fn output(&mut self, title: &str, command: &mut Command) -> anyhow::Result<String> {
        eprintln!("\n==> {title}");
        let start = Instant::now();
        let output = command.stderr(Stdio::inherit()).output();
        let output = output.with_context(|| format!("cannot run {}", command_line(command)))?;
        self.done.push((title.into(), start.elapsed()));
        ensure!(output.status.success(), "{title}: {}", output.status);
        String::from_utf8(output.stdout).with_context(|| title.to_owned())
    }

    /// Runs one step to its end and returns its exit status, even if it failed.
    pub(crate) fn status(
        &mut self,
        title: &str,
        command: &mut Command,
    ) -> anyhow::Result<ExitStatus> {
        eprintln!("\n==> {title}");
        let start = Instant::now();
        let status = command.status().with_context(|| cannot_run(title, command))?;
        self.done.push((title.into(), start.elapsed()));
        Ok(status)
    }

    /// Prints how long each step took.
    pub(crate) fn summary(&self) {
        eprintln!();
        for (title, time) in &self.done {
            eprintln!("{:>7.1} s  {title}", time.as_secs_f64());
        }
        eprintln!("all steps succeeded");
    }
}

fn cannot_run(title: &str, command: &Command) -> String {
    format!("{title}: cannot run {}", command_line(command))
}

fn check_status(title: &str, command: &Command, status: ExitStatus) -> anyhow::Result<()> {
    if status.success() {
        return Ok(());
    }
    // Other steps may keep printing for minutes.
    eprintln!("\n==> FAILED: {title}");
    let directory = command.get_current_dir().unwrap_or(Path::new(".")).display();
    bail!("{title}: {status}; see above\n  the step was, in {directory}: {}", command_line(command))
}

fn describes_package(variable: &OsStr) -> bool {
    let name = variable.as_encoded_bytes();
    name.starts_with(b"CARGO_PKG_") || name.starts_with(b"CARGO_MANIFEST_")
}

/// Whether a command can be started and succeeds. Its output is discarded.
pub(crate) fn succeeds(command: &mut Command) -> bool {
    let quiet = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    quiet.status().is_ok_and(|status| status.success())
}

/// The command as a user would type it, without `setpriv`.
fn command_line(command: &Command) -> String {
    let mut words: Vec<_> = command.get_args().map(|arg| arg.to_string_lossy()).collect();
    if command.get_program() == "setpriv" {
        words.drain(..3);
    } else {
        words.insert(0, command.get_program().to_string_lossy());
    }
    let quoted = |word: Cow<str>| match word.contains([' ', '\'', '*']) {
        true => format!("'{}'", word.replace('\'', r"'\''")),
        false => word.into_owned(),
    };
    words.into_iter().map(quoted).collect::<Vec<_>>().join(" ")
}
