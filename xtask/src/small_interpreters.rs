//! Prebuilt interpreters for tests: CPython without scientific packages, and QuickJS-ng.

use crate::{included::entries, project::Project, steps::Steps, wheels};
use anyhow::Context as _;
use std::{
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

const PYTHON: &str = "python.wasm";
const COMPILED: &str = "small-python.aot";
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

/// Compiles CPython once for the debug build of `polity`, instead of in each test's node.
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
    let compiled = installed.join(COMPILED);
    if compiled.exists() && modified(&compiled)? > modified(&compiler)?.max(modified(&program)?) {
        // The new time tells `is_compiled` that the file is still good.
        let file = fs::File::open(&compiled).with_context(|| compiled.display().to_string())?;
        return Ok(file.set_modified(SystemTime::now())?);
    }
    fs::create_dir_all(&installed).with_context(|| installed.display().to_string())?;
    let mut package = steps.command(compiler);
    steps.run("CPython, compiled ahead", package.arg("package").arg(program).arg(compiled))
}

/// Whether CPython was compiled ahead after the last change of the engine or of the libraries. This
/// needs no build, unlike [`compile_ahead`]. A node that cannot use the file compiles CPython itself.
pub(crate) fn is_compiled(project: &Project) -> anyhow::Result<bool> {
    let compiled = project.interpreters().join(COMPILED);
    if !compiled.exists() {
        return Ok(false);
    }
    let compiled = modified(&compiled)?;
    let mut paths =
        vec![project.root.join("crates/execution/src"), project.root.join("Cargo.lock")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path)?);
        } else if modified(&path)? > compiled {
            return Ok(false);
        }
    }
    Ok(true)
}

fn modified(path: &Path) -> anyhow::Result<SystemTime> {
    path.metadata().and_then(|about| about.modified()).with_context(|| path.display().to_string())
}
