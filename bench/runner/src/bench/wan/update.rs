//! The row `update` of `wan`: four owners install the new program one by one, while sweeps run.

use super::{
    client::Client,
    network::{VALIDATORS, Wan},
};
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Unit},
    local_network::Node,
    process::until,
    trivial,
};
use anyhow::{Context as _, ensure};
use links::Profile;
use protocol::{RULES, Receipt};
use serde_json::Value;
use std::{
    fs,
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

const TASKS: u64 = 50;
/// Enough that the job still runs when its home stops.
const INTERRUPTED_TASKS: u64 = 2_000;
const MAX_WAIT: Duration = Duration::from_secs(600);
const VERIFY: &str = "verify out/receipt.polity --genesis ../genesis.polity";

struct Rollout<'a> {
    /// A node is locked while it is the home of a sweep, or is being updated.
    nodes: Vec<Mutex<&'a mut Node>>,
    sweeps: AtomicUsize,
    has_new_rules: AtomicBool,
    has_ended: AtomicBool,
}

pub(super) fn run(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let old = env.wan.old_program()?;
    let mut wan = Wan::start_with(env, Profile::Near, &[&*old; VALIDATORS], &old)?;
    let rollout = Rollout {
        nodes: wan.network.nodes.iter_mut().map(Mutex::new).collect(),
        sweeps: AtomicUsize::new(0),
        has_new_rules: AtomicBool::new(false),
        has_ended: AtomicBool::new(false),
    };
    let launchers = (0..VALIDATORS).map(|host| env.launcher(wan.links.host(host), &env.polity));
    let launchers = launchers.collect::<anyhow::Result<Vec<_>>>()?;
    thread::scope(|scope| {
        // One user's sweep runs while the other checks its results.
        let user = || rollout.repeat_sweeps().inspect_err(|_| rollout.end());
        let users = [scope.spawn(user), scope.spawn(user)];
        let updated = (0..VALIDATORS)
            .try_for_each(|host| rollout.update(env, host, &launchers[host]))
            .and_then(|()| rollout.wait_for_rules());
        rollout.end();
        users.into_iter().try_for_each(|user| user.join().expect("no user panics")).and(updated)
    })?;
    let jobs = rollout.sweeps.load(Relaxed) + VALIDATORS;
    drop(rollout);
    let client = Client::new(&wan)?;
    client.small_tasks(TASKS)?;
    client.polity("witness out")?;
    let report: Value = serde_json::from_str(&client.polity("verify out --json")?.stdout)?;
    ensure!(report["verdict"] == "witnessed", "the last job is not witnessed: {report}");
    wan.check_nobody_is_blamed(env)?;
    let figure = Figure::new("four owners update one by one, and then witness a job");
    Ok(vec![figure.with("verified jobs", jobs as f64, Unit::Count)])
}

impl Rollout<'_> {
    fn end(&self) {
        self.has_ended.store(true, Relaxed);
    }

    fn repeat_sweeps(&self) -> anyhow::Result<()> {
        for host in (0..VALIDATORS).cycle().take_while(|_| !self.has_ended.load(Relaxed)) {
            let Ok(home) = self.nodes[host].try_lock() else { continue };
            let client = Client::at(&home)?;
            let verified = client.small_tasks(TASKS).and_then(|_| client.polity(VERIFY));
            verified.with_context(|| format!("a sweep from host {host}"))?;
            let has_new_rules = follows_new_rules(&client.dir().join("out/receipt.polity"))?;
            self.has_new_rules.fetch_or(has_new_rules, Relaxed);
            self.sweeps.fetch_add(1, Relaxed);
        }
        Ok(())
    }

    fn wait_for_sweeps(&self) -> anyhow::Result<()> {
        let wanted = self.sweeps.load(Relaxed) + VALIDATORS;
        until("more sweeps", MAX_WAIT, || {
            ensure!(!self.has_ended.load(Relaxed), "a sweep has failed");
            Ok((self.sweeps.load(Relaxed) >= wanted).then_some(()))
        })
    }

    /// Stops a node in the middle of its own job, which the new program must finish.
    fn update(&self, env: &BenchEnv, host: usize, program: &Path) -> anyhow::Result<()> {
        self.wait_for_sweeps()?;
        eprintln!("updating host {host} after {} sweeps", self.sweeps.load(Relaxed));
        let mut node = self.nodes[host].lock().expect("no user panics");
        let numbers = env.unused_numbers(INTERRUPTED_TASKS);
        let client = Client::at(&node)?;
        trivial::write_program(client.dir())?;
        trivial::write_inputs(&client.dir().join("in"), numbers.clone())?;
        let order = "run trivial.wasm --each in/*.bin --arg {} --verify 2of3 --detach";
        let job = client.polity(order)?.stdout;
        drop(client);
        node.shut_down()?;
        self.wait_for_sweeps()?;
        node.start_again_with(program)?;
        node.wait_until_ready(env, VALIDATORS as u64)?;
        let client = Client::at(&node)?;
        client.polity(&format!("job get {job} -o out"))?;
        trivial::check_outputs(&client.dir().join("out"), numbers)?;
        client.polity(VERIFY).map(drop)
    }

    fn wait_for_rules(&self) -> anyhow::Result<()> {
        until("a receipt under the new rules", MAX_WAIT, || {
            self.wait_for_sweeps()?;
            Ok(self.has_new_rules.load(Relaxed).then_some(()))
        })
    }
}

fn follows_new_rules(receipt: &Path) -> anyhow::Result<bool> {
    let receipt = Receipt::decode(&fs::read(receipt)?)?;
    Ok(receipt.body.parts.iter().all(|part| part.header.rules == Some(RULES)))
}
