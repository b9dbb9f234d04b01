//! The parts of a bench, which can run alone and in another size.

use super::{bench_env::BenchEnv, figure::Figure};
use anyhow::{Context as _, ensure};
use std::collections::BTreeMap;
use xtask_lib::steps::Steps;

/// A part gets the size that the user chose, if any, in a unit of its own.
pub(super) type Part = fn(&BenchEnv, &Steps, Option<u64>) -> anyhow::Result<Vec<Figure>>;

/// The parts that the user named, with their sizes. Without any, all parts run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ChosenParts(BTreeMap<String, Option<u64>>);

impl ChosenParts {
    /// Adds `PART` or `PART=SIZE`.
    pub(super) fn select(&mut self, parts: &[(&str, Part)], text: &str) -> anyhow::Result<()> {
        let (name, size) = match text.split_once('=') {
            Some((name, size)) => (name, Some(size.parse().context("a size must be a number")?)),
            None => (text, None),
        };
        let names: Vec<_> = parts.iter().map(|(name, _)| *name).collect();
        ensure!(names.contains(&name), "{name} is not a part; parts: {}", names.join(", "));
        ensure!(size != Some(0), "a size must be at least 1");
        self.0.insert(name.into(), size);
        Ok(())
    }

    pub(super) fn are_all(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn have_custom_sizes(&self) -> bool {
        self.0.values().any(Option::is_some)
    }

    pub(super) fn run(
        &self,
        parts: &[(&'static str, Part)],
        env: &BenchEnv,
        steps: &Steps,
    ) -> anyhow::Result<Vec<Figure>> {
        let mut figures = Vec::new();
        for (name, part) in parts {
            let size = self.0.get(*name);
            if size.is_some() || self.are_all() {
                let rows = part(env, steps, size.copied().flatten()).context(*name)?;
                figures.extend(rows.into_iter().map(Figure::printed));
            }
        }
        Ok(figures)
    }
}
