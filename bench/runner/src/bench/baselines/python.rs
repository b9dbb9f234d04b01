//! Creates Python environments with packages from PyPI. They stay from one run to the next.

use crate::bench::bench_env::BenchEnv;
use anyhow::{Context as _, ensure};
use std::{
    path::PathBuf,
    process::{Command, Stdio},
};
use xtask_lib::{installation::install_once, steps::Steps};

/// The interpreter of an environment with `package` (`name==version`), or several with spaces between.
pub(in crate::bench) fn interpreter_with(
    env: &BenchEnv,
    steps: &Steps,
    package: &str,
) -> anyhow::Result<PathBuf> {
    // A virtual environment contains its own path, so it is created in its final place.
    let venv = env.cache.join(package.replace("==", "-").replace(' ', "_"));
    let interpreter = venv.join("bin/python");
    install_once(&venv, package, || {
        run_quietly(steps.command("python3").args(["-m", "venv"]).arg(&venv))?;
        run_quietly(
            steps
                .command(&interpreter)
                .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"])
                .args(package.split(' ')),
        )
    })?;
    Ok(interpreter)
}

/// Runs a command without showing its output, except in an error.
fn run_quietly(command: &mut Command) -> anyhow::Result<()> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}\n{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
