//! The time at which a command kills all processes that it has started, and starts no more.

use crate::steps::succeeds;
use std::{
    collections::BTreeSet,
    fs,
    process::{self, Command, ExitStatus},
    sync::{Arc, OnceLock, mpsc},
    thread,
    time::Duration,
};

/// Marks the processes. A process group would miss background nodes, which leave it.
const VARIABLE: &str = "XTASK_RUN";
const KILL_INTERVAL: Duration = Duration::from_secs(1);
/// Bounds the search if a process cannot be stopped and keeps forking.
const MAX_SEARCHES: usize = 100;

/// Expires only during [`Deadline::enforce`]. Clones share one state.
#[derive(Clone, Default)]
pub(crate) struct Deadline(Arc<OnceLock<()>>);

impl Deadline {
    /// Runs `work`, and lets the deadline expire after `limit`.
    pub(crate) fn enforce<T>(&self, limit: Duration, work: impl FnOnce() -> T) -> T {
        if limit.is_zero() {
            self.expire();
        }
        thread::scope(|scope| {
            let (_working, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                let mut wait = limit;
                while ended.recv_timeout(wait) == Err(mpsc::RecvTimeoutError::Timeout) {
                    self.expire();
                    // Another thread may have been about to start a process.
                    wait = KILL_INTERVAL;
                }
            });
            work()
        })
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.0.get().is_some()
    }

    pub(crate) fn has_killed(&self, status: ExitStatus) -> bool {
        self.has_expired() && status.code().is_none()
    }

    /// The environment variable of the processes to kill, with a value that no other deadline has.
    pub(crate) fn mark(&self) -> (&'static str, String) {
        (VARIABLE, format!("{}-{:p}", process::id(), self.0))
    }

    /// Stops all processes before it kills them, so that no test reports the death of its node.
    pub(crate) fn expire(&self) {
        self.0.get_or_init(|| ());
        let (name, value) = self.mark();
        let mut stopped = BTreeSet::new();
        for _ in 0..MAX_SEARCHES {
            let found = processes(&format!("{name}={value}\0"), &stopped);
            if found.is_subset(&stopped) {
                break;
            }
            signal("-STOP", &found);
            stopped.extend(found);
        }
        signal("-KILL", &stopped);
    }
}

/// The ids of the processes that have the mark in their environment, or one of these parents.
fn processes(mark: &str, parents: &BTreeSet<u32>) -> BTreeSet<u32> {
    let entries = fs::read_dir("/proc").expect("Linux lists its processes").flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.filter(|id| {
        let [environment, status] = ["environ", "status"].map(|file| {
            let bytes = fs::read(format!("/proc/{id}/{file}")).unwrap_or_default();
            String::from_utf8_lossy(&bytes).into_owned()
        });
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:\t")?.parse().ok());
        environment.contains(mark) || parent.is_some_and(|parent| parents.contains(&parent))
    })
    .collect()
}

fn signal(option: &str, ids: &BTreeSet<u32>) {
    let ids = ids.iter().map(u32::to_string);
    // A bare system has only the shell's `kill`. It goes on after a process that has ended.
    succeeds(Command::new("sh").args(["-c", r#"kill "$@""#, "sh", option]).args(ids));
}

#[cfg(test)]
mod tests {
    use crate::{project::Project, steps::Steps};
    use std::{
        io::{self, BufRead as _, BufReader},
        process::Stdio,
        time::Duration,
    };

    #[test]
    fn daemons_and_children_without_the_mark_are_killed_but_no_others() -> anyhow::Result<()> {
        let project = Project::find()?;
        let other_steps = Steps::new(&project);
        let mut other = other_steps.command("cat").stdin(Stdio::piped()).spawn()?;
        let steps = Steps::new(&project);
        let script = r#"setsid --fork sh -c "$0"; env -i setsid sh -c "$0"; echo survived"#;
        let mut command = steps.command("sh");
        command.args(["-c", script, "echo ready; read line; echo survived"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut output = BufReader::new(child.stdout.take().expect("a pipe"));
        assert_eq!((&mut output).lines().take(2).count(), 2);
        steps.deadline.expire();
        // `wait` closes the input, so a survivor goes on.
        assert!(steps.deadline.has_killed(child.wait()?));
        assert_eq!(io::read_to_string(output)?, "");
        assert!(other.wait()?.success());
        Ok(())
    }

    #[test]
    fn steps_that_are_cut_off_do_not_fail_and_earlier_failures_stay() -> anyhow::Result<()> {
        let mut steps = Steps::new(&Project::find()?);
        steps.check("early", &mut steps.command("false"));
        steps.deadline.clone().enforce(Duration::from_millis(100), || {
            steps.check("endless", steps.command("sleep").arg("infinity"));
            steps.with_background(
                false,
                |steps| steps.check("late", &mut steps.command("false")),
                |steps| {
                    steps.attempt(|steps| {
                        steps.output("build", &mut steps.command("true")).map(drop)
                    })
                },
            );
        });
        assert!(matches!(steps.failures(), [only] if only.starts_with("early")));
        assert_eq!(Vec::from_iter(steps.unfinished), ["build", "endless", "late"]);
        Ok(())
    }
}
