//! The options of `cargo xtask bench`.

use super::{BENCHES, Bench, scale::FEW_NODES, wan::WanOptions};
use anyhow::{Context as _, bail};
use std::{fs, path::PathBuf, str::FromStr};

#[derive(Debug, Default)]
pub(super) struct Options {
    /// The chosen benches; empty for all.
    names: Vec<String>,
    runs: Option<usize>,
    pub(super) nodes: Option<usize>,
    pub(super) tasks: Option<u64>,
    /// Whether to measure although the machine has other work.
    busy: bool,
    pub(super) quick: bool,
    pub(super) build: bool,
    pub(super) debug: bool,
    /// Whether to build and download only.
    pub(super) prepare: bool,
    pub(super) dir: PathBuf,
    /// The program to measure instead of the release build.
    pub(super) polity: Option<PathBuf>,
    pub(super) wan: WanOptions,
}

impl Options {
    pub(super) fn parse(args: &[String]) -> anyhow::Result<Self> {
        let mut options = Self { build: true, dir: std::env::temp_dir(), ..Self::default() };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("{arg} needs a value"));
            match arg.as_str() {
                "--runs" => options.runs = Some(number(arg, value()?, 1)?),
                "--nodes" => options.nodes = Some(number(arg, value()?, FEW_NODES)?),
                "--tasks" => options.tasks = Some(number(arg, value()?, 1)?),
                "--busy" => options.busy = true,
                "--quick" => options.quick = true,
                "--no-build" => options.build = false,
                "--debug" => options.debug = true,
                "--prepare" => options.prepare = true,
                "--dir" => options.dir = value()?.into(),
                "--seed" => options.wan.seed = number(arg, value()?, 0)?,
                "--minutes" => options.wan.chaos_minutes = Some(number(arg, value()?, 1)?),
                "--old" => options.wan.old_polity = Some(value()?.into()),
                "--polity" => {
                    let program = value()?;
                    options.polity = Some(fs::canonicalize(program).context(program.clone())?);
                    options.build = false;
                }
                row if row.starts_with("wan/") => {
                    options.wan.select(row.trim_start_matches("wan/"))?;
                    options.names.push("wan".into());
                }
                name if BENCHES.iter().any(|bench| bench.name == name) => {
                    options.names.push(name.into());
                }
                other => {
                    let names = Vec::from_iter(BENCHES.iter().map(|bench| bench.name)).join(", ");
                    bail!(
                        "{other} is not a bench; benches: {names}; bench/README.md has the options"
                    )
                }
            }
        }
        Ok(options)
    }

    pub(super) fn includes(&self, name: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|other| other == name)
    }

    /// A trial does not wait for an idle machine, and its figures are only printed.
    pub(super) fn is_trial(&self) -> bool {
        self.quick || self.debug || self.busy
    }

    /// Only a whole bench of the usual size replaces its table.
    pub(super) fn writes(&self, name: &str) -> bool {
        let lacks_rows = name == "wan" && !self.wan.rows.is_empty();
        let is_resized = self.nodes.is_some() || self.tasks.is_some();
        !(self.is_trial() || self.prepare || lacks_rows || is_resized)
    }

    pub(super) fn runs_of(&self, bench: &Bench) -> usize {
        self.runs.unwrap_or(if self.is_trial() { 1 } else { bench.runs })
    }
}

fn number<T: FromStr + PartialOrd + ToString>(
    option: &str,
    text: &str,
    minimum: T,
) -> anyhow::Result<T> {
    let number = text.parse().ok().filter(|number| *number >= minimum);
    number.with_context(|| format!("{option} needs a number of at least {}", minimum.to_string()))
}

#[cfg(test)]
mod tests {
    use super::{BENCHES, Options};

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn without_names_all_benches_run_and_write_their_tables() {
        let all = parse("").expect("all options have defaults");
        assert!(BENCHES.iter().all(|bench| all.includes(bench.name) && all.writes(bench.name)));
        let some = parse("sweep --quick --no-build --dir /d").expect("the options are valid");
        assert!(some.includes("sweep") && !some.includes("pool") && !some.build && some.quick);
        assert_eq!(some.dir.to_string_lossy(), "/d");
        assert!(["cold", "--dir", "--nodes 4", "--runs 0"].iter().all(|line| parse(line).is_err()));
    }

    #[test]
    fn trials_and_partial_runs_write_nothing() {
        for line in ["--quick", "--busy", "--debug", "--prepare", "--nodes 9", "wan/idle"] {
            assert!(!parse(line).expect("the options are valid").writes("wan"), "{line}");
        }
    }
}
