//! The row `chaos` of `wan`: jobs, a flow and a service, while links go down at random.

use super::{
    client::{Client, OTHER_OWNERS},
    network::{HOME, OWNERS, Wan},
};
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Unit},
    process::until,
    trivial,
};
use anyhow::ensure;
use fastrand::Rng;
use links::Profile;
use std::{
    collections::BTreeSet,
    fs,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

type Job = fn(&Client) -> anyhow::Result<Duration>;

/// Each kind of job has its own user, who pauses for this many seconds between two jobs.
const JOBS: [(&str, u64, Job); 5] = [
    ("a small sweep", 10, |client| client.small_tasks(20)),
    ("a shared input", 40, |client| client.shared_input(6, 6_000_000)),
    ("separate inputs", 40, |client| client.separate_inputs(3, 2_000_000)),
    ("a long task", 120, |client| client.long_task(8_000_000_000)),
    ("two steps", 20, two_steps),
];
const FLOW: &str = "[source.lines]\nfrom = 'http'\n\
                    [stage.echo]\nrun = 'echo.wasm'\nin = 'lines'\n\
                    [sink.file]\nin = 'echo'\nto = 'echoed.txt'\n";
const LINE_PAUSE_S: u64 = 3;
/// How long the flow may take to catch up after its last line.
const MAX_FLOW_LAG: Duration = Duration::from_secs(300);
/// A service must have left a host that has been away for this long.
const FAILOVER_S: u64 = 45;

struct Chaos {
    wan: Wan,
    start: Instant,
    length: Duration,
    passed: AtomicU32,
    failed: AtomicU32,
}

pub(super) fn run(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let minutes = env.wan.chaos_minutes.unwrap_or(env.full_or_quick(30, 3));
    let chaos = &Chaos {
        wan: Wan::start(env, Profile::Far)?,
        start: Instant::now(),
        length: Duration::from_secs(minutes * 60),
        passed: AtomicU32::new(0),
        failed: AtomicU32::new(0),
    };
    let client = Client::patient(&chaos.wan)?;
    trivial::write_wasm(client.dir(), "echo", include_str!("echo.wat"))?;
    fs::write(client.dir().join("lines.toml"), FLOW)?;
    client.polity("stream run lines.toml --detach")?;
    client.polity(&format!("service run echo.wasm {OTHER_OWNERS}"))?;
    thread::scope(|scope| {
        for (name, pause_s, job) in JOBS {
            scope.spawn(move || chaos.repeat_job(name, pause_s, job));
        }
        scope.spawn(|| chaos.record("the flow", chaos.feed_flow(&client)));
        chaos.cut_links(env);
    });
    chaos.record("trust", chaos.wan.check_nobody_is_blamed(env));
    let failed = chaos.failed.load(Relaxed);
    ensure!(failed == 0, "{failed} checks failed with --seed {}", env.wan.seed);
    let title = format!("{minutes} minutes of outages with the seed {}", env.wan.seed);
    let passed = chaos.passed.load(Relaxed).into();
    Ok(vec![chaos.wan.figure(&title).with("passed checks", passed, Unit::Count)])
}

impl Chaos {
    fn time_left(&self) -> Duration {
        self.length.saturating_sub(self.start.elapsed())
    }

    /// Waits, at most until the end of the run. Returns whether the run goes on.
    fn pause(&self, seconds: u64) -> bool {
        thread::sleep(self.time_left().min(Duration::from_secs(seconds)));
        !self.time_left().is_zero()
    }

    fn print(&self, message: &str) {
        eprintln!("{:>5} s: {message}", self.start.elapsed().as_secs());
    }

    fn record(&self, name: &str, result: anyhow::Result<()>) {
        if let Err(error) = result {
            self.print(&format!("{name} FAILED: {error:#}"));
            self.failed.fetch_add(1, Relaxed);
        } else {
            self.passed.fetch_add(1, Relaxed);
        }
    }

    fn repeat_job(&self, name: &str, pause_s: u64, job: Job) {
        while !self.time_left().is_zero() {
            let took = Client::patient(&self.wan).and_then(|client| job(&client));
            self.record(name, took.map(|took| self.print(&format!("{name} took {took:.1?}"))));
            self.pause(pause_s);
        }
    }

    /// Every line must reach the sink once, and in order.
    fn feed_flow(&self, client: &Client) -> anyhow::Result<()> {
        let mut sent = String::new();
        while self.pause(LINE_PAUSE_S) {
            let line = format!("line at {} s\n", self.start.elapsed().as_secs());
            fs::write(client.dir().join("line.txt"), &line)?;
            match client.polity("stream send lines line.txt") {
                Ok(_) => sent += &line,
                Err(error) => self.record("a line for the flow", Err(error)),
            }
        }
        let sink = client.dir().join("echoed.txt");
        until("the last line of the flow", MAX_FLOW_LAG, || {
            let found = if sink.exists() { fs::read_to_string(&sink)? } else { String::new() };
            ensure!(sent.starts_with(&found), "the sink has other lines than were sent:\n{found}");
            Ok((found == sent).then_some(()))
        })
    }

    /// About half of the outages are short, and about one in five hits two hosts.
    fn cut_links(&self, env: &BenchEnv) {
        let mut random = Rng::with_seed(env.wan.seed);
        while self.pause(random.u64(1..=30)) {
            let draws = if random.u8(..4) == 0 { 2 } else { 1 };
            let hosts: BTreeSet<_> = (0..draws).map(|_| random.usize(..OWNERS)).collect();
            let seconds = if random.bool() { random.u64(1..=15) } else { random.u64(16..=120) };
            self.print(&format!("the links of the hosts {hosts:?} go down for {seconds} s"));
            hosts.iter().for_each(|host| self.wan.links.cut(*host));
            if self.pause(seconds) && seconds >= FAILOVER_S && !hosts.contains(&HOME) {
                self.record("a call during an outage", self.call_service());
            }
            hosts.iter().for_each(|host| self.wan.links.heal(*host));
            self.record("a call after an outage", self.call_service());
            self.record("trust", self.wan.check_nobody_is_blamed(env));
        }
    }

    fn call_service(&self) -> anyhow::Result<()> {
        let answer = Client::new(&self.wan)?.polity("service call echo / --body hello")?.stdout;
        ensure!(answer.trim() == "hello", "the service answered {answer:?}");
        Ok(())
    }
}

/// The second job inverts the results of the first one again.
fn two_steps(client: &Client) -> anyhow::Result<Duration> {
    let first = client.small_tasks(4)?;
    let second = client.run("trivial.wasm --each out/*.bin --arg {} -o again")?;
    for input in fs::read_dir(client.dir().join("in"))? {
        let input = input?;
        let output = fs::read(client.dir().join("again").join(input.file_name()))?;
        ensure!(output == fs::read(input.path())?, "a result of the second step is wrong");
    }
    Ok(first + second)
}
