//! The bench `catalog`: how soon a write is visible on seven nodes.

use super::{
    bench_env::BenchEnv,
    cluster::{api_address, send},
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    sample::Sample,
};
use anyhow::ensure;
use std::time::{Duration, Instant};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(60);
const NODES: usize = 7;

/// Writes a name on each node in turn, and asks the others until they have it.
pub(super) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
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
    Ok(vec![
        figure(format!("a write visible on {NODES} nodes, {writes} times"), &visible)?
            .goal("p99", Goal::AtMost(500.0))
            .compared_with(&figure("durable on its own node".into(), &written)?),
    ])
}
