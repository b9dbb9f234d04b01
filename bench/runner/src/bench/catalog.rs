//! The bench `catalog`: how soon a write is visible on seven nodes, and queries and a reconciliation
//! with a million entries.

use super::{
    bench_env::BenchEnv,
    cluster::api_address,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use serde::Deserialize;
use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    process::Command,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

pub(crate) const EXAMPLE: (&str, &str) = ("catalog", "catalog_bench");
const LIMIT: Duration = Duration::from_secs(900);
const NODES: usize = 7;

/// What the example prints.
#[derive(Deserialize)]
struct Report {
    entry_bytes: f64,
    all_bytes: f64,
    query_ms: Vec<f64>,
    scan_ms: Vec<f64>,
    reconcile_ms: f64,
    reconcile_bytes: f64,
}

pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let entries = env.full_or_quick(1_000_000, 100_000);
    let mut example = Command::new(env.example(EXAMPLE.1)?);
    let output = process::run(&env.scratch, example.arg(entries.to_string()), LIMIT)?;
    let report: Report = serde_json::from_str(&output.stdout).context(EXAMPLE.1)?;
    let queries = Sample::new(report.query_ms)?;
    let scans = Sample::new(report.scan_ms)?;
    Ok(vec![
        measure_writes(env)?,
        Figure::new(format!("two replicas of {entries} entries that differ in 100, reconciled"))
            .with("time", report.reconcile_ms, Unit::Ms)
            .with("sent", report.reconcile_bytes, Unit::Bytes)
            .goal("time", Goal::AtMost(2_000.0))
            .goal("sent", Goal::AtMost(200e3))
            .compared_with(&Figure::new("all records").with("sent", report.all_bytes, Unit::Bytes))
            .note("in one process; both directions, with the records"),
        Figure::new(format!("a page of up to 100 of {entries} entries, six kinds of queries"))
            .with("p50", queries.median(), Unit::Ms)
            .with("p99", queries.percentile(99), Unit::Ms)
            .with("memory for each entry", report.entry_bytes, Unit::Bytes)
            .goal("p99", Goal::AtMost(2.0))
            .compared_with(&Figure::new("a scan").with("p50", scans.median(), Unit::Ms))
            .note("without HTTP"),
    ])
}

/// Writes a name on each node in turn, and asks the others until they have it.
fn measure_writes(env: &BenchEnv) -> anyhow::Result<Figure> {
    let network = LocalNetwork::start(env, NODES, 4)?;
    let apis = network.nodes.iter().map(|node| api_address(&node.data));
    let apis = apis.collect::<anyhow::Result<Vec<_>>>()?;
    let writes = env.full_or_quick(700, 70) as usize;
    let mut written = Vec::new();
    let mut visible = Vec::new();
    for n in 0..writes {
        let start = Instant::now();
        let set = send(&apis[n % NODES], "POST /v1/names", &format!(r#"{{"name":"bench/{n}"}}"#))?;
        ensure!(set.starts_with("HTTP/1.1 200"), "{set}");
        written.push(start.elapsed());
        for api in &apis {
            while !send(api, &format!("GET /v1/names?query=name%3Dbench/{n}"), "")?
                .contains("reference")
            {
                ensure!(start.elapsed() < LIMIT, "a node does not learn of a name");
            }
        }
        visible.push(start.elapsed());
    }
    let figure = |title: String, times: &[Duration]| {
        let sample = Sample::of_times(times)?;
        let figure = Figure::new(title).with("p50", sample.median(), Unit::Ms);
        anyhow::Ok(figure.with("p99", sample.percentile(99), Unit::Ms))
    };
    Ok(figure(format!("a write visible on {NODES} nodes ({writes} times)"), &visible)?
        .goal("p99", Goal::AtMost(500.0))
        .compared_with(&figure("durable on its own node".into(), &written)?))
}

pub(super) fn send(
    (addr, token): &(String, String),
    line: &str,
    body: &str,
) -> anyhow::Result<String> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(LIMIT))?;
    let head = format!("host: {addr}\r\nauthorization: Bearer {token}\r\nconnection: close");
    let request =
        format!("{line} HTTP/1.1\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}
