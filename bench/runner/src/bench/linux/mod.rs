//! The bench `linux`: Linux tasks and recordings, beside the same packages outside Polity.

mod recordings;
mod script_dir;
mod tasks;

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    parts::Part,
};
use xtask_lib::steps::Steps;

pub(super) const PARTS: &[(&str, Part)] = &[
    // The size is the number of scripts.
    ("programs", tasks::programs),
    ("environment", tasks::environment),
    ("record", recordings::first),
    // The size is the number of tasks.
    ("start", tasks::start),
    // The size is that of the input, in MB.
    ("memory", tasks::memory),
    // The size is the number of files that the step does not read.
    ("unchanged", recordings::unchanged),
];

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    env.linux.run(PARTS, env, steps)
}

/// A row with the time of Polity, which should be at most `max_ratio` times that of its peer.
fn compare(title: &str, ours_ms: f64, (peer, peer_ms): (&str, f64), max_ratio: f64) -> Figure {
    let peer = Figure::new(peer).with("", peer_ms, Unit::Ms);
    let figure = Figure::new(title).with("", ours_ms, Unit::Ms).compared_with(&peer);
    figure.relative_goal("", &peer, Goal::AtMost(max_ratio))
}
