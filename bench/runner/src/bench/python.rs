//! Creates Python environments with packages from PyPI. They stay from one run to the next.

use super::bench_env::BenchEnv;
use anyhow::{Context as _, ensure};
use std::{
    path::PathBuf,
    process::{Command, Stdio},
};
use xtask_lib::{installation::install_once, steps::Steps};

/// The interpreter of an environment with `package` (`name==version`), or several with spaces between.
pub(super) fn interpreter_with(
    env: &BenchEnv,
    steps: &Steps,
    package: &str,
) -> anyhow::Result<PathBuf> {
    // A virtual environment contains its own path, so it is created in its final place.
    let venv = env.cache.join(package.replace("==", "-").replace(' ', "_"));
    let interpreter = venv.join("bin/python");
    // Builds of Python differ much in speed, so another `python3` gets a new environment.
    let python = run_quietly(steps.command("python3").arg("-VV"))?;
    install_once(&venv, &format!("{package} {python}"), || {
        run_quietly(steps.command("python3").args(["-m", "venv"]).arg(&venv))?;
        run_quietly(
            steps
                .command(&interpreter)
                .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"])
                .args(package.split(' ')),
        )?;
        Ok(())
    })?;
    Ok(interpreter)
}

/// Returns the output of a command, and shows its messages only in an error.
fn run_quietly(command: &mut Command) -> anyhow::Result<String> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}\n{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
