//! Installs the gRPC clients of the tests: grpcurl, and Python's grpcio.

use crate::{
    installation::install_once,
    project::Project,
    python_package,
    steps::{Steps, succeeds},
};
use anyhow::Context as _;
use std::{env, fs, process::Command};

const REQUIREMENTS: &str = "crates/node/tests/grpc/requirements.txt";
/// The package of conda-forge. Debian has none.
const GRPCURL: &str = "grpcurl=1.9.3";

pub(crate) fn install_grpcio(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let versions = fs::read_to_string(project.root.join(REQUIREMENTS)).context(REQUIREMENTS)?;
    python_package::environment(steps, &project.target.join("grpc-python"), &versions)?;
    Ok(())
}

pub(crate) fn install_grpcurl(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let directory = project.target.join("grpcurl");
    install_once(&directory, GRPCURL, || {
        let (cache, prefix) = (directory.join("cache"), directory.join("conda"));
        let program = if succeeds(Command::new("micromamba").arg("--version")) {
            let mut create = steps.command("micromamba");
            create.args(["create", "--yes", "--quiet", "--channel", "conda-forge", GRPCURL]);
            create.arg("--root-prefix").arg(&cache).arg("--prefix").arg(&prefix);
            steps.run("grpcurl", &mut create)?;
            prefix.join("bin/grpcurl")
        } else {
            let path = env::var_os("PATH").unwrap_or_default();
            let mut programs = env::split_paths(&path).map(|directory| directory.join("grpcurl"));
            programs.find(|program| program.is_file()).context(
                "these tests need grpcurl. Install it, or micromamba, which gets it from conda-forge",
            )?
        };
        fs::create_dir(directory.join("bin"))?;
        fs::copy(&program, directory.join("bin/grpcurl")).context("grpcurl cannot be copied")?;
        for leftover in [cache, prefix].iter().filter(|leftover| leftover.exists()) {
            fs::remove_dir_all(leftover).with_context(|| leftover.display().to_string())?;
        }
        Ok(())
    })
}
