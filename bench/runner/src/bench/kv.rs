//! The bench `kv`: writes of `cluster` keys beside etcd, the latency of `ledger` and `eventual` keys,
//! and proofs of possession.

use super::{
    bench_env::BenchEnv,
    cluster::{OwnerCluster, api_address},
    etcd::{Etcd, VERSION},
    figure::{Figure, Goal, Unit},
    grpc_client::{GrpcMethod, KeyWrite},
    json_client::JsonClient,
    local_network::{LocalNetwork, Node},
    process::{self, until},
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use futures::future::try_join_all;
use serde_json::json;
use std::{
    fs::File,
    io::{self, Read as _},
    process::Command,
    thread,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(60);
const CLIENTS: usize = 16;
const KEYS_PER_CLIENT: usize = 100;
const VALUE_BYTES: usize = 192;
const WARM_UP: Duration = Duration::from_secs(1);
const NODES: usize = 7;
const KEY_PATH: &str = "/v1/kv/key";

pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut figures = vec![measure_cluster(env, steps)?.printed()];
    if env.summary {
        return Ok(figures);
    }
    let network = LocalNetwork::start(env, NODES, 4)?;
    figures.push(measure_ledger(env, &network)?.printed());
    figures.push(measure_eventual(env, &network)?.printed());
    drop(network);
    figures.extend(measure_possession(env)?);
    Ok(figures)
}

/// How long one measurement lasts.
fn period(env: &BenchEnv) -> Duration {
    Duration::from_secs(env.full_or_quick(8, 2))
}

fn connect(node: &Node) -> anyhow::Result<JsonClient> {
    let (address, token) = api_address(&node.data)?;
    JsonClient::connect(&address, Some(token.as_str()))
}

/// Creates the prefix that is named after its consistency.
fn create_prefix(client: &mut JsonClient, consistency: &str) -> anyhow::Result<()> {
    let prefix = json!({ "prefix": format!("{consistency}/"), "consistency": consistency });
    client.post("/v1/kv/prefixes", &prefix).map(drop)
}

/// Each system runs alone, and gets the same requests at its leader.
fn measure_cluster(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Figure> {
    let theirs = {
        let etcd = Etcd::start(env, steps)?;
        let put =
            GrpcMethod { address: etcd.leader.clone(), path: "etcdserverpb.KV/Put", token: None };
        measure_writes(env, &format!("etcd {VERSION}"), &put)?
    };
    let cluster = OwnerCluster::start(env, 2, 3)?;
    let leader = &cluster.machines[cluster.leader()?.0];
    create_prefix(&mut connect(leader)?, "cluster")?;
    let (address, token) = api_address(&leader.data)?;
    let set = GrpcMethod { address, path: "polity.v1.Keys/SetKey", token: Some(token) };
    let title = format!("writes of cluster keys, {CLIENTS} clients, three processes");
    Ok(measure_writes(env, &title, &set)?
        .relative_goal("rate", &theirs, Goal::AtLeast(1.0))
        .compared_with(&theirs)
        .note(format!("values of {VALUE_BYTES} bytes; both through gRPC")))
}

/// Each client sends its next write when it has the answer to the last one.
fn measure_writes(env: &BenchEnv, title: &str, method: &GrpcMethod) -> anyhow::Result<Figure> {
    let start = Instant::now() + WARM_UP;
    let end = start + period(env);
    let write = |index: usize| async move {
        let client = method.connect().await?;
        let mut times = Vec::new();
        for number in (0..KEYS_PER_CLIENT).cycle().take_while(|_| Instant::now() < end) {
            let key = format!("cluster/{index:04}{number:04}");
            let sent = Instant::now();
            client.call(&KeyWrite { key, value: vec![b'v'; VALUE_BYTES] }).await?;
            times.extend((sent >= start).then(|| sent.elapsed()));
        }
        anyhow::Ok(times)
    };
    let writes = async { tokio::time::timeout(LIMIT, try_join_all((0..CLIENTS).map(write))).await };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let times = runtime.block_on(writes).context("a write got no answer")??.concat();
    let rate = times.len() as f64 / start.elapsed().as_secs_f64();
    let p99 = Sample::of_times(&times)?.percentile(99);
    Ok(Figure::new(title).with("rate", rate, Unit::PerS).with("p99", p99, Unit::Ms))
}

fn measure_ledger(env: &BenchEnv, network: &LocalNetwork) -> anyhow::Result<Figure> {
    let mut client = connect(network.home())?;
    create_prefix(&mut client, "ledger")?;
    let (end, mut times) = (Instant::now() + period(env), Vec::new());
    while Instant::now() < end {
        let sent = Instant::now();
        client.post(KEY_PATH, &json!({ "key": "ledger/a", "value": times.len().to_string() }))?;
        times.push(sent.elapsed());
    }
    let title = format!("a write of a ledger key, {NODES} nodes with four validators");
    Ok(Figure::new(title)
        .with_times(&Sample::of_times(&times)?)
        .goal("p95", Goal::AtMost(100.0))
        .note(format!("{} writes", times.len())))
}

/// Writes a key on one node, and asks the others until each has the value.
fn measure_eventual(env: &BenchEnv, network: &LocalNetwork) -> anyhow::Result<Figure> {
    let mut clients = network.nodes.iter().map(connect).collect::<anyhow::Result<Vec<_>>>()?;
    create_prefix(&mut clients[0], "eventual")?;
    let shown = network.home().query(env, &["key", "show"])?;
    let owner = shown["owner"].as_str().context("polity key show: no owner")?;
    let read = format!("{KEY_PATH}?key={owner}/eventual/a");
    for client in &mut clients {
        // The request fails until the node has the block with the prefix.
        until("the prefix on every node", LIMIT, || Ok(client.get(&read).ok()))?;
    }
    let (end, mut times) = (Instant::now() + period(env), Vec::new());
    while Instant::now() < end {
        let (sent, value) = (Instant::now(), times.len().to_string());
        clients[0].post(KEY_PATH, &json!({ "key": "eventual/a", "value": value }))?;
        for client in &mut clients {
            while client.get(&read)?["value"] != value.as_str() {
                ensure!(sent.elapsed() < LIMIT, "a node does not learn of a write");
                thread::sleep(Duration::from_millis(1));
            }
        }
        times.push(sent.elapsed());
    }
    let sample = Sample::of_times(&times)?;
    Ok(Figure::new(format!("a write of an eventual key, visible on {NODES} nodes"))
        .with("p50", sample.median(), Unit::Ms)
        .with("p99", sample.percentile(99), Unit::Ms)
        .goal("p99", Goal::AtMost(500.0))
        .note(format!("{} writes", times.len())))
}

/// The data is random, because zero bytes cost nothing.
fn measure_possession(env: &BenchEnv) -> anyhow::Result<[Figure; 2]> {
    let (dir, bytes) = (env.new_dir("possession")?, env.full_or_quick(64, 8) * 1_000_000);
    io::copy(&mut File::open("/dev/urandom")?.take(bytes), &mut File::create(dir.join("data"))?)?;
    let polity = |line: &str| {
        let mut command = Command::new(&env.polity);
        command.args(line.split_whitespace()).current_dir(&dir);
        command.env("XDG_DATA_HOME", &dir).env_remove("POLITY_DATA");
        process::run(&env.scratch, &mut command, LIMIT * 10)
    };
    let committed = polity("proof commit data -o commitment")?.took;
    let challenge = polity("proof challenge")?.stdout;
    let options = format!("--commitment commitment --challenge {challenge}");
    polity(&format!("proof possession data -o proof {options}"))?;
    let checked = polity(&format!("verify proof {options}"))?.took;
    let size = format!("{} MB", bytes / 1_000_000);
    Ok([
        Figure::new(format!("a commitment to {size}"))
            .with("", bytes as f64 / committed.as_secs_f64(), Unit::BytesPerS)
            .goal("", Goal::AtLeast(20e6))
            .note(format!("{} cores", thread::available_parallelism()?)),
        Figure::new(format!("a proof of possession of {size}, checked"))
            .with("", checked.as_secs_f64() * 1e3, Unit::Ms)
            .goal("", Goal::AtMost(1_000.0)),
    ])
}
