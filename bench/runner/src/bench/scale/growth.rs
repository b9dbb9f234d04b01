//! The bench `growth`: sweeps on growing numbers of nodes. Each task takes a second, and uses no
//! processor time.

use super::{FEW_NODES, VALIDATORS, namespace::Namespace};
use crate::bench::{
    bench_env::BenchEnv,
    crowd::check_no_bans,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    sweep,
};
use std::{fs, thread, time::Duration};
use xtask_lib::steps::Steps;

/// A paced node runs two replicas in a second, and a task has two.
const CONFIG: &str = "misbehave = 'paced'\n[execution]\nthreads = 2\n";
/// New nodes measure their speed and choose neighbours, which must not count for a sweep.
const START_UP: Duration = Duration::from_secs(15);
const SHARE: &str = "share of the ideal rate";

pub(in crate::bench) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let sizes = env.nodes.map_or(vec![FEW_NODES, 20, 50], |nodes| vec![nodes]);
    let namespace = Namespace::new(env)?;
    sizes.into_iter().map(|nodes| measure(env, &namespace, nodes).map(Figure::printed)).collect()
}

fn measure(env: &BenchEnv, namespace: &Namespace, nodes: usize) -> anyhow::Result<Figure> {
    let (homes, genesis) = LocalNetwork::found_demonstration(env, nodes, VALIDATORS)?;
    homes.iter().try_for_each(|home| fs::write(home.join("config.toml"), CONFIG))?;
    let network = LocalNetwork::start_with_binary(env, &namespace.polity, &homes, genesis)?;
    thread::sleep(START_UP);
    let tasks = nodes as u64 * env.full_or_quick(60, 10);
    let sweep = sweep::run_with_long_wall_time(env, &network, tasks)?;
    check_no_bans(&network)?;
    let rate = tasks as f64 / sweep.took.as_secs_f64();
    let task_ms =
        |seconds: &[f64]| seconds.iter().sum::<f64>() * 1e3 / seconds.len() as f64 / tasks as f64;
    let (home, others) = sweep.cpu_seconds.split_at(1);
    let (validators, workers) = others.split_at(VALIDATORS - 1);
    Ok(Figure::new(format!("{tasks} tasks on {nodes} nodes"))
        .with("rate", rate, Unit::PerS)
        .with(SHARE, rate / nodes as f64, Unit::Ratio)
        .with("cost at the home", task_ms(home), Unit::Ms)
        .with("at a validator", task_ms(validators), Unit::Ms)
        .with("at another node", task_ms(workers), Unit::Ms)
        .goal(SHARE, Goal::AtLeast(0.9)))
}
