//! Prebuilt interpreters for tests: CPython without scientific packages, and QuickJS-ng.

use crate::{project::Project, steps::Steps, wasm_compiler::WasmCompiler, wheels};
use std::path::PathBuf;

/// In the target directory.
const DIRECTORY: &str = "small-interpreters";
const PYTHON: &str = "python.wasm";
pub(crate) const JAVASCRIPT: &str = "quickjs.wasm";

/// Fetches them once, and returns their directory.
pub(crate) fn fetch(project: &Project, steps: &mut Steps) -> anyhow::Result<PathBuf> {
    let directory = project.target.join(DIRECTORY);
    wheels::fetch_once(project, steps, &directory, "javascript.txt", &[PYTHON, JAVASCRIPT])?;
    Ok(directory)
}

/// The variables that tell `polity` where they are.
pub(crate) fn variables(project: &Project) -> [(&'static str, PathBuf); 2] {
    let programs = project.target.join(DIRECTORY);
    [("POLITY_PYTHON", programs.join(PYTHON)), ("POLITY_JAVASCRIPT", programs.join(JAVASCRIPT))]
}

/// Compiles CPython once for the debug build of `polity`, instead of in each test's node.
pub(crate) fn compile_ahead(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let program = fetch(project, steps)?.join(PYTHON);
    WasmCompiler::build(project, steps)?.compile(steps, &program, "small-python")
}
