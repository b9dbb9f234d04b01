//! The command `test`: installs tools, and builds and runs all checks and tests, or some of them.

mod names;
mod selection;
mod tools;

use crate::{
    check,
    debug_build::{LINTED, PLAIN},
    guests, models,
    project::{Member, Project, Target, cargo},
    python, python_package, setup, small_interpreters,
    steps::{Priority, Steps, succeeds},
    web::WebTools,
};
use anyhow::{bail, ensure};
use selection::Selection;
use std::{collections::BTreeSet, process::Command, thread};
use tools::{Environment, Tool};

const USAGE: &str = "usage: cargo xtask test [--quick | --peers | NAME…]";
/// Substrings of the names of the comparisons with outside programs that take over 30 s each, or
/// whose program Debian lacks. They run only with `--peers`, or when they are selected by name.
const PEER_TESTS: &[&str] = &["helia::content_is_exchanged_over_", "::grpcurl_"];
/// The test program with the tests of whole nodes.
const WHOLE_NODES: &str = "processes";

/// The test programs of one cargo command.
struct Build {
    /// Cargo's options for the crates and the compiler.
    options: String,
    /// An option for each program, such as `--lib` or `--test rules`.
    programs: BTreeSet<String>,
}

impl Build {
    /// The wanted test programs of all crates, in the build that also checks lints.
    fn of_workspace(project: &Project, is_wanted: impl Fn(&str) -> bool) -> Self {
        let programs = project.members.iter().flat_map(Member::test_programs);
        let programs = programs.filter(|program| is_wanted(&program.name));
        Self { options: LINTED.into(), programs: programs.map(Target::option).collect() }
    }

    /// Cargo's options for some of the programs.
    fn line(&self, is_wanted: impl Fn(&str) -> bool) -> String {
        let programs = self.programs.iter().filter(|program| is_wanted(program));
        programs.fold(self.options.clone(), |line, program| line + " " + program)
    }

    /// The cargo commands that run the programs without nextest. As in `.config/nextest.toml`, a
    /// failure stops no other test, and at most two tests of whole nodes run at once.
    fn lines_without_nextest(&self) -> Vec<String> {
        let whole_nodes = format!("--test {WHOLE_NODES}");
        let others = (self.line(|program| program != whole_nodes), "--");
        let nodes = (self.line(|program| program == whole_nodes), "-- --test-threads 2");
        let commands = [others, nodes].into_iter().filter(|(line, _)| *line != self.options);
        commands.map(|(line, end)| format!("test {line} --no-fail-fast {end}")).collect()
    }
}

pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    let args: Vec<_> = args.iter().map(String::as_str).collect();
    setup::targets(project, steps)?;
    match args[..] {
        [] => run_all(project, steps),
        ["--quick"] => run_quick(project, steps),
        ["--peers"] => run_peers(project, steps),
        _ if args.iter().any(|name| name.starts_with('-')) => bail!(USAGE),
        _ => run_named(project, steps, &args),
    }
}

/// Runs everything that CI runs.
fn run_all(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    // Installations wait for the network, and the build uses that time.
    let build = format!("build {LINTED} --all-targets --keep-going");
    let title = "build, lints and links in the documentation";
    let (environment, web) = steps.while_cargo_runs(title, &build, |steps| {
        check::formatting(steps)?;
        let environment = tools::set_up(project, steps, Tool::ALL)?;
        guests::test(project, steps)?;
        Ok((environment, WebTools::find_or_install(project, steps)?))
    })?;
    small_interpreters::compile_ahead(project, steps, LINTED)?;
    python::install_if_outdated(project, steps, LINTED)?;
    models::install(project, steps, LINTED)?;
    let tests = |steps: &mut Steps| {
        let build = Build::of_workspace(project, |_| true);
        test_rust(steps, &build, &environment, &without_peer_tests())?;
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
    steps.side_by_side(tests, Priority::Lowest, |steps| run_other_checks(project, steps))
}

/// As [`run_all`], without whole nodes, Python and browsers.
fn run_quick(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let build = Build::of_workspace(project, |name| name != WHOLE_NODES);
    let line = format!("test {} --no-run", build.line(|_| true));
    let title = "build, lints and links in the documentation";
    let environment = steps.while_cargo_runs(title, &line, |steps| {
        check::formatting(steps)?;
        let needed = [Tool::Namespaces, Tool::Servers, Tool::S3Server, Tool::Guests];
        let environment = tools::set_up(project, steps, needed)?;
        guests::test(project, steps)?;
        Ok(environment)
    })?;
    steps.side_by_side(
        |steps| test_rust(steps, &build, &environment, &without_peer_tests()),
        Priority::Lowest,
        |steps| run_other_checks(project, steps),
    )
}

/// These tests move much data, so they use the build of [`run_all`], which is partly optimised.
fn run_peers(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let needed = Selection::of(project, PEER_TESTS)?.tools;
    let environment = tools::set_up(project, steps, needed)?;
    let build = Build::of_workspace(project, |name| name == WHOLE_NODES);
    test_rust(steps, &build, &environment, PEER_TESTS)
}

/// Runs the Rust tests whose names contain one of `names`, and builds only their programs.
fn run_named(project: &Project, steps: &mut Steps, names: &[&str]) -> anyhow::Result<()> {
    let selection = Selection::of(project, names)?;
    let environment = tools::set_up(project, steps, selection.tools.iter().copied())?;
    if selection.tools.contains(&Tool::Interpreters) && !small_interpreters::is_compiled(project)? {
        small_interpreters::compile_ahead(project, steps, PLAIN)?;
    }
    if selection.tools.contains(&Tool::Models) {
        models::install(project, steps, PLAIN)?;
    }
    // One command for each crate: `--lib` would build the unit tests of every selected crate.
    run_to_the_end(
        selection.builds.iter().map(|build| test_rust(steps, build, &environment, names)),
    )
}

/// Consumes all results, even after a failure, and reports the failures together.
fn run_to_the_end(results: impl Iterator<Item = anyhow::Result<()>>) -> anyhow::Result<()> {
    let failures: Vec<_> =
        results.filter_map(Result::err).map(|error| format!("{error:#}")).collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

fn run_other_checks(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    check::guests_and_pure_crates(project, steps)?;
    let mut examples = steps.cargo(&format!("test {LINTED} --doc --quiet"));
    steps.run("examples in the documentation", &mut examples)
}

fn without_peer_tests() -> Vec<&'static str> {
    PEER_TESTS.iter().flat_map(|name| ["--skip", name]).collect()
}

/// Builds and runs test programs. `filters` are their arguments.
fn test_rust(
    steps: &mut Steps,
    build: &Build,
    environment: &Environment,
    filters: &[&str],
) -> anyhow::Result<()> {
    let lines = if succeeds(Command::new(cargo()).args(["nextest", "--version"])) {
        // One test more than there are processors, because tests of whole nodes often wait.
        let threads = thread::available_parallelism().map_or(1, usize::from) + 1;
        vec![format!("nextest run {} --test-threads {threads} --", build.line(|_| true))]
    } else {
        eprintln!("\ncargo-nextest is not installed; plain `cargo test` runs the tests instead");
        build.lines_without_nextest()
    };
    run_to_the_end(lines.into_iter().map(|line| {
        let mut tests = steps.cargo(&line);
        steps.run("tests", tests.args(filters).envs(environment.clone()))
    }))
}

#[cfg(test)]
mod tests {
    use super::Build;

    #[test]
    fn without_nextest_only_whole_nodes_are_limited_to_two_threads() {
        let lines = |programs: &[&str]| {
            let programs = programs.iter().copied().map(String::from).collect();
            Build { options: "--workspace".into(), programs }.lines_without_nextest()
        };
        let others = "test --workspace --lib --test rules --no-fail-fast --";
        let nodes = "test --workspace --test processes --no-fail-fast -- --test-threads 2";
        assert_eq!(lines(&["--lib", "--test processes", "--test rules"]), [others, nodes]);
        assert_eq!(lines(&["--lib", "--test rules"]), [others]);
        assert_eq!(lines(&["--test processes"]), [nodes]);
    }
}
