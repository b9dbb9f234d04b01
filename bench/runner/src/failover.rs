//! The command `failover`: kills the leader of a cluster under load, several times, and measures
//! how long the tasks that had started were delayed.
//!
//! The tasks do nothing, so each ends soon after its start, unless its machine is dead or a message
//! is lost. For each kill this program measures the time until every task of the dead machine has
//! started on another one, and the time until all tasks that had started are done. For comparison
//! it prints the longest time of a task before the kill, which depends on the load of this machine.

use crate::bench::{
    bench_env::{self, BenchEnv},
    cluster::{OwnerCluster, api_address},
    process::{self, until},
    trivial,
};
use anyhow::{Context as _, bail, ensure};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    path::PathBuf,
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};
use xtask_lib::{project::Project, steps::Steps};

/// Number of other owners, each with one machine. The verification `2of3` needs three owners.
const OTHER_OWNERS: usize = 2;
/// Number of tasks of a job: more than the cluster completes before it has a new leader.
const TASKS: &str = "5000";
/// Number of tasks that are done before the leader is killed.
const DONE_BEFORE_KILL: usize = 200;
/// How long each part of a measurement may take.
const LIMIT: Duration = Duration::from_secs(600);
/// The verifications of the jobs, in turn.
const VERIFICATIONS: [&str; 2] = ["single", "2of3"];

#[derive(Debug, PartialEq, Eq)]
struct Options {
    kills: usize,
    machines: usize,
    /// The binary to measure; by default the release build.
    polity: Option<PathBuf>,
    build: bool,
    dir: PathBuf,
}

impl Options {
    fn parse(args: &[String]) -> anyhow::Result<Self> {
        let dir = std::env::temp_dir();
        let mut options = Self { kills: 10, machines: 3, polity: None, build: true, dir };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            if name == "--no-build" {
                options.build = false;
                continue;
            }
            let value = args.next().with_context(|| format!("{name} needs a value"))?;
            let number =
                || value.parse().with_context(|| format!("{name} {value} is not a number"));
            match name.as_str() {
                "--kills" => options.kills = number()?,
                "--machines" => options.machines = number()?,
                "--polity" => options.polity = Some(value.into()),
                "--dir" => options.dir = value.into(),
                other => bail!(
                    "failover takes --kills N, --machines N, --polity FILE, --no-build and --dir DIR, \
                     not {other}"
                ),
            }
        }
        ensure!(options.kills > 0, "--kills 0 measures nothing");
        ensure!(
            matches!(options.machines, 3 | 5 | 7),
            "--machines must be 3, 5 or 7: all machines vote, and one of them is down at times"
        );
        Ok(options)
    }
}

/// Kills the leader several times, and prints the results of each kill and a summary.
pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    let Options { kills, machines, polity, build, dir } = Options::parse(args)?;
    let env = match polity {
        Some(polity) => BenchEnv::with_binary(polity, project, &dir, false)?,
        None => {
            if build {
                bench_env::build_binaries(steps, std::iter::empty())?;
            }
            BenchEnv::new(project, &dir, false)?
        }
    };
    let program = trivial::write_empty_program(&env.new_dir("program")?)?;
    let mut cluster = OwnerCluster::start(&env, OTHER_OWNERS + 1, machines)?;
    eprintln!("{machines} machines of one owner, and {OTHER_OWNERS} of other owners");
    let mut delays = Vec::new();
    for number in 0..kills {
        let verification = VERIFICATIONS[number % VERIFICATIONS.len()];
        let delay = measure_kill(&env, &mut cluster, &program, verification)?;
        println!("{:>2}. {verification:>6}: {delay}", number + 1);
        delays.push(delay);
    }
    println!("{machines} machines, the leader killed {kills} times; minimum, median and maximum:");
    print_summary(
        "until the tasks of the dead machine had started on another one",
        delays.iter().map(|delay| delay.reassigned),
    );
    print_summary(
        "until all tasks that had started were done",
        delays.iter().map(|delay| delay.all_done),
    );
    print_summary("longest task before the kill", delays.iter().map(|delay| delay.longest_before));
    Ok(())
}

fn print_summary(title: &str, times: impl Iterator<Item = Duration>) {
    let mut times: Vec<_> = times.map(|time| time.as_secs_f64()).collect();
    times.sort_unstable_by(f64::total_cmp);
    if let [min, .., max] | [min @ max] = &times[..] {
        println!("  {title}: {min:.2}, {:.2} and {max:.2} s", times[times.len() / 2]);
    }
}

/// The delay of tasks after the death of a leader.
#[derive(Debug)]
struct Delay {
    /// From the kill until every task of the dead machine had started on another one, or was done.
    reassigned: Duration,
    /// From the kill until every task that had started was done.
    all_done: Duration,
    /// The longest time of a task that was done before the kill.
    longest_before: Duration,
    /// Number of tasks that had started and were not done at the kill.
    tasks: usize,
    /// Number of live nodes that the home considered lost.
    falsely_lost: usize,
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reassigned, all_done, longest_before, tasks, falsely_lost } = self;
        let [reassigned, all_done, longest_before] =
            [reassigned, all_done, longest_before].map(Duration::as_secs_f64);
        write!(
            f,
            "{reassigned:.2} s until the tasks of the dead machine had started on another one, \
             {all_done:.2} s until all {tasks} tasks that had started were done (before the kill the \
             longest took {longest_before:.2} s); {falsely_lost} live nodes were considered lost"
        )
    }
}

/// Kills the leader while a job runs, and starts it again when all tasks that had started are done.
fn measure_kill(
    env: &BenchEnv,
    cluster: &mut OwnerCluster<'_>,
    program: &std::path::Path,
    verification: &str,
) -> anyhow::Result<Delay> {
    let (leader, leader_key) = cluster.leader()?;
    let other = (leader + 1) % cluster.machines.len();
    let mut run = cluster.machines[other].polity(&["run"]);
    run.arg(program).args(["--fresh", "--detach", "--verify", verification, "--array", TASKS]);
    let job = process::run(&env.scratch, &mut run, LIMIT)?.stdout.trim().to_string();
    let events = request_events(&api_address(&cluster.machines[other].data)?, &job)?;
    let history = Mutex::new(TaskHistory::default());
    let locked = || history.lock().unwrap_or_else(PoisonError::into_inner);
    let delay = thread::scope(|scope| {
        // This thread ends with the job, which is cancelled below.
        scope.spawn(|| record_events(events, &history));
        let measured =
            (|| {
                until("tasks to be done", LIMIT, || {
                    Ok((locked().done.len() >= DONE_BEFORE_KILL).then_some(()))
                })?;
                cluster.machines[leader].kill()?;
                let killed_at = Instant::now();
                until("all tasks that had started", LIMIT, || {
                    Ok(locked().delay(killed_at, &leader_key))
                })
            })();
        let mut cancel = cluster.machines[other].polity(&["job", "cancel", &job]);
        process::run(&env.scratch, &mut cancel, LIMIT)?;
        measured
    })?;
    cluster.start_again(leader)?;
    cluster.wait_for_voters(cluster.machines.len())?;
    Ok(delay)
}

/// The events of a job's tasks, with the time at which this program received them.
#[derive(Default)]
struct TaskHistory {
    /// For each task the nodes that started it.
    started: BTreeMap<u64, Vec<(Instant, String)>>,
    done: BTreeMap<u64, Instant>,
    /// Nodes that the home considered lost.
    lost: Vec<(Instant, String)>,
}

impl TaskHistory {
    fn record(&mut self, event: &Value) {
        let now = Instant::now();
        let task = |event: &Value| event["task"].as_u64();
        let node = || event["node"].as_str().unwrap_or_default().to_string();
        match event["event"].as_str() {
            Some("started") => {
                let task = task(event).unwrap_or_default();
                self.started.entry(task).or_default().push((now, node()));
            }
            Some("agreed") => self.done.extend(task(&event["outcome"]).map(|task| (task, now))),
            Some("unsettled") => self.done.extend(task(event).map(|task| (task, now))),
            Some("skipped") if event["reason"] == "lost" => self.lost.push((now, node())),
            _ => {}
        }
    }

    /// The delay after the kill of the node `dead`; `None` while a task that had started is not
    /// done.
    fn delay(&self, killed_at: Instant, dead: &str) -> Option<Delay> {
        let (mut reassigned, mut all_done, mut longest_before) = Default::default();
        let mut tasks = 0;
        for (task, started) in &self.started {
            let first = started.first().filter(|(at, _)| *at <= killed_at);
            let Some((first_start, _)) = first else { continue };
            let done = *self.done.get(task)?;
            if done <= killed_at {
                longest_before = done.duration_since(*first_start).max(longest_before);
                continue;
            }
            tasks += 1;
            all_done = done.duration_since(killed_at).max(all_done);
            if started.iter().any(|(at, node)| *at <= killed_at && node == dead) {
                let again = started.iter().find(|(at, node)| *at > killed_at && node != dead);
                let again = again.map_or(done, |(at, _)| done.min(*at));
                reassigned = again.duration_since(killed_at).max(reassigned);
            }
        }
        let lost = self.lost.iter().filter(|(at, node)| *at > killed_at && node != dead);
        let falsely_lost = lost.map(|(_, node)| node).collect::<BTreeSet<_>>().len();
        Some(Delay { reassigned, all_done, longest_before, tasks, falsely_lost })
    }
}

/// Records events until the stream ends. If the node fails, the stream ends early, and the caller
/// runs into its time limit.
fn record_events(events: BufReader<TcpStream>, history: &Mutex<TaskHistory>) {
    for line in events.lines().map_while(Result::ok) {
        if let Ok(event) = serde_json::from_str(&line) {
            history.lock().unwrap_or_else(PoisonError::into_inner).record(&event);
        }
    }
}

/// Requests the events of a job from a node.
fn request_events(
    (addr, token): &(String, String),
    job: &str,
) -> anyhow::Result<BufReader<TcpStream>> {
    let mut stream = TcpStream::connect(addr).with_context(|| addr.clone())?;
    // HTTP/1.0 has no chunked encoding, so the body consists of plain lines.
    let head = format!(
        "GET /v1/jobs/{job}/events HTTP/1.0\r\nhost: {addr}\r\nauthorization: Bearer {token}\r\n\r\n"
    );
    stream.write_all(head.as_bytes())?;
    let mut answer = BufReader::new(stream);
    let mut line = String::new();
    answer.read_line(&mut line)?;
    ensure!(line.contains(" 200 "), "events of {job}: {line}");
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::{Options, TaskHistory};
    use serde_json::json;
    use std::time::{Duration, Instant};

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn options_have_defaults_and_wrong_values_are_refused() {
        let default = parse("").expect("all options have defaults");
        assert_eq!((default.kills, default.machines, default.build), (10, 3, true));
        let line = "--kills 2 --machines 5 --no-build --polity x";
        let other = parse(line).expect("the options are valid");
        assert_eq!((other.kills, other.machines, other.build), (2, 5, false));
        assert_eq!(other.polity, Some("x".into()));
        for wrong in ["--kills 0", "--machines 4", "--kills", "--machines x", "--leaders 2"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_delay_covers_all_tasks_that_had_started() {
        let mut history = TaskHistory::default();
        let start =
            |task: u64, node: &str| json!({ "event": "started", "task": task, "node": node });
        let agree = |task: u64| json!({ "event": "agreed", "outcome": { "task": task } });
        [start(0, "a"), start(1, "a"), agree(0)].iter().for_each(|event| history.record(event));
        let killed_at = Instant::now();
        history.record(&start(2, "b"));
        assert!(history.delay(killed_at, "a").is_none(), "task 1 is not done");
        for node in ["a", "b"] {
            history
                .record(&json!({ "event": "skipped", "task": 1, "node": node, "reason": "lost" }));
        }
        history.record(&start(1, "b"));
        history.record(&agree(1));
        let delay = history.delay(killed_at, "a").expect("all tasks that had started are done");
        assert_eq!((delay.tasks, delay.falsely_lost), (1, 1));
        assert!(delay.all_done >= delay.reassigned && delay.reassigned > Duration::ZERO);
    }
}
