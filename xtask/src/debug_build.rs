//! The debug builds of the workspace, which share their libraries.

use crate::{project::Project, steps::Steps};
use std::path::PathBuf;

/// Cargo's options for the build of the demonstration and the examples, which single tests share.
/// It is quick after a change.
pub(crate) const PLAIN: &str = "--locked --workspace";
/// Cargo's options for a run of all tests. This build fails on a lint warning, and optimises the
/// busiest crates. Cargo hashes the path of the second script into the names of its outputs, so that
/// path must be the same for every clone.
pub(crate) const LINTED: &str = "--locked --workspace \
    --config build.rustc-wrapper='xtask/reuse-outputs' \
    --config build.rustc-workspace-wrapper='/proc/self/cwd/xtask/compile-and-lint'";

/// Builds the program and returns its path.
pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<PathBuf> {
    // With the workspace and any test, cargo gives the libraries the features that they have in
    // `cargo xtask test`, so no library is built twice. `rules` is a small test.
    let mut build = steps.cargo(&format!("build {PLAIN} --bin polity --test rules"));
    steps.run("polity", &mut build)?;
    Ok(project.debug_polity())
}
