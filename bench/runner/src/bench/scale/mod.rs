//! The bench `scale`: idle nodes and a sweep among 50 processes, compared with five, and the same
//! sweep while messages are lost.

pub(super) mod growth;
mod namespace;

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    sweep,
};
use namespace::Namespace;
use std::{
    thread,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

/// The size of the network that larger ones are compared with.
pub(super) const FEW_NODES: usize = 5;
pub(super) const VALIDATORS: usize = 4;
/// Longer than `network.idle_connection_ms`, after which the connections of the start are closed.
pub(super) const SETTLE_S: u64 = 65;
/// An idle ledger makes one block in this time.
pub(super) const WINDOW_S: u64 = 60;
const HOME_CPU: &str = "cost at the home";
const OTHERS_CPU: &str = "cost at all others";
const IDLE_GOAL: Goal = Goal::AtMost(1.3);

pub(super) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let nodes = env.nodes.unwrap_or(if env.quick { 14 } else { 50 });
    let tasks = env.full_or_quick(5_000, 500);
    let namespace = Namespace::new(env)?;
    let start = |nodes: usize, is_lossy: bool| {
        let (homes, genesis) = LocalNetwork::found_demonstration(env, nodes, VALIDATORS)?;
        if is_lossy {
            homes.iter().try_for_each(|home| Node::misbehave(home, "lossy"))?;
        }
        LocalNetwork::start_with_binary(env, &namespace.polity, &homes, genesis)
    };
    let (few, many) = (start(FEW_NODES, false)?, start(nodes, false)?);
    let mut figures = measure_idle(env, &namespace, &few, &many)?;

    // Each network ends with its sweep. The large one goes first, so that it slows no other.
    let measure_sweep = |title: String, network: LocalNetwork| {
        let sweep = sweep::run_with_long_wall_time(env, &network, tasks)?;
        let seconds = sweep.took.as_secs_f64();
        let task_ms = |seconds: &[f64]| seconds.iter().sum::<f64>() * 1e3 / tasks as f64;
        let figure = Figure::new(title)
            .with("rate", tasks as f64 / seconds, Unit::PerS)
            .with(HOME_CPU, task_ms(&sweep.cpu_seconds[..1]), Unit::Ms)
            .with(OTHERS_CPU, task_ms(&sweep.cpu_seconds[1..]), Unit::Ms)
            .with("copies of a commitment", sweep.copies_of_a_commitment()?, Unit::Ratio);
        anyhow::Ok(figure)
    };
    let on_many = measure_sweep(format!("a sweep of {tasks} tasks on {nodes} nodes"), many)?;
    let on_few = measure_sweep(format!("on {FEW_NODES} nodes"), few)?;
    let without_loss = on_many.clone().titled("without loss");
    let on_many = on_many
        .compared_with(&on_few)
        .ratio_goal("rate", Goal::AtLeast(0.5))
        .ratio_goal(HOME_CPU, Goal::AtMost(1.3))
        .ratio_goal(OTHERS_CPU, Goal::AtMost(3.0));
    figures.push(on_many.printed());

    let title = "the same sweep while 10% of the messages are lost";
    let lossy = measure_sweep(title.into(), start(nodes, true)?)?.compared_with(&without_loss);
    figures.push(lossy.ratio_goal("rate", Goal::AtLeast(0.33)));
    Ok(figures)
}

/// Measures both networks at the same time, so that the machine is equally fast for them.
fn measure_idle(
    env: &BenchEnv,
    namespace: &Namespace,
    few: &LocalNetwork,
    many: &LocalNetwork,
) -> anyhow::Result<Vec<Figure>> {
    let (settle_s, window_s) = (env.full_or_quick(SETTLE_S, 5), env.full_or_quick(WINDOW_S, 10));
    eprintln!("the nodes run; they settle for {settle_s} s, and are measured for {window_s} s");
    thread::sleep(Duration::from_secs(settle_s));
    let nodes: Vec<_> = few.nodes.iter().chain(&many.nodes).collect();
    let cpu_seconds =
        || nodes.iter().map(|node| node.cpu_seconds()).collect::<anyhow::Result<Vec<_>>>();
    let (before, start) = (cpu_seconds()?, Instant::now());
    let sent = namespace.count_datagrams(env, &nodes, Duration::from_secs(window_s))?;
    let (after, seconds) = (cpu_seconds()?, start.elapsed().as_secs_f64());
    let cpu: Vec<_> = before.iter().zip(after).map(|(a, b)| (b - a) / seconds * 100.0).collect();
    let sent: Vec<_> = sent.iter().map(|count| count / window_s as f64).collect();
    Ok(vec![
        idle_figure("share of a core", &cpu, Unit::Percent).printed(),
        idle_figure("datagrams sent", &sent, Unit::PerS).printed(),
    ])
}

/// `values` has one entry for each node, those of the small network first.
fn idle_figure(what: &str, values: &[f64], unit: Unit) -> Figure {
    let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len() as f64;
    // Most nodes of the small network are validators, so the mean alone could flatter the large one.
    let figure = |title: &str, values: &[f64]| {
        Figure::new(title)
            .with("mean", mean(values), unit)
            .with("without validators", mean(&values[VALIDATORS..]), unit)
            .with("busiest", values.iter().copied().fold(0.0, f64::max), unit)
    };
    let (few, many) = values.split_at(FEW_NODES);
    let few = figure(&format!("among {FEW_NODES}"), few);
    let title = format!("an idle node among {}: {what}", many.len());
    figure(&title, many).compared_with(&few).ratio_goal("mean", IDLE_GOAL)
}
