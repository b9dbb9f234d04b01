//! Compiles WebAssembly programs ahead, for the debug build of `polity`.

use crate::{
    debug_build,
    project::Project,
    steps::{Steps, succeeds},
};
use anyhow::Context as _;
use std::{
    fs,
    path::{Path, PathBuf},
};

pub(crate) struct WasmCompiler {
    tool: PathBuf,
    /// The tool finds the installed files from any path beside `polity`.
    beside_polity: PathBuf,
    installed: PathBuf,
}

impl WasmCompiler {
    pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<Self> {
        let tool = debug_build::example(project, steps, "interpreter")?;
        let installed = project.interpreters();
        fs::create_dir_all(&installed).with_context(|| installed.display().to_string())?;
        Ok(Self { tool, beside_polity: project.target.join("debug/xtask"), installed })
    }

    pub(crate) fn cid(&self, steps: &mut Steps, program: &Path) -> anyhow::Result<String> {
        let mut command = steps.command(&self.tool);
        let title = format!("the CID of {}", program.file_name().unwrap_or_default().display());
        Ok(steps.output(&title, command.arg("cid").arg(program))?.trim().into())
    }

    /// Installs `NAME.aot`, unless today's engine finds the program compiled.
    pub(crate) fn compile(
        &self,
        steps: &mut Steps,
        program: &Path,
        name: &str,
    ) -> anyhow::Result<()> {
        let cid = self.cid(steps, program)?;
        if succeeds(steps.command(&self.tool).arg("is-packaged").arg(&self.beside_polity).arg(cid))
        {
            return Ok(());
        }
        let mut package = steps.command(&self.tool);
        package.arg("package").arg(program).arg(self.installed.join(format!("{name}.aot")));
        steps.run(&format!("{name}, compiled ahead"), &mut package)
    }
}
