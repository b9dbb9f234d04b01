//! Linux namespaces in which commands can run.

use std::{
    io::{self, BufRead as _, BufReader},
    process::{Child, Command, Stdio},
};

/// Namespaces that exist as long as this value. A process keeps them alive, and it ends when its
/// stdin closes.
pub struct Namespace(Process);

impl Namespace {
    /// A network namespace with only its own loopback, in a user namespace that may change it.
    pub fn network() -> io::Result<Self> {
        let kinds = ["--user", "--map-root-user", "--net"];
        Self::new(Command::new("unshare").args(kinds), "ip link set lo up")
    }

    /// The namespaces that an `unshare` command creates, after a silent shell line has set them up.
    pub fn new(unshare: &mut Command, setup: &str) -> io::Result<Self> {
        unshare.args(["sh", "-e", "-c", &format!("{setup}; echo ready; exec cat")]);
        Ok(Self(Process::start(unshare)?.0))
    }

    /// The process that keeps the namespaces alive; other commands identify them by it.
    pub fn pid(&self) -> u32 {
        self.0.0.id()
    }

    /// Words before a command line that make the command run in the network namespace.
    pub fn prefix(&self) -> String {
        format!("nsenter --preserve-credentials --user --net --target {} --", self.pid())
    }

    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(self.prefix().split(' ').skip(1)).arg(program);
        command
    }

    /// Runs a shell line, which must succeed, and returns its output.
    pub fn shell(&self, line: &str) -> io::Result<String> {
        let output = self.command("sh").args(["-e", "-c", line]).output()?;
        if !output.status.success() {
            let reason = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("{line}: {reason}")));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// A process that ends with this value.
pub(crate) struct Process(pub(crate) Child);

impl Process {
    /// Starts a command, and waits for the first line that it prints.
    pub(crate) fn start(command: &mut Command) -> io::Result<(Self, String)> {
        let program = command.get_program().display().to_string();
        let failure = |reason: String| io::Error::other(format!("{program}: {reason}"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Self(command.spawn().map_err(|error| failure(error.to_string()))?);
        let stdout = process.0.stdout.as_mut().expect("stdout is a pipe");
        let Some(line) = BufReader::new(stdout).lines().next() else {
            let stderr = process.0.stderr.take().expect("stderr is a pipe");
            return Err(failure(io::read_to_string(stderr)?));
        };
        Ok((process, line?))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have ended already.
        let _killed = self.0.kill();
        let _waited = self.0.wait();
    }
}
