//! The debug build of `polity`, which tests, examples and the demonstration share.

use crate::{project::Project, steps::Steps};
use std::path::PathBuf;

/// Builds the program and returns its path.
pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<PathBuf> {
    // With the workspace and any test, cargo gives the libraries the features that they have in
    // `cargo xtask test`, so nothing is built twice. `rules` is a small test.
    let mut build = steps.cargo("build --locked --workspace --bin polity --test rules");
    steps.run("polity", &mut build)?;
    Ok(project.debug_polity())
}
