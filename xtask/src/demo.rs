//! The command `demo`: builds `polity`, then runs `polity demo`.

use crate::{debug_build, models, project::Project, steps::Steps};
use anyhow::Context as _;
use std::{convert::Infallible, os::unix::process::CommandExt as _, process::Command};

/// Replaces this process by the demonstration, which then receives Ctrl-C itself and cleans up.
/// Returns only if the demonstration cannot be started.
pub(crate) fn run(
    project: &Project,
    steps: &mut Steps,
    args: &[String],
) -> anyhow::Result<Infallible> {
    let polity = debug_build::build(project, steps)?;
    if args.iter().any(|arg| arg.split('=').next() == Some("--model")) {
        models::run(project, steps, &[])?;
    }
    eprintln!("\n==> polity demo {}", args.join(" "));
    let error = Command::new(&polity).arg("demo").args(args).exec();
    Err(error).with_context(|| format!("{} cannot be run", polity.display()))
}
