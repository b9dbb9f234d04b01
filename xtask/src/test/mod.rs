//! The command `test`: installs tools, builds the guests, and runs all checks and tests.

use crate::{
    c_compiler::CCompiler,
    check,
    debug_build::{LINTED, PLAIN},
    guest_tools, guests, helia,
    project::{Project, cargo},
    python, python_package, setup, small_interpreters,
    steps::{Priority, Steps, succeeds},
    test_tools,
    web::WebTools,
};
use anyhow::ensure;
use std::{path::PathBuf, process::Command, thread};

/// Variables that tell the tests where their tools are.
type Environment = Vec<(&'static str, PathBuf)>;

/// Leaves out the examples, which would add a minute to `cargo xtask test NAME`.
const TESTS: &str = "--lib --bins --tests";

/// Runs everything that the continuous integration runs. With `names`, it runs only the Rust tests
/// whose names contain one of them.
pub(crate) fn run(project: &Project, steps: &mut Steps, names: &[String]) -> anyhow::Result<()> {
    ensure!(!names.iter().any(|name| name.starts_with('-')), "usage: cargo xtask test [NAME]…");
    setup::targets(project, steps)?;
    if names.is_empty() { run_all(project, steps) } else { run_named(project, steps, names) }
}

fn run_all(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    // Installations wait for the network, and the build uses that time.
    let build = format!("build {LINTED} --all-targets --keep-going");
    let title = "build, lints and links in the documentation";
    let (environment, web) = steps.while_cargo_runs(title, &build, |steps| {
        check::formatting(steps)?;
        set_up(project, steps)
    })?;
    small_interpreters::compile_ahead(project, steps, LINTED)?;
    python::install_if_outdated(project, steps, LINTED)?;
    let tests = |steps: &mut Steps| {
        test_rust(steps, LINTED, &environment, &[])?;
        steps.side_by_side(
            |steps| {
                web.test(project, steps, &environment)?;
                python_package::test_scientific(project, steps)
            },
            Priority::Normal,
            |steps| python_package::test(project, steps, &environment),
        )
    };
    // Tests of whole nodes often wait for timeouts and disks, and the checks use that time.
    steps.side_by_side(tests, Priority::Lowest, |steps| {
        check::guests_and_pure_crates(project, steps)?;
        let mut examples = steps.cargo(&format!("test {LINTED} --doc --quiet"));
        steps.run("examples in the documentation", &mut examples)
    })
}

fn run_named(project: &Project, steps: &mut Steps, names: &[String]) -> anyhow::Result<()> {
    let build = format!("test {PLAIN} {TESTS} --no-run");
    let (environment, _) =
        steps.while_cargo_runs("build of the tests", &build, |steps| set_up(project, steps))?;
    small_interpreters::compile_ahead(project, steps, PLAIN)?;
    test_rust(steps, PLAIN, &environment, names)
}

/// Installs the tools that are missing, and builds and tests the guests.
fn set_up(project: &Project, steps: &mut Steps) -> anyhow::Result<(Environment, WebTools)> {
    let compiler = CCompiler::find_or_install(project, steps)?;
    test_tools::find_or_install(steps)?;
    test_tools::find_or_install_servers(project, steps)?;
    let web = WebTools::find_or_install(project, steps)?;
    guests::build_rust(project, steps)?;
    guests::build_c(project, steps, &compiler)?;
    guest_tools::set_up(project, steps, &compiler)?;
    guests::test(project, steps)?;
    helia::set_up(project, steps)?;
    // The tests of edge devices run the client with the Python of these tools.
    python_package::install(project, steps)?;
    let mut environment =
        vec![("POLITY_GUESTS", project.guests()), ("POLITY_HELIA", project.helia())];
    environment.extend(small_interpreters::set_up(project, steps)?);
    Ok((environment, web))
}

fn test_rust(
    steps: &mut Steps,
    options: &str,
    environment: &Environment,
    names: &[String],
) -> anyhow::Result<()> {
    let lines = if succeeds(Command::new(cargo()).args(["nextest", "--version"])) {
        // One test more than there are processors, because tests of whole nodes often wait.
        let threads = thread::available_parallelism().map_or(1, usize::from) + 1;
        vec![format!("nextest run {options} {TESTS} --test-threads {threads}")]
    } else {
        eprintln!("\ncargo-nextest is not installed; plain `cargo test` runs the tests instead");
        // A test of whole nodes is many threads, so integration tests run one at a time.
        ["--lib --bins --", "--test * -- --test-threads 1"]
            .map(|targets| format!("test {options} {targets}"))
            .into()
    };
    for line in lines {
        let mut tests = steps.cargo(&line);
        steps.run("tests", tests.args(names).envs(environment.clone()))?;
    }
    Ok(())
}
