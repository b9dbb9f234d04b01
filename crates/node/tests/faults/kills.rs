//! Nodes are killed at random moments: no acknowledged job is lost, and no task becomes final
//! twice.

use super::{
    chain_index::ChainIndex,
    load::{Ended, Load},
    test_network::{
        MAX_WAIT, Node, api_client::ApiClient, env_number, found, inputs, nonstop_blocks, polity,
        program, until, up_all,
    },
};
use api::JobState;
use sim::Random;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

/// Number of nodes; all but the last one are validators.
const NODES: u8 = 5;
/// How long a node runs under load before it is killed, and how long it stays down, at most.
const MAX_UP_MS: u64 = 1_500;
const MAX_DOWN_MS: u64 = 1_500;
/// How long a node has run when it is killed during its start, at most.
const MAX_START_MS: u64 = 1_000;
/// One of this many starts is interrupted by another kill.
const INTERRUPTED_ONE_IN: u64 = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[test]
fn any_node_may_die_at_any_moment_and_every_acknowledged_job_ends_once() {
    let (kills, seed) = (env_number("POLITY_SOAK_KILLS", 8), env_number("POLITY_SOAK_SEED", 1));
    eprintln!("{kills} kills, seed {seed}");
    // A failed soak test is analysed: its directories stay where the environment says.
    let given_dir = std::env::var_os("POLITY_SOAK_DIR").map(PathBuf::from);
    let temporary = tempfile::tempdir().unwrap();
    let dir = given_dir.as_deref().unwrap_or(temporary.path());
    program(dir);
    inputs(dir, 3);
    let homes = found(dir, NODES, usize::from(NODES) - 1, nonstop_blocks());
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(NODES.into()));

    let mut injector = KillInjector::new(dir, &homes, nodes, seed);
    while injector.kills < kills {
        injector.kill_one(kills);
    }
    injector.wait_for_jobs();
    let nodes = std::mem::take(&mut injector.nodes);
    let clients: Vec<_> = homes.iter().map(|home| ApiClient::of(home)).collect();
    let summary = check_jobs(dir, &homes, &clients, &injector.load.ended);
    eprintln!("{kills} kills; {summary}");
    for node in &nodes {
        let log = node.as_ref().unwrap().log();
        assert!(!log.contains("panicked at"), "{log}");
    }
}

/// Nodes under load, one of which is down now and then.
struct KillInjector {
    homes: Vec<PathBuf>,
    nodes: Vec<Option<Node>>,
    down: Option<usize>,
    load: Load,
    random: Random,
    kills: u64,
}

impl KillInjector {
    fn new(dir: &Path, homes: &[PathBuf], nodes: Vec<Node>, seed: u64) -> Self {
        Self {
            homes: homes.to_vec(),
            nodes: nodes.into_iter().map(Some).collect(),
            down: None,
            load: Load::new(dir, homes, seed),
            random: Random::new(!seed),
            kills: 0,
        }
    }

    /// Keeps the load running until `is_enough`.
    #[track_caller]
    fn until(&mut self, what: &str, mut is_enough: impl FnMut(&mut Self) -> bool) {
        let end = Instant::now() + MAX_WAIT;
        while !is_enough(self) {
            self.load.keep_running(self.down);
            let late = Instant::now() >= end;
            assert!(!late, "waited too long for {what}; waiting:\n{}", self.load.waiting());
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Keeps the load running for a random time: the test needs kills at random moments.
    fn pause(&mut self, time: Duration) {
        let end = Instant::now() + time;
        self.until("a random time", |_| Instant::now() >= end);
    }

    /// Kills a node that has acknowledged jobs, once or more, and waits until it is back. Never is
    /// a second node down.
    fn kill_one(&mut self, kills: u64) {
        let before = self.load.acknowledged();
        self.until("jobs", |injector| injector.load.acknowledged() > before);
        let up_time = self.random.ms(0, MAX_UP_MS);
        self.pause(up_time);
        let victim = self.random.index(self.nodes.len());
        loop {
            let node = self.nodes[victim].take().expect("only one node is down at a time");
            self.down = Some(victim);
            let data = node.kill();
            self.kills += 1;
            let down_time = self.random.ms(0, MAX_DOWN_MS);
            self.pause(down_time);
            self.nodes[victim] = Some(Node::up(&data, &[], None));
            let again = self.random.below(INTERRUPTED_ONE_IN) == 0 && self.kills < kills;
            if !again {
                break;
            }
            let start = self.random.ms(0, MAX_START_MS);
            self.pause(start);
        }
        let others = self.homes.iter().enumerate().filter(|(index, _)| *index != victim);
        let height = others
            .map(|(_, home)| ApiClient::of(home).head())
            .max()
            .expect("there are other nodes");
        self.until("the node that died to be back", |injector| {
            let node = injector.nodes[victim].as_mut().expect("the node was started again");
            node.status().is_some_and(|status| {
                status["admitted"] == true
                    && status["parties"].as_u64() == Some(NODES.into())
                    && status["height"].as_u64() >= Some(height.0)
            })
        });
        self.down = None;
    }

    /// Waits until all submitted jobs have ended.
    fn wait_for_jobs(&mut self) {
        let end = Instant::now() + MAX_WAIT;
        while !self.load.is_over() {
            self.load.collect_ended();
            let late = Instant::now() >= end;
            assert!(!late, "these jobs do not end:\n{}", self.load.waiting());
            thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Checks every job against the ledger, and returns a summary.
fn check_jobs(dir: &Path, homes: &[PathBuf], clients: &[ApiClient], ended: &[Ended]) -> String {
    let network = client::data::read_genesis(&dir.join("genesis.polity")).unwrap().network();
    // Jobs whose client got no acknowledgement also end.
    let jobs_of = |api_client: &ApiClient| {
        until("all jobs to end", || {
            let jobs = api_client.jobs();
            jobs.iter().all(|job| job.state == JobState::Finished).then_some(jobs)
        })
    };
    let jobs: Vec<_> = clients.iter().map(jobs_of).collect();
    let chain_index = ChainIndex::of_all(clients);
    assert_eq!(chain_index.repeated(), [], "final more than once");
    let mut unsettled: BTreeMap<String, usize> = BTreeMap::new();
    let (mut acknowledged, mut settled) = (0, 0);
    for Ended { home, job, code, output } in ended {
        let Some(job) = job else { continue };
        acknowledged += 1;
        assert!(
            jobs[*home].iter().any(|summary| summary.job == *job),
            "{job} is missing: {output}"
        );
        let receipt = clients[*home].receipt(*job);
        let report = receipt.verify(Some(network)).unwrap_or_else(|e| panic!("{job}: {e}"));
        assert_eq!(report.job, *job);
        for (task, found) in &report.settled {
            assert_eq!(chain_index.final_at(*job, *task), [found.height], "{job} {task}");
        }
        for (task, why) in &report.unsettled {
            assert_eq!(chain_index.final_at(*job, *task), [], "{job} {task}: {why:?}");
            *unsettled.entry(format!("{why:?}")).or_default() += 1;
        }
        settled += report.settled.len();
        // A client that waited has the results; for the others, this fetches them now.
        if *code != Some(0) {
            let home = homes[*home].to_string_lossy();
            let (id, out) = (job.to_string(), format!("again-{job}"));
            let again = polity(dir, &["job", "get", &id, "-o", &out, "--data", &home]);
            let expected = if report.unsettled.is_empty() { 0 } else { 120 };
            assert_eq!(again.code, Some(expected), "{again:?}\nat first {code:?}: {output}");
        }
    }
    let refused = ended.len() - acknowledged;
    assert!(settled > 0);
    format!(
        "{acknowledged} jobs acknowledged, {refused} not; {settled} tasks final in {} blocks, not \
         final: {unsettled:?}",
        chain_index.blocks()
    )
}
