//! The command `bench`: measures the performance of release builds, and writes the figures to
//! `docs/benchmarks.md`.
//!
//! Each bench has a file. All of them use `bench_env` (programs and directories), `local_network`
//! (nodes as processes), `process` (runs and times a program), `figure` and `table` (the results as
//! rows of a table).

mod baselines;
pub(crate) mod bench_env;
mod catalog;
pub(crate) mod cluster;
mod epochs;
mod execution;
mod figure;
mod fleet;
mod idle;
mod junk;
mod ledger;
pub(crate) mod local_network;
mod machine;
mod pool;
pub(crate) mod process;
mod programs;
mod queue;
mod receipt;
mod sample;
mod service_state;
mod services;
mod size;
mod snapshots;
mod storage;
mod streams;
mod sweep;
mod table;
pub(crate) mod trivial;
mod warm;
mod web;

use crate::{debug_build::PLAIN, project::Project, steps::Steps};
use anyhow::{Context as _, bail};
use bench_env::BenchEnv;
use figure::Figure;
use std::path::PathBuf;

type Bench = fn(&BenchEnv, &Steps) -> anyhow::Result<Vec<Figure>>;

/// Every bench, in the order in which they run and appear in the document.
const BENCHES: [(&str, Bench); 21] = [
    ("warm", warm::run),
    ("sweep", sweep::run),
    ("ledger", ledger::run),
    ("epochs", epochs::run),
    ("junk", junk::run),
    ("execution", execution::run),
    ("programs", programs::run),
    ("pool", pool::run),
    ("streams", streams::run),
    ("fleet", fleet::run),
    ("receipt", receipt::run),
    ("web", web::run),
    ("idle", idle::run),
    ("storage", storage::run),
    ("catalog", catalog::run),
    ("snapshots", snapshots::run),
    ("services", services::run),
    ("queue", queue::run),
    ("cluster", cluster::run),
    ("size", size::run),
    ("build", size::build),
];
/// Benches that run only if the user names them.
const ONLY_IF_NAMED: [&str; 9] =
    ["web", "build", "programs", "pool", "streams", "fleet", "snapshots", "services", "junk"];

#[derive(Debug, PartialEq, Eq)]
struct Options {
    names: Vec<String>,
    quick: bool,
    build: bool,
    debug: bool,
    dir: PathBuf,
}

impl Options {
    fn parse(args: &[String]) -> anyhow::Result<Self> {
        let dir = std::env::temp_dir();
        let mut options = Self { names: Vec::new(), quick: false, build: true, debug: false, dir };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--quick" => options.quick = true,
                "--no-build" => options.build = false,
                "--debug" => options.debug = true,
                "--dir" => options.dir = args.next().context("--dir needs a directory")?.into(),
                name if BENCHES.iter().any(|(known, _)| *known == name) => {
                    options.names.push(name.into());
                }
                other => {
                    let names = BENCHES.map(|(name, _)| name).join(", ");
                    bail!(
                        "{other} is no bench; there are {names}; and --quick, --debug, --no-build, \
                         --dir DIR"
                    )
                }
            }
        }
        Ok(options)
    }

    fn includes(&self, name: &str) -> bool {
        match self.names.is_empty() {
            true => !ONLY_IF_NAMED.contains(&name),
            false => self.names.iter().any(|other| other == name),
        }
    }
}

/// Runs the benches. If one fails, the others run all the same.
pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    let options = Options::parse(args)?;
    if options.build {
        let examples = [
            ("ledger", ledger::EXAMPLE),
            ("epochs", ledger::EXAMPLE),
            ("junk", ledger::EXAMPLE),
            ("execution", execution::EXAMPLE),
            ("queue", queue::EXAMPLE),
            ("fleet", fleet::EXAMPLE),
            ("catalog", catalog::EXAMPLE),
        ];
        let examples = examples.iter().filter(|(name, _)| options.includes(name));
        if options.debug {
            let mut build = steps.cargo(&format!("build {PLAIN} --bin polity --test rules"));
            build.args(examples.flat_map(|(_, (_, example))| ["--example", *example]));
            steps.run("polity and examples", &mut build)?;
        } else {
            bench_env::build_binaries(steps, examples.map(|(_, example)| *example))?;
        }
    }
    let new_env = if options.debug { BenchEnv::debug } else { BenchEnv::new };
    let env = new_env(project, &options.dir, options.quick)?;
    let mut new_rows = Vec::new();
    let mut failed = Vec::new();
    for (name, bench) in BENCHES {
        if !options.includes(name) {
            continue;
        }
        eprintln!("\n==> bench {name}");
        let machine = machine::describe(&project.root)?;
        match bench(&env, steps) {
            Ok(figures) => {
                figures.iter().for_each(|figure| println!("{}", figure.line()));
                new_rows.push((name, table::rows(name, &machine, &figures)));
            }
            Err(error) => {
                eprintln!("{name}: {error:#}");
                failed.push(name);
            }
        }
    }
    if !options.quick && !options.debug {
        let path = project.root.join("docs/benchmarks.md");
        table::write(&path, &BENCHES.map(|(name, _)| name), &new_rows)?;
    }
    if !failed.is_empty() {
        bail!("these benches failed: {}", failed.join(", "));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::Options;

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn without_names_all_benches_run_except_build() {
        let all = parse("").expect("all options have defaults");
        assert!(all.includes("warm") && !all.includes("build") && all.build && !all.quick);
        let some = parse("sweep --quick --no-build --dir /d").expect("the options are valid");
        assert!(some.includes("sweep") && !some.includes("warm") && !some.build && some.quick);
        assert_eq!(some.dir.to_string_lossy(), "/d");
        assert!(parse("cold").is_err() && parse("--dir").is_err());
    }
}
