//! The command `test`: installs tools, and builds and runs the tests of one tier, or some by name.

mod names;
mod report;
mod runner;
mod rust;
mod selection;
mod suite;
mod tiers;
mod tools;

use crate::{check, debug_build, project::Project, setup, steps::Steps};
use anyhow::bail;
use selection::{Filter, Selection};
use std::process::ExitCode;
use tiers::Tier;

const USAGE: &str = "usage: cargo xtask test [--systems | --peers | NAME…]";

pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[&str]) -> anyhow::Result<ExitCode> {
    let filter = match args {
        [] | ["--quick"] => Filter::Tier(Tier::Quick),
        ["--systems"] => Filter::Tier(Tier::Systems),
        ["--peers"] => Filter::Tier(Tier::Peers),
        _ if args.iter().any(|name| name.starts_with('-')) => bail!(USAGE),
        names => Filter::Names(names),
    };
    let selection = Selection::of(project, filter)?;
    tools::prepare_system(project, steps, &selection.tools)?;
    setup::targets(project, steps)?;

    let mut tests = Vec::new();
    for options in &selection.builds {
        tests.extend(rust::build(project, steps, options, filter)?);
    }
    if !selection.suites.is_empty() {
        debug_build::build(project, steps)?;
    }
    for tool in &selection.tools {
        steps.attempt(|steps| tool.set_up(project, steps));
    }
    for (suite, path) in &selection.suites {
        // A suite takes longest, so it starts first.
        steps.attempt(|steps| suite.test(project, steps, *path).map(|test| tests.insert(0, test)));
    }

    // The checks use the time in which the tests wait.
    let checks = |steps: &mut Steps| {
        if filter == Filter::Tier(Tier::Systems) {
            check::for_system_tests(project, steps);
        }
        for (suite, _) in selection.suites.iter().filter(|(_, path)| path.is_none()) {
            steps.attempt(|steps| suite.lint(project, steps));
        }
    };
    let report = steps.with_background(checks, |steps| steps.timed("tests", || runner::run(tests)));
    steps.summary();
    println!("{}", report.text(steps.failures()));
    let has_passed = report.has_passed() && steps.failures().is_empty();
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
