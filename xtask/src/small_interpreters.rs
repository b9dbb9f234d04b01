//! Interpreters that need not be made: CPython without scientific packages, with which tests run scripts,
//! and QuickJS-ng.

use crate::{project::Project, steps::Steps, wheels};
use anyhow::Context as _;
use std::{
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

const PYTHON: &str = "python.wasm";
pub(crate) const JAVASCRIPT: &str = "quickjs.wasm";

/// Fetches them once, and returns their directory.
pub(crate) fn fetch(project: &Project, steps: &mut Steps) -> anyhow::Result<PathBuf> {
    let directory = project.target.join("small-interpreters");
    wheels::fetch_once(project, steps, &directory, "javascript.txt", &[PYTHON, JAVASCRIPT])?;
    Ok(directory)
}

/// Fetches them once. Returns the variables that tell `polity` where they are.
pub(crate) fn set_up(
    project: &Project,
    steps: &mut Steps,
) -> anyhow::Result<[(&'static str, PathBuf); 2]> {
    let programs = fetch(project, steps)?;
    Ok([("POLITY_PYTHON", programs.join(PYTHON)), ("POLITY_JAVASCRIPT", programs.join(JAVASCRIPT))])
}

/// Compiles CPython once for the debug build of `polity`, so that the node of each test need not.
/// `options` tell cargo which build that is.
pub(crate) fn compile_ahead(
    project: &Project,
    steps: &mut Steps,
    options: &str,
) -> anyhow::Result<()> {
    // The engine compiles ahead for this kind of processor only.
    if !cfg!(target_arch = "x86_64") {
        return Ok(());
    }
    let program = fetch(project, steps)?.join(PYTHON);
    let mut build = steps.cargo(&format!("build --quiet {options} --example interpreter"));
    steps.run("the program that compiles ahead", &mut build)?;
    let compiler = project.target.join("debug/examples/interpreter");
    let installed = project.interpreters();
    let compiled = installed.join("small-python.aot");
    if compiled.exists() && modified(&compiled)? > modified(&compiler)?.max(modified(&program)?) {
        return Ok(());
    }
    fs::create_dir_all(&installed).with_context(|| installed.display().to_string())?;
    let mut package = steps.command(compiler);
    steps.run("CPython, compiled ahead", package.arg("package").arg(program).arg(compiled))
}

fn modified(path: &Path) -> anyhow::Result<SystemTime> {
    path.metadata().and_then(|about| about.modified()).with_context(|| path.display().to_string())
}
