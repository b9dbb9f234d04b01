//! The debug build of the workspace, which the demonstration, the examples and all tests share.

use crate::{project::Project, steps::Steps};
use std::{path::PathBuf, process::Command};

/// A cargo command with the words of `line`, which compiles only crates whose content has changed.
pub fn cargo(steps: &Steps, line: &str) -> Command {
    let mut command = steps.cargo(line);
    command.args(["--locked", "--config", "build.rustc-wrapper='xtask/reuse-outputs'"]);
    command
}

/// Builds the program and returns its path.
pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<PathBuf> {
    // With the workspace and any test, cargo gives the libraries the features that they have in
    // `cargo xtask test`, so no library is built twice. `rules` is a small test.
    steps.run("polity", &mut cargo(steps, "build --workspace --bin polity --test rules"))?;
    Ok(project.debug_polity())
}

/// Builds an example of the workspace and returns its path.
pub(crate) fn example(project: &Project, steps: &mut Steps, name: &str) -> anyhow::Result<PathBuf> {
    let mut build = cargo(steps, &format!("build --quiet --workspace --example {name}"));
    steps.run(&format!("the tool `{name}`"), &mut build)?;
    Ok(project.target.join("debug/examples").join(name))
}
