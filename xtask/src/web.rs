//! The tools that check the files of `web/`, and test the pages in Chromium.

use crate::{debian, helia, npm, project::Project, steps::Steps};
use std::{path::PathBuf, process::Command};

/// In the target directory.
const DIRECTORY: &str = "web-tools";
/// The files of `web/` that are copied next to `node_modules`.
const SOURCES: [&str; 6] =
    [".prettierignore", "verify", "view", "tests", "eslint.config.js", "tsconfig.json"];

/// Node.js and the packages of `web/package.json`, with a copy of the sources beside them.
pub(crate) struct WebTools {
    pub(crate) node: PathBuf,
    pub(crate) directory: PathBuf,
}

impl WebTools {
    pub(crate) fn find_or_install(project: &Project, steps: &mut Steps) -> anyhow::Result<Self> {
        debian::install_missing(steps, debian::CHROMIUM)?;
        let source = project.root.join("web");
        let directory = project.target.join(DIRECTORY);
        npm::find_or_install(steps, "tools for the page", (&source, &directory))?;
        let mut remove = steps.command("rm");
        steps.run(
            "removal of the last copy of web/",
            remove.arg("-rf").args(SOURCES).current_dir(&directory),
        )?;
        let mut copy = steps.command("cp");
        copy.arg("-r").args(SOURCES).arg(&directory).current_dir(source);
        steps.run("a copy of web/", &mut copy)?;
        Self::installed(project)
    }

    pub(crate) fn installed(project: &Project) -> anyhow::Result<Self> {
        let directory = project.target.join(DIRECTORY);
        Ok(Self { node: helia::node(&directory.join("node_modules"))?, directory })
    }

    fn node(&self, steps: &Steps, args: &str) -> Command {
        let mut command = steps.command(&self.node);
        command.args(args.split(' ')).current_dir(&self.directory);
        command
    }

    /// Checks formatting, lints and types.
    pub(crate) fn lint(&self, steps: &mut Steps) {
        for (title, line) in [
            ("formatting", "prettier/bin/prettier.cjs --check --log-level warn verify view tests"),
            ("lints", "eslint/bin/eslint.js"),
            ("types", "typescript/bin/tsc"),
        ] {
            let mut command = self.node(steps, &format!("node_modules/{line}"));
            steps.check(&format!("{title} of JavaScript"), &mut command);
        }
    }
}
