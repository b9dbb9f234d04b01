//! The bench `large`: jobs that are large in one way each, on a node like the background node.

mod files;
mod segments;
mod shared;
mod tasks;
mod usage;

use super::{bench_env::BenchEnv, figure::Figure, local_network::LocalNetwork};
use anyhow::{Context as _, ensure};
use std::collections::BTreeMap;
use xtask_lib::steps::Steps;

/// A part gets the size that the user chose, if any, in a unit of its own.
type Part = fn(&BenchEnv, &Steps, Option<u64>) -> anyhow::Result<Vec<Figure>>;

const PARTS: &[(&str, Part)] = &[
    // The size is that of the table, in MB.
    ("lines", files::lines),
    ("table", files::table),
    // The size is the number of tasks in the smaller of two sweeps.
    ("tasks", tasks::run),
    // The size is the number of tasks that the second sweep adds.
    ("shared", shared::run),
    // The size is the number of segments.
    ("segments", segments::run),
];

/// The parts that the user named, with their sizes. Without any, all parts run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LargeParts(BTreeMap<String, Option<u64>>);

impl LargeParts {
    /// Adds `PART` or `PART=SIZE`.
    pub(super) fn select(&mut self, text: &str) -> anyhow::Result<()> {
        let (name, size) = match text.split_once('=') {
            Some((name, size)) => (name, Some(size.parse().context("a size must be a number")?)),
            None => (text, None),
        };
        let names: Vec<_> = PARTS.iter().map(|(name, _)| *name).collect();
        ensure!(names.contains(&name), "large has only these parts: {}", names.join(", "));
        self.0.insert(name.into(), size);
        Ok(())
    }

    pub(super) fn are_all(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn have_custom_sizes(&self) -> bool {
        self.0.values().any(Option::is_some)
    }
}

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for (name, part) in PARTS {
        let size = env.large.0.get(*name);
        if size.is_some() || env.large.are_all() {
            let rows = part(env, steps, size.copied().flatten()).context(*name)?;
            figures.extend(rows.into_iter().map(Figure::printed));
        }
    }
    Ok(figures)
}

/// A new polity of one owner, with three executors in one process.
fn start_node(env: &BenchEnv) -> anyhow::Result<LocalNetwork> {
    LocalNetwork::start_alone(env, 1, "executors = 3\n")
}
