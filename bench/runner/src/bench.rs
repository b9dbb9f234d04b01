//! The command `bench`: measures the performance of release builds, and writes the figures to
//! `bench/README.md`, and with `--summary` the headline figures to
//! `docs/reference/benchmarks.md`.
//!
//! Each bench has a file. All of them use `bench_env` (programs and directories), `local_network`
//! (nodes as processes), `process` (runs and times a program), `figure` and `table` (the results as
//! rows of a table).

mod accounts;
mod baselines;
pub(crate) mod bench_env;
mod catalog;
mod chain;
pub(crate) mod cluster;
mod crowd;
mod epochs;
mod etcd;
mod execution;
mod figure;
mod fleet;
mod grpc_client;
mod idle;
mod json_client;
mod junk;
mod kv;
mod large;
mod ledger;
mod licensed_call;
mod linux;
pub(crate) mod local_network;
mod machine;
mod models;
mod parts;
mod pool;
mod privacy;
pub(crate) mod process;
mod programs;
mod queue;
mod receipt;
mod s3;
mod sample;
mod scale;
mod seaweed;
mod service_state;
mod services;
mod size;
mod snapshots;
mod storage;
mod streams;
mod summary;
mod sweep;
mod table;
mod tiers;
pub(crate) mod trivial;
mod trust;
mod verdict;
mod wan;
mod warm;
mod web;

use anyhow::{Context as _, bail, ensure};
use bench_env::BenchEnv;
use figure::Figure;
use parts::ChosenParts;
use std::{num::NonZeroUsize, path::PathBuf, time::Instant};
use wan::WanOptions;
use xtask_lib::{debug_build, project::Project, steps::Steps};

type Bench = fn(&BenchEnv, &Steps) -> anyhow::Result<Vec<Figure>>;

/// Every bench, in the order in which they run and appear in the document.
const BENCHES: [(&str, Bench); 36] = [
    ("scale", scale::run),
    ("growth", scale::growth::run),
    ("crowd", crowd::run),
    ("wan", wan::run),
    ("warm", warm::run),
    ("sweep", sweep::run),
    ("large", large::run),
    ("ledger", ledger::run),
    ("verdict", verdict::run),
    ("epochs", epochs::run),
    ("junk", junk::run),
    ("execution", execution::run),
    ("programs", programs::run),
    ("linux", linux::run),
    ("pool", pool::run),
    ("models", models::run),
    ("streams", streams::run),
    ("chain", chain::run),
    ("fleet", fleet::run),
    ("receipt", receipt::run),
    ("web", web::run),
    ("idle", idle::run),
    ("storage", storage::run),
    ("catalog", catalog::run),
    ("snapshots", snapshots::run),
    ("tiers", tiers::run),
    ("s3", s3::run),
    ("services", services::run),
    ("privacy", privacy::run),
    ("queue", queue::run),
    ("trust", trust::run),
    ("accounts", accounts::run),
    ("cluster", cluster::run),
    ("kv", kv::run),
    ("size", size::run),
    ("build", size::build),
];
/// Benches that run only if the user names them.
const ONLY_IF_NAMED: [&str; 23] = [
    "linux",
    "large",
    "web",
    "build",
    "programs",
    "pool",
    "models",
    "streams",
    "chain",
    "fleet",
    "snapshots",
    "tiers",
    "s3",
    "services",
    "privacy",
    "junk",
    "scale",
    "growth",
    "crowd",
    "wan",
    "trust",
    "accounts",
    "kv",
];
/// Benches that run once by default, because they are deterministic or take most of an hour.
const RUN_ONCE: [&str; 7] = ["size", "trust", "chain", "build", "large", "linux", "wan"];
const DEFAULT_RUNS: usize = 3;

#[derive(Debug, PartialEq, Eq)]
struct Options {
    names: Vec<String>,
    summary: bool,
    nodes: Option<usize>,
    runs: Option<NonZeroUsize>,
    /// Whether to measure although the machine has other work.
    busy: bool,
    quick: bool,
    build: bool,
    debug: bool,
    dir: PathBuf,
    /// The program to measure instead of the release build.
    polity: Option<PathBuf>,
    wan: WanOptions,
    large: ChosenParts,
    linux: ChosenParts,
}

impl Options {
    fn parse(args: &[String]) -> anyhow::Result<Self> {
        let dir = std::env::temp_dir();
        let mut options = Self {
            names: Vec::new(),
            summary: false,
            nodes: None,
            runs: None,
            busy: false,
            quick: false,
            build: true,
            debug: false,
            dir,
            polity: None,
            wan: WanOptions::default(),
            large: ChosenParts::default(),
            linux: ChosenParts::default(),
        };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--summary" => options.summary = true,
                "--nodes" => {
                    let nodes = args.next().and_then(|text| text.parse().ok());
                    let nodes = nodes.filter(|nodes| *nodes >= scale::FEW_NODES);
                    options.nodes = Some(nodes.context("--nodes needs a number of at least 5")?);
                }
                "--runs" => {
                    let runs = args.next().and_then(|text| text.parse().ok());
                    options.runs = Some(runs.context("--runs needs a number of at least 1")?);
                }
                "--busy" => options.busy = true,
                "--quick" => options.quick = true,
                "--no-build" => options.build = false,
                "--debug" => options.debug = true,
                "--dir" => options.dir = args.next().context("--dir needs a directory")?.into(),
                "--seed" => {
                    let seed = args.next().and_then(|text| text.parse().ok());
                    options.wan.seed = seed.context("--seed needs a number")?;
                }
                "--minutes" => {
                    let minutes = args.next().and_then(|text| text.parse().ok());
                    options.wan.chaos_minutes = Some(minutes.context("--minutes needs a number")?);
                }
                "--old" => {
                    let program = args.next().context("--old needs a program")?;
                    options.wan.old_polity = Some(program.into());
                }
                "--polity" => {
                    let program = args.next().context("--polity needs a program")?;
                    options.polity = Some(std::fs::canonicalize(program).context(program.clone())?);
                    options.build = false;
                }
                part if part.starts_with("large/") => {
                    options.large.select(large::PARTS, part.trim_start_matches("large/"))?;
                    options.names.push("large".into());
                }
                part if part.starts_with("linux/") => {
                    options.linux.select(linux::PARTS, part.trim_start_matches("linux/"))?;
                    options.names.push("linux".into());
                }
                row if row.starts_with("wan/") => {
                    options.wan.select(row.trim_start_matches("wan/"))?;
                    options.names.push("wan".into());
                }
                name if BENCHES.iter().any(|(known, _)| *known == name) => {
                    options.names.push(name.into());
                }
                other => {
                    let names = BENCHES.map(|(name, _)| name).join(", ");
                    bail!(
                        "{other} is not a bench; benches: {names}; options: --quick, --debug, \
                         --busy, --no-build, --summary, --runs N, --nodes N, --dir DIR, \
                         --polity FILE; for wan or wan/ROW: --seed N, --minutes N, --old FILE"
                    )
                }
            }
        }
        if options.summary {
            ensure!(options.wan.rows.is_empty(), "--summary chooses its own row; name only wan");
            options.wan.select(summary::WAN_ROW)?;
            if options.names.is_empty() {
                options.names = summary::BENCHES.map(String::from).into();
            }
        }
        Ok(options)
    }

    /// A trial does not wait for an idle machine, and its figures are only printed.
    fn is_trial(&self) -> bool {
        self.quick || self.debug || self.busy
    }

    fn runs_of(&self, name: &str) -> usize {
        let runs_once = RUN_ONCE.contains(&name) && !(self.summary && summary::shortens(name));
        let default = if self.is_trial() || runs_once { 1 } else { DEFAULT_RUNS };
        self.runs.map_or(default, usize::from)
    }

    fn needs_examples_of(&self, name: &str) -> bool {
        self.includes(name) && !(self.summary && name == "accounts")
    }

    fn includes(&self, name: &str) -> bool {
        match self.names.is_empty() {
            true => !ONLY_IF_NAMED.contains(&name),
            false => self.names.iter().any(|other| other == name),
        }
    }
}

/// Runs the benches. If one fails, the others still run.
pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    let options = Options::parse(args)?;
    if options.build {
        let examples = [
            ("ledger", ledger::EXAMPLE),
            ("epochs", ledger::EXAMPLE),
            ("junk", ledger::EXAMPLE),
            ("execution", execution::EXAMPLE),
            ("models", models::RUNNER),
            ("models", models::IMPORTER),
            ("queue", queue::EXAMPLE),
            ("fleet", fleet::EXAMPLE),
            ("trust", trust::EXAMPLE),
            ("accounts", accounts::EXAMPLE),
            ("catalog", catalog::EXAMPLE),
        ];
        let examples = examples.iter().filter(|(name, _)| options.needs_examples_of(name));
        if options.debug {
            let mut build =
                debug_build::cargo(steps, "build --workspace --bin polity --test rules");
            build.args(examples.flat_map(|(_, (_, example))| ["--example", *example]));
            steps.run("polity and examples", &mut build)?;
        } else {
            bench_env::build_binaries(steps, examples.map(|(_, example)| *example))?;
        }
    }
    let new_env = if options.debug { BenchEnv::debug } else { BenchEnv::new };
    let mut env = match options.polity.clone() {
        Some(polity) => BenchEnv::with_binary(polity, project, &options.dir, options.quick)?,
        None => new_env(project, &options.dir, options.quick)?,
    };
    env.large = options.large.clone();
    env.linux = options.linux.clone();
    (env.summary, env.nodes) = (options.summary, options.nodes);
    env.wan = options.wan.clone();
    let origin = machine::origin(&project.root)?;
    let mut failed = Vec::new();
    for (name, bench) in BENCHES {
        if !options.includes(name) {
            continue;
        }
        eprintln!("\n==> bench {name}");
        let (machine, start) = (machine::describe(&project.root)?, Instant::now());
        let figures: Vec<_> = match measure(&env, steps, &options, (name, bench)) {
            Ok(figures) => figures.into_iter().map(Figure::printed).collect(),
            Err(error) => {
                eprintln!("{name}: {error:#}");
                failed.push(name);
                continue;
            }
        };
        eprintln!("{name} took {} s", start.elapsed().as_secs());
        let lacks_rows = name == "wan" && !options.summary && !options.wan.rows.is_empty();
        let is_resized = options.nodes.is_some()
            || options.large.have_custom_sizes()
            || options.linux.have_custom_sizes();
        if options.is_trial() || is_resized || lacks_rows {
            continue;
        }
        let is_part = (name == "large" && !options.large.are_all())
            || (name == "linux" && !options.linux.are_all())
            || (options.summary && summary::shortens(name));
        let order = BENCHES.map(|(name, _)| name);
        let run = table::BenchRun { bench: name, is_part, machine: &machine, figures: &figures };
        table::update(&project.root.join("bench/README.md"), |old| {
            table::replace(old, &order, &run)
        })?;
        if options.summary && summary::BENCHES.contains(&name) {
            let page = project.root.join("docs/reference/benchmarks.md");
            table::update(&page, |old| summary::replace(old, &origin, name, &figures))?;
        }
    }
    if !failed.is_empty() {
        bail!("these benches failed: {}", failed.join(", "));
    }
    Ok(())
}

/// Each run measures Polity and its peers, so the two sides alternate.
fn measure(
    env: &BenchEnv,
    steps: &Steps,
    options: &Options,
    (name, bench): (&str, Bench),
) -> anyhow::Result<Vec<Figure>> {
    let mut runs = Vec::new();
    for _ in 0..options.runs_of(name) {
        if !options.is_trial() {
            machine::wait_until_idle()?;
        }
        let env = env.fork()?;
        let figures = bench(&env, steps);
        if figures.is_err() {
            eprintln!("the logs of the nodes are in {}", env.keep_logs(name)?.display());
        }
        runs.push(figures?.into_iter().map(Figure::printed).collect());
    }
    Figure::medians(&runs)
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

    #[test]
    fn parts_are_chosen_with_or_without_a_size() {
        let sized = parse("large/tasks=100").expect("the options are valid");
        assert!(sized.includes("large") && sized.large.have_custom_sizes());
        let part = parse("large/tasks").expect("the options are valid").large;
        assert!(!part.are_all() && !part.have_custom_sizes());
        assert!(parse("large/other").is_err() && parse("large/tasks=many").is_err());
        let linux = parse("linux/memory=100").expect("the options are valid");
        assert!(
            linux.includes("linux") && linux.linux.have_custom_sizes() && linux.large.are_all()
        );
        assert!(parse("linux/tasks").is_err() && parse("linux/programs=0").is_err());
    }

    #[test]
    fn the_summary_runs_its_benches_together_or_by_name() {
        let all = parse("--summary").expect("the options are valid");
        assert!(all.includes("wan") && all.includes("models") && !all.includes("scale"));
        assert!(all.wan.rows == ["shared-far"] && all.runs_of("wan") == 3);
        assert!(!parse("ledger --summary").expect("the options are valid").includes("wan"));
        let two = parse("accounts ledger --summary").expect("the options are valid");
        assert!(two.needs_examples_of("ledger") && !two.needs_examples_of("accounts"));
        assert!(parse("wan/idle --summary").is_err() && parse("scale --nodes 4").is_err());
    }
}
