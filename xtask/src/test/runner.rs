//! Runs tests side by side, each in a process of its own, and to the end after a failure.

use super::report::Report;
use crate::steps::Steps;
use std::{
    ffi::OsStr,
    io::{self, Read as _, Write as _},
    process::{self, Command, Stdio},
    sync::{Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};

/// Idle nodes use the processor, too. With more tests of whole nodes at once, elections time out.
const MAX_NODE_TESTS: usize = 2;
/// How long the processes that a test has started may outlive it.
const LEAK_TIMEOUT: Duration = Duration::from_secs(5);

/// A process that runs one Rust test, or a suite of other tests.
pub(super) struct Test {
    pub(super) name: String,
    pub(super) command: Command,
    pub(super) starts_nodes: bool,
    /// Reads the results from the output.
    pub(super) parse: fn(&str) -> Report,
}

/// A command that is stopped after some minutes, together with its children.
pub(super) fn with_timeout(steps: &Steps, minutes: u32, program: impl AsRef<OsStr>) -> Command {
    let mut command = steps.command("timeout");
    command.args(["--verbose", "--kill-after=10", &format!("{minutes}m")]).arg(program);
    command
}

pub(super) fn run(tests: Vec<Test>) -> Report {
    let (with_nodes, others): (Vec<_>, Vec<_>) =
        tests.into_iter().partition(|test| test.starts_nodes);
    let queues = [with_nodes, others].map(|tests| Mutex::new(tests.into_iter()));
    let report = Mutex::new(Report::default());
    // One more than there are processors, because tests often wait.
    let threads = thread::available_parallelism().map_or(1, usize::from) + 1;
    thread::scope(|scope| {
        for index in 0..threads {
            let queues = if index < MAX_NODE_TESTS { &queues[..] } else { &queues[1..] };
            let next = || queues.iter().find_map(|queue| queue.lock().expect("no panic").next());
            let report = &report;
            scope.spawn(move || {
                while let Some(test) = next() {
                    let result = test.run();
                    report.lock().expect("no panic").add(result);
                }
            });
        }
    });
    report.into_inner().expect("no panic")
}

impl Test {
    fn run(self) -> Report {
        let start = Instant::now();
        let (succeeded, output) =
            capture(self.command).unwrap_or_else(|error| (false, error.to_string()));
        let mut report = (self.parse)(&output);
        let line = format!("{:>7.1} s  {}", start.elapsed().as_secs_f64(), self.name);
        if succeeded && report.has_passed() {
            print(&format!("ok     {line}"));
            return report;
        }
        print(&format!("FAILED {line}\n{output}"));
        if report.failed.is_empty() {
            report.failed.push(self.name);
        }
        report
    }
}

/// Ends the whole run if the reader has left, as `head` does.
fn print(text: &str) {
    if writeln!(io::stdout(), "{text}").is_err() {
        process::exit(1);
    }
}

/// Runs a command. Returns whether it succeeded, and all that it printed.
fn capture(mut command: Command) -> io::Result<(bool, String)> {
    let (mut reader, writer) = io::pipe()?;
    let mut child =
        command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // The command holds the pipe open.
    drop(command);
    let (send, pieces) = mpsc::channel();
    // This thread ends when the last process closes the pipe.
    thread::spawn(move || {
        let mut buffer = [0; 8192];
        while let Ok(length @ 1..) = reader.read(&mut buffer)
            && send.send(buffer[..length].to_vec()).is_ok()
        {}
    });
    let status = child.wait()?;
    let deadline = Instant::now() + LEAK_TIMEOUT;
    let mut output = Vec::new();
    let has_leaked = loop {
        let Some(left) = deadline.checked_duration_since(Instant::now()) else { break true };
        match pieces.recv_timeout(left) {
            Ok(piece) => output.extend(piece),
            Err(error) => break error == mpsc::RecvTimeoutError::Timeout,
        }
    };
    let leak = if has_leaked { "; the test left a process running" } else { "" };
    let output = String::from_utf8_lossy(&output);
    Ok((status.success() && !has_leaked, format!("{output}({status}{leak})\n")))
}

#[cfg(test)]
mod tests {
    use super::{Command, Report, Test, run};

    fn shell(script: &str) -> Test {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        let parse = |text: &str| Report { passed: text.matches("good").count(), failed: vec![] };
        Test { name: script.into(), command, starts_nodes: script.contains("nodes"), parse }
    }

    #[test]
    fn all_tests_run_after_a_failure_and_a_silent_one_fails() {
        let scripts = ["exit 1", "kill -9 $$", "true", "echo good nodes", "echo good good >&2"];
        let mut report = run(scripts.map(shell).into());
        report.failed.sort();
        assert_eq!(report.passed, 3);
        assert_eq!(report.failed, scripts[..3]);
    }

    #[test]
    fn a_test_that_leaves_a_process_running_fails() {
        // The process ends when the runner closes its output.
        let script = "echo good; while sleep 0.1 && echo; do :; done &";
        assert_eq!(run(vec![shell(script)]).failed, [script]);
    }
}
