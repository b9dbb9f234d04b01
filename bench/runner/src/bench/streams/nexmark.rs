//! Four queries of Nexmark over one file, as flows, in Bytewax and in native timely.

use super::{LIMIT, cpu_seconds_of, run_flow, stage};
use crate::bench::{
    baselines::interpreter_with,
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    process,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use xtask_lib::{project::Project, steps::Steps};

const BYTEWAX: &str = "bytewax==0.21.1";
/// How many times as many events as Bytewax a flow should handle without verification.
const GOAL: f64 = 3.0;
/// The kernel counts processor time in steps of this length.
const TICK_SECONDS: f64 = 0.01;

/// The name of each query, what it asks, and its stages.
fn queries() -> [(&'static str, &'static str, Vec<String>); 4] {
    let time = r#"time = "date_time", unit = "ms""#;
    let bids = format!(r#"where = "type == 'bid'", {time}, size = "10s""#);
    let euros = r#"where = "type == 'bid'",
        fields = ["auction", "bidder", "price = price * 0.908", "date_time"]"#;
    let hottest = r#"time = "start", size = "2s", compute = "top = max_line(count)""#;
    let top = |more: &str| {
        format!(r#"fields = ["start = seconds(start)", "auction = top.auction", {more}]"#)
    };
    let people = r#"where = "type != 'bid'", fields = ["type", "name", "date_time",
        "person = coalesce(seller, id)", "start = floor(date_time / 10000) * 10"]"#;
    let by_person = format!(r#"by = ["person", "start"], {time}, within = "10s""#);
    let new = r#"fields = ["start = new.start", "person = new.person", "name = new.name"]"#;
    let stage = |name, run, inputs, with: &str| stage(name, run, inputs, &with.replace('\n', ""));
    let q1 = vec![stage("result", "select", "'events'", euros)];
    let q5 = vec![
        stage("counts", "window", "'events'", &format!(r#"{bids}, slide = "2s", by = "auction""#)),
        stage("hottest", "window", "'counts'", hottest),
        stage("result", "select", "'hottest'", &top(r#""count = top.count""#)),
    ];
    let q7 = vec![
        stage(
            "highest",
            "window",
            "'events'",
            &format!("{bids}, compute = 'top = max_line(price)'"),
        ),
        stage(
            "result",
            "select",
            "'highest'",
            &top(r#""bidder = top.bidder", "price = top.price""#),
        ),
    ];
    let q8 = vec![
        stage("people", "select", "'events'", people),
        stage("new", "select", "'people'", r#"where = "type == 'person'""#),
        stage(
            "sellers",
            "dedup",
            "'people'",
            &format!(r#"where = "type == 'auction'", {by_person}"#),
        ),
        stage("pairs", "join", "['new', 'sellers']", &by_person),
        stage("result", "select", "'pairs'", new),
    ];
    [
        ("q1", "bids in another currency", q1),
        ("q5", "the auction with most bids in a sliding window", q5),
        ("q7", "the highest bid in a window", q7),
        ("q8", "new users who sell", q8),
    ]
}

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let (native, python) = (build_native(env, steps)?, interpreter_with(env, steps, BYTEWAX)?);
    let events = env.full_or_quick(500_000, 30_000);
    let generate = |count: u64| {
        let (path, mut command) = (env.unused_path("events"), Command::new(&native));
        command.args(["generate", &count.to_string()]).arg(&path);
        process::run(&env.scratch, &mut command, LIMIT).map(|_| path)
    };
    let (input, empty) = (generate(events)?, generate(0)?);
    let rate = |seconds: f64| events as f64 / seconds.max(TICK_SECONDS);
    let figure = |title: &str, seconds| Figure::new(title).with("", rate(seconds), Unit::PerS);
    let mut figures = Vec::new();
    for (query, about, stages) in queries() {
        // The start of a peer does not count, as that of the node does not.
        let peer = |program: &Path, script: &[&str]| {
            let result = env.unused_path("result");
            let seconds = |input: &Path| {
                let mut command = Command::new(program);
                cpu_seconds_of(env, command.args(script).arg(query).arg(input).arg(&result))
            };
            let start = seconds(&empty)?;
            anyhow::Ok((seconds(&input)? - start, answers(&result)?))
        };
        let (bytewax, expected) = peer(&python, &["-c", include_str!("bytewax_queries.py")])?;
        ensure!(!expected.is_empty(), "{query} has no answers");
        let timely = (!env.summary).then(|| peer(&native, &[])).transpose()?;
        if let Some((_, theirs)) = &timely {
            ensure!(*theirs == expected, "Bytewax and timely differ in {query}");
        }
        for verify in std::iter::once("single").chain((!env.summary).then_some("2of3")) {
            let (seconds, result) = run_flow(env, &input, &stages, verify)?;
            ensure!(answers(&result)? == expected, "the flow and Bytewax differ in {query}");
            let title = format!("Nexmark {query}, {verify}, events in a processor second");
            let mut ours = figure(&title, seconds);
            if verify == "single" {
                ours = ours.relative_goal("", &figure("Bytewax", bytewax), Goal::AtLeast(GOAL));
                ours = ours.note(format!("{about}; {events} events"));
            }
            ours = ours.compared_with(&figure("Bytewax", bytewax));
            if let Some((seconds, _)) = &timely {
                ours = ours.compared_with(&figure("native timely", *seconds));
            }
            figures.push(ours);
        }
    }
    Ok(figures)
}

fn build_native(env: &BenchEnv, steps: &Steps) -> anyhow::Result<PathBuf> {
    let (sources, target) =
        (Project::find()?.root.join("bench/nexmark"), env.cache.join("nexmark"));
    let mut build = steps.cargo_in(&sources, &target, "build --quiet --locked --release");
    let status = build.args(env.summary.then_some("--no-default-features")).status()?;
    ensure!(status.success(), "the build of bench/nexmark: {status}");
    Ok(target.join("release/bench-nexmark"))
}

/// The lines of a result in a form that depends neither on their order nor on that of their fields.
fn answers(path: &Path) -> anyhow::Result<Vec<String>> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    fs::remove_file(path)?;
    let normal =
        |line| serde_json::to_string(&serde_json::from_str::<BTreeMap<&str, Value>>(line)?);
    let mut lines = text.lines().map(normal).collect::<Result<Vec<_>, _>>()?;
    lines.sort_unstable();
    Ok(lines)
}
