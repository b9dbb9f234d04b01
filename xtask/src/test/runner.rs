//! Runs tests side by side, each in a process of its own, and to the end after a failure.

use super::{report::Report, tiers};
use crate::{deadline::Deadline, steps::Steps};
use std::{
    ffi::OsStr,
    io::{self, Read as _, Write as _},
    process::{self, Command, ExitStatus, Stdio},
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

pub(super) fn run(tests: Vec<Test>, deadline: &Deadline) -> Report {
    let (alone, tests): (Vec<_>, Vec<_>) =
        tests.into_iter().partition(|test| tiers::runs_alone(&test.name));
    let mut report = Report::default();
    alone.into_iter().for_each(|test| report.add(test.run(deadline)));
    let (with_nodes, others): (Vec<_>, Vec<_>) =
        tests.into_iter().partition(|test| test.starts_nodes);
    let queues = [with_nodes, others].map(|tests| Mutex::new(tests.into_iter()));
    let report = Mutex::new(report);
    // One more than there are processors, because tests often wait.
    let threads = thread::available_parallelism().map_or(1, usize::from) + 1;
    thread::scope(|scope| {
        for index in 0..threads {
            let queues = if index < MAX_NODE_TESTS { &queues[..] } else { &queues[1..] };
            let next = || queues.iter().find_map(|queue| queue.lock().expect("no panic").next());
            let report = &report;
            scope.spawn(move || {
                while let Some(test) = next() {
                    let result = test.run(deadline);
                    report.lock().expect("no panic").add(result);
                }
            });
        }
    });
    report.into_inner().expect("no panic")
}

impl Test {
    fn run(self, deadline: &Deadline) -> Report {
        let unfinished = Report { unfinished: [self.name.clone()].into(), ..Report::default() };
        if deadline.has_expired() {
            return unfinished;
        }
        let start = Instant::now();
        let (status, output) =
            capture(self.command).unwrap_or_else(|error| (None, error.to_string()));
        let mut report = (self.parse)(&output);
        let line = format!("{:>7.1} s  {}", start.elapsed().as_secs_f64(), self.name);
        if status.is_some_and(|status| deadline.has_killed(status)) {
            report = Report { failed: report.failed, ..unfinished };
            if report.failed.is_empty() {
                print(&format!("cut off{line}"));
                return report;
            }
        }
        if status.is_some_and(|status| status.success()) && report.has_passed() {
            print(&format!("ok     {line}"));
            report.succeeded.push(self.name);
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

/// Runs a command. Returns its status and all that it printed. A command that succeeds but leaves a
/// process running has no status.
fn capture(mut command: Command) -> io::Result<(Option<ExitStatus>, String)> {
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
    Ok((
        (!has_leaked || !status.success()).then_some(status),
        format!("{output}({status}{leak})\n"),
    ))
}

#[cfg(test)]
mod tests {
    use super::{Command, Deadline, Report, Test, run, tiers::ALONE};
    use std::{fs, thread};

    fn shell(script: &str) -> Test {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        let parse = |text: &str| Report {
            passed: text.matches("good").count(),
            failed: text.matches("bad").map(String::from).collect(),
            ..Report::default()
        };
        Test { name: script.into(), command, starts_nodes: script.contains("nodes"), parse }
    }

    #[test]
    fn all_tests_run_after_a_failure_and_a_silent_one_fails() {
        let scripts = ["exit 1", "kill -9 $$", "true", "echo good nodes", "echo good good >&2"];
        let mut report = run(scripts.map(shell).into(), &Deadline::default());
        report.failed.sort();
        assert_eq!(report.passed, 3);
        assert_eq!(report.failed, scripts[..3]);
    }

    #[test]
    fn a_test_that_must_run_alone_ends_before_the_others_start() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let mut tests = Vec::from_iter(["test -e ended && echo good nodes"; 4].map(shell));
        tests.push(Test { name: ALONE[0].into(), ..shell("touch ended; echo good nodes") });
        for test in &mut tests {
            test.command.current_dir(&directory);
        }
        assert_eq!(run(tests, &Deadline::default()).passed, 5);
        Ok(())
    }

    #[test]
    fn a_test_that_leaves_a_process_running_fails() {
        // The process ends when the runner closes its output.
        let script = "echo good; while sleep 0.1 && echo; do :; done &";
        assert_eq!(run(vec![shell(script)], &Deadline::default()).failed, [script]);
    }

    #[test]
    fn the_deadline_keeps_failures_and_counts_nothing_unfinished_as_passed() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let pipes = ["a", "b"].map(|name| directory.path().join(name));
        assert!(Command::new("mkfifo").args(&pipes).status()?.success());
        let scripts = [
            "echo good nodes",
            "false nodes",
            "echo good nodes; echo > a; sleep infinity",
            "echo good bad nodes; echo > b; sleep infinity",
            "echo good late nodes",
        ];
        let deadline = Deadline::default();
        let mut tests = scripts.map(shell);
        for test in &mut tests {
            test.command.current_dir(&directory).envs([deadline.mark()]);
        }
        let report = thread::scope(|scope| {
            scope.spawn(|| {
                for pipe in pipes {
                    fs::read(pipe).expect("the test has started");
                }
                deadline.expire();
            });
            run(tests.into(), &deadline)
        });
        assert_eq!(report.passed, 1);
        assert_eq!(report.failed, ["false nodes", "bad"]);
        assert_eq!(Vec::from_iter(report.unfinished), [scripts[3], scripts[4], scripts[2]]);
        Ok(())
    }
}
