//! Every project command.
//!
//! The public items are for `bench/runner`, which has the benches and long runs.

mod assemblyscript;
pub mod background_node;
mod c_compiler;
mod check;
mod deadline;
pub mod debian;
pub mod debug_build;
mod demo;
mod engines;
mod example;
mod features;
mod filecoin;
mod fix;
mod fuzz;
mod grpc_clients;
mod guest_tools;
mod guests;
mod helia;
pub mod included;
pub mod installation;
mod interpreter_package;
mod models;
mod notices;
mod npm;
mod package;
mod packaged_examples;
mod planted;
mod preload;
pub mod project;
mod python;
mod python_package;
mod setup;
mod small_interpreters;
pub mod steps;
mod test;
mod wasm_compiler;
mod web;
mod wheels;

use anyhow::{Context as _, bail};
use project::Project;
use std::process::ExitCode;
use steps::Steps;

const HELP: &str = "\
Every project command.

    cargo xtask test            runs the quick tests; installs nothing on the system (also: --quick)
    cargo xtask test --systems  runs the lints and the other tests; if run as root, installs servers
    cargo xtask test --systems --seconds N
                                stops after that time and lists what is left; changed crates first
    cargo xtask test NAME…      runs some tests: streams::sinks, ledger/, python/tests/test_kv.py
    cargo xtask test --peers    runs the long comparisons with outside programs, such as Helia
    cargo xtask check           checks formatting, lints and project rules; changes nothing
    cargo xtask fix             corrects generated code, formatting, and lints that clippy can correct
    cargo xtask features        updates the list of features that the tests of all crates share
    cargo xtask guests          builds examples/guests to Wasm and prints their directory
    cargo xtask stages          builds the ready-made stages of flows, which polity includes
    cargo xtask extensions      builds the modules that are linked into the Python interpreter
    cargo xtask preload         builds the library that makes Linux tasks repeat
    cargo xtask verifier        builds the program inside verify.html, which polity includes
    cargo xtask verifier --check
                                fails unless that program was built from the present sources
    cargo xtask web             checks the view and verify.html, and tests them in Chromium
    cargo xtask helia           installs the IPFS node that tests connect to
    cargo xtask python          builds the interpreters for scripts, and checks Python's CID
    cargo xtask python --test   runs only the tests that need numpy and pandas
    cargo xtask python --released
                                checks that the released interpreters can still be built
    cargo xtask python --suites [LIBRARY]… [--minutes N] [--cases N] [--jobs N]
                                runs the test suites of pandas, numpy, scipy and sklearn in it
    cargo xtask models [--pin]  builds and installs the model programs; checks or writes their CIDs
    cargo xtask engines [COMMIT]
                                compares outputs and fuel under this wasmtime and that of a commit
    cargo xtask demo [ARG]…     builds polity, then runs: polity demo ARG…
    cargo xtask example blocks|flights|learning [--polity FILE]
                                runs a flow of examples/streams on real data and checks its results
    cargo xtask soak [--kills N] [--seed S]
                                kills nodes under load, 200 times by default
    cargo xtask soak --cluster SECONDS [--seed S]
                                injects all kinds of faults into a cluster of one owner, under load
    cargo xtask soak --seeds N [--from SEED] [--only hostile|changing|collusion]
                                simulates N seeds with faults and lying nodes
    cargo xtask durable [--mib N] [--no-build] [--dir DIR]
                                spreads 1 GiB over six nodes (4+2), kills two, reads and repairs it
    cargo xtask failover [--kills N] [--machines N] [--polity FILE] [--no-build] [--dir DIR]
                                kills the leader of a cluster repeatedly; prints the delay of tasks
    cargo xtask live [--minutes N] [--nodes N] [--seed S] [--no-build] [--dir DIR]
                                runs ten nodes for an hour under mixed load and faults; draws a chart
    cargo xtask bench [NAME]… [--prepare] [--quick] [--debug] [--nodes N] [--no-build] [--dir DIR]
                                measures performance; bench/README.md has the options and figures
    cargo xtask fuzz [--minutes N] [--no-build]
                                runs the fuzzer on every decoder, for an hour in all
    cargo xtask package [--no-build]
                                builds the Debian package and the Python wheel
    cargo xtask planted         adds bugs to copies of the crates; a test must find each bug

Build results go to cargo's target directory, which CARGO_TARGET_DIR can change.
";

/// Calls `run` with the command and the arguments of this process, and prints its error.
pub fn run_with_args(run: fn(&str, &[String]) -> anyhow::Result<ExitCode>) -> ExitCode {
    let mut args = std::env::args().skip(1);
    let command = args.next().unwrap_or_else(|| "help".into());
    match run(&command, &Vec::from_iter(args)) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("\nxtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs one command of `cargo xtask`.
pub fn run(command: &str, rest: &[String]) -> anyhow::Result<ExitCode> {
    if matches!(command, "bench" | "durable" | "failover" | "live" | "soak") {
        return run_bench_crate(command, rest);
    }
    let takes_arguments = matches!(
        command,
        "test"
            | "demo"
            | "engines"
            | "example"
            | "models"
            | "fuzz"
            | "package"
            | "python"
            | "verifier"
    );
    if !takes_arguments && !rest.is_empty() {
        bail!("{command} takes no arguments; for help, run: cargo xtask");
    }
    if matches!(command, "help" | "--help" | "-h") {
        print!("{HELP}");
        return Ok(ExitCode::SUCCESS);
    }
    let project = Project::find()?;
    let mut steps = Steps::new(&project);
    let words: Vec<_> = rest.iter().map(String::as_str).collect();
    match command {
        "test" => return test::run(&project, &mut steps, &words),
        "web" => return test::run(&project, &mut steps, &["web/"]),
        "python" if words == ["--test"] => {
            return test::run(&project, &mut steps, &["scientific/"]);
        }
        "check" => check::run(&project, &mut steps)?,
        "fix" => fix::run(&project, &mut steps)?,
        "features" => features::run(&project)?,
        "guests" => guests::run(&project, &mut steps)?,
        "stages" => included::STAGES.build(&project, &mut steps)?,
        "preload" => preload::build(&project, &mut steps)?,
        "extensions" => {
            for extension in &included::EXTENSIONS {
                extension.build(&project, &mut steps)?;
            }
        }
        "verifier" => match words[..] {
            [] => included::VERIFIER.build(&project, &mut steps)?,
            ["--check"] => included::VERIFIER.check(&project.root)?,
            _ => bail!("usage: cargo xtask verifier [--check]"),
        },
        "engines" => engines::run(&project, &mut steps, rest)?,
        "example" => example::run(&project, &mut steps, rest)?,
        "helia" => helia::run(&project, &mut steps)?,
        "python" => python::run(&project, &mut steps, rest)?,
        "models" => models::run(&project, &mut steps, rest)?,
        "planted" => planted::run(&project, &mut steps)?,
        "package" => package::run(&project, &mut steps, rest)?,
        "fuzz" => fuzz::run(&project, &mut steps, rest)?,
        "demo" => match demo::run(&project, &mut steps, rest)? {},
        unknown => bail!("unknown command {unknown}; for the list, run: cargo xtask"),
    }
    Ok(steps.finish())
}

/// Builds and runs `bench/runner`, which prints its own errors.
fn run_bench_crate(command: &str, args: &[String]) -> anyhow::Result<ExitCode> {
    let mut cargo = Steps::new(&Project::find()?).cargo("run --quiet --package bench");
    // The emulated links run inside the bench, and unoptimised ones would slow the nodes.
    if command == "bench" && !args.iter().any(|arg| arg == "--debug") {
        cargo.arg("--release");
    }
    // Paths among the arguments are relative to the user's directory.
    cargo.args(["--", command]).args(args).current_dir(std::env::current_dir()?);
    let status = cargo.status().context("cargo cannot be run")?;
    let code = status.code().with_context(|| format!("{command}: {status}"))?;
    Ok(u8::try_from(code)?.into())
}
