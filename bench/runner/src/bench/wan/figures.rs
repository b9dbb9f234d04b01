//! The rows of `wan` that have goals.

use super::{
    client::Client,
    network::{HOME, OWNERS, VALIDATORS, Wan},
};
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
    sample::Sample,
    scale::{SETTLE_S, WINDOW_S},
    sweep, trivial,
};
use anyhow::{Context as _, ensure};
use links::{CITY_HOSTS, Link, Links, Namespace, Profile};
use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

const MB: u64 = 1_000_000;
const DAY_S: f64 = 86_400.0;
const LONG_TASK: Duration = Duration::from_secs(30);
const MAX_LOCATING: Duration = Duration::from_secs(600);
const BEFORE_OUTAGE: Duration = Duration::from_secs(12);
const OUTAGE: Duration = Duration::from_secs(8);
/// Rounds of `spin.wat` that take a few seconds.
const TRIAL_ROUNDS: u64 = 2_000_000_000;
/// A node that uses this much processor time during a long task has run it.
const MIN_RUN_S: f64 = 3.0;

fn timed(figure: Figure, took: Duration) -> Figure {
    figure.with_time("time", took)
}

/// Sends one copy from the home to another host, on links that carry nothing else.
fn tcp(profile: Profile, seed: u64, size_bytes: u64) -> anyhow::Result<Figure> {
    let links = Links::new(&profile.links(2), seed)?;
    let algorithm = links.host(HOME).shell("cat /proc/sys/net/ipv4/tcp_congestion_control")?;
    let figure = Figure::new(format!("one copy by TCP ({})", algorithm.trim()));
    Ok(timed(figure, links.time_tcp(HOME, 1, size_bytes)?))
}

pub(super) fn shared_input(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let size_mb = env.full_or_quick(60, 20);
    let tcp = tcp(Profile::Far, env.wan.seed, size_mb * MB)?;
    let wan = Wan::start(env, Profile::Far)?;
    let client = Client::new(&wan)?;
    client.write_files(1, size_mb * MB)?;
    trivial::write_empty_program(client.dir())?;
    let (took, sent) = wan.count(|| client.run("nothing.wasm --input 00.bin --array 20"))?;
    let figure = timed(wan.figure(&format!("20 tasks share {size_mb} MB")), took)
        .with("copies from the home", sent[HOME] / (size_mb * MB) as f64, Unit::Count)
        .compared_with(&tcp)
        .ratio_goal("time", Goal::AtMost(3.0))
        .goal("copies from the home", Goal::AtMost(1.3));
    Ok(vec![figure])
}

/// Counts what enters the two cities that the home is not in.
pub(super) fn cities(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let (size_mb, hosts) = (env.full_or_quick(60, 20), 3 * CITY_HOSTS);
    let tcp = tcp(Profile::Near, env.wan.seed, size_mb * MB)?;
    let wan = Wan::start_with(env, Profile::Cities, &vec![&*env.polity; hosts], &env.polity)?;
    let start = Instant::now();
    process::until("the nodes to find their cities", MAX_LOCATING, || {
        // Frequent questions would delay the pings.
        thread::sleep(Duration::from_secs(5));
        let nodes = wan.network.home().query(env, &["node", "list"])?;
        let nodes = nodes.as_array().context("polity node list: no list")?;
        let locations = BTreeSet::from_iter(nodes.iter().map(|node| node["location"].as_str()));
        Ok((locations.len() == 3 && !locations.contains(&None)).then_some(()))
    })?;
    let note = format!("the nodes found their cities in {} s", start.elapsed().as_secs());
    let client = Client::new(&wan)?;
    client.write_files(1, size_mb * MB)?;
    trivial::write_empty_program(client.dir())?;
    let took = client.run("nothing.wasm --input 00.bin --array 100")?;
    let copies = |city: usize| {
        let hosts = city * CITY_HOSTS..(city + 1) * CITY_HOSTS;
        let bytes: u64 = hosts.map(|host| wan.links.traffic(host).received_bytes).sum();
        bytes as f64 / (size_mb * MB) as f64
    };
    let title = format!("100 tasks in three cities of four nodes share {size_mb} MB");
    Ok(vec![
        timed(Figure::new(title).note(note), took)
            .with("copies into a city", copies(1).midpoint(copies(2)), Unit::Count)
            .with("into the home's city", copies(0), Unit::Count)
            .goal("copies into a city", Goal::AtMost(1.2))
            .compared_with(&tcp),
    ])
}

pub(super) fn slow_uplink(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let tasks = env.full_or_quick(12, 4);
    let seed = env.wan.seed;
    thread::scope(|scope| {
        let tcp = scope.spawn(|| tcp(Profile::Home, seed, tasks * 3 * MB));
        let wan = Wan::start(env, Profile::Home)?;
        let took = Client::new(&wan)?.separate_inputs(tasks, 3 * MB)?;
        let tcp = tcp.join().expect("the transfer does not panic")?;
        let figure = timed(wan.figure(&format!("{tasks} inputs of 3 MB")), took);
        Ok(vec![figure.compared_with(&tcp).ratio_goal("time", Goal::AtMost(1.4))])
    })
}

#[derive(Clone, Copy)]
enum Outage {
    Worker,
    Home,
}

pub(super) fn outages(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let wan = Wan::start(env, Profile::Near)?;
    let overhead = Client::new(&wan)?.long_task(1)?;
    let trial = Client::new(&wan)?.long_task(TRIAL_ROUNDS)?;
    ensure!(trial > overhead, "the machine is too busy to choose the length of the task");
    let rounds = (TRIAL_ROUNDS as f64 * LONG_TASK.div_duration_f64(trial - overhead)) as u64;
    drop(wan);
    let calm = long_task(env, rounds, None)?.printed().titled("without an outage");
    let measure = |outage| {
        let figure = long_task(env, rounds, Some(outage))?
            .compared_with(&calm)
            .ratio_goal("time", Goal::AtMost(1.1))
            .ratio_goal("processor time", Goal::AtMost(1.1));
        anyhow::Ok(figure.printed())
    };
    [Outage::Worker, Outage::Home].map(measure).into_iter().collect()
}

fn long_task(env: &BenchEnv, rounds: u64, outage: Option<Outage>) -> anyhow::Result<Figure> {
    let wan = Wan::start(env, Profile::Near)?;
    let cpu_since = |before: &[f64]| -> anyhow::Result<Vec<f64>> {
        let nodes = wan.network.nodes.iter().zip(before);
        nodes.map(|(node, before)| Ok(node.cpu_seconds()? - before)).collect()
    };
    let before = cpu_since(&[0.0; OWNERS])?;
    let took = thread::scope(|scope| {
        let job = scope.spawn(|| Client::new(&wan)?.long_task(rounds));
        if let Some(outage) = outage {
            thread::sleep(BEFORE_OUTAGE);
            let used = cpu_since(&before)?;
            let worker = (1..OWNERS).find(|host| used[*host] > MIN_RUN_S);
            let host = match outage {
                Outage::Worker => worker.context("no node runs the task")?,
                Outage::Home => HOME,
            };
            ensure!(!job.is_finished(), "the job ended before the outage");
            wan.links.cut(host);
            thread::sleep(OUTAGE);
            wan.links.heal(host);
        }
        job.join().expect("the client does not panic")
    })?;
    let used = cpu_since(&before)?;
    let workers = used.iter().filter(|seconds| **seconds > MIN_RUN_S).count();
    let title = match outage {
        None => "a task of 30 s",
        Some(Outage::Worker) => "a task of 30 s, with a worker's link down for 8 s",
        Some(Outage::Home) => "a task of 30 s, with the home's link down for 8 s",
    };
    Ok(timed(wan.figure(title), took)
        .with("processor time", used.iter().sum::<f64>() * 1e3, Unit::Ms)
        .note(format!("{workers} nodes ran it")))
}

pub(super) fn latency(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let wan = Wan::start(env, Profile::Far)?;
    // Every node gets and compiles the program first.
    Client::new(&wan)?.small_tasks(30)?;
    let runs = (0..env.full_or_quick(21, 7)).map(|_| Client::new(&wan)?.small_tasks(1));
    let times = Sample::of_times(&runs.collect::<anyhow::Result<Vec<_>>>()?)?;
    let figure = wan.figure("one small task to its receipt").with_times(&times);
    let round_trips = times.median() / Link::FAR.round_trip_ms as f64;
    let figure = figure.with("round trips", round_trips, Unit::Count);
    Ok(vec![figure.goal("round trips", Goal::AtMost(5.0))])
}

pub(super) fn small_tasks(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let tasks = env.full_or_quick(2_000, 500);
    let measure = |network: &LocalNetwork| {
        let took = sweep::run_sweep(env, network, tasks, &sweep::TWO_OF_THREE)?.took;
        anyhow::Ok(tasks as f64 / took.as_secs_f64())
    };
    let namespace = Namespace::network()?;
    let launcher = env.launcher(&namespace, &env.polity)?;
    let (homes, genesis) = LocalNetwork::found(env, OWNERS, VALIDATORS)?;
    let rate = measure(&LocalNetwork::start_with_binary(env, &launcher, &homes, genesis)?)?;
    let loopback = Figure::new("on loopback").with("", rate, Unit::PerS);
    let wan = Wan::start(env, Profile::Far)?;
    let rate = measure(&wan.network)?;
    let figure = wan.figure(&format!("a sweep of {tasks} tasks")).with("", rate, Unit::PerS);
    Ok(vec![figure.compared_with(&loopback).ratio_goal("", Goal::AtLeast(0.4))])
}

pub(super) fn second_sweep(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let wan = Wan::start(env, Profile::Near)?;
    let client = Client::new(&wan)?;
    let sums = client.write_files(40, 2 * MB)?;
    let measure = |name: &str| {
        let options = format!("--each *.bin --arg {{}} --verify single -o {name}");
        let (took, sent) = wan.count(|| client.checksums(&options, &sums))?;
        let figure = wan.figure(&format!("a {name} `single` sweep over 40 inputs of 2 MB"));
        anyhow::Ok(timed(figure, took).with("sent", sent.iter().sum(), Unit::Bytes))
    };
    let first = measure("first")?.printed().titled("the first");
    let second = measure("second")?.compared_with(&first);
    Ok(vec![second.ratio_goal("sent", Goal::AtMost(0.1))])
}

pub(super) fn idle(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let wan = Wan::start(env, Profile::Near)?;
    thread::sleep(Duration::from_secs(env.full_or_quick(SETTLE_S, 15)));
    let ((), sent) = wan.count(|| {
        thread::sleep(Duration::from_secs(WINDOW_S));
        Ok(())
    })?;
    let daily = Sample::new(sent.map(|bytes| bytes * DAY_S / WINDOW_S as f64).into())?;
    let figure = wan
        .figure("what an idle node sends in a day")
        .with("least", daily.percentile(0), Unit::Bytes)
        .with("most", daily.percentile(100), Unit::Bytes);
    Ok(vec![figure.goal("most", Goal::AtMost(30e6))])
}
