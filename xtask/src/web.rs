//! The command `web`: checks the files of `web/`, and tests the pages in Chromium.

use crate::{
    debug_build, helia, npm,
    project::Project,
    setup::{can_install, install_packages},
    small_interpreters,
    steps::{Steps, succeeds},
};
use anyhow::ensure;
use std::{path::PathBuf, process::Command};

/// The files of `web/` that are copied next to `node_modules`.
const SOURCES: [&str; 6] =
    [".prettierignore", "verify", "view", "tests", "eslint.config.js", "tsconfig.json"];

/// Node.js and the packages of `web/package.json`, with a copy of the sources beside them.
pub(crate) struct WebTools {
    node: PathBuf,
    directory: PathBuf,
}

impl WebTools {
    pub(crate) fn find_or_install(project: &Project, steps: &mut Steps) -> anyhow::Result<Self> {
        let has_browser = || succeeds(Command::new("chromium").arg("--version"));
        if !has_browser() && can_install() {
            install_packages(steps, "Chromium", "chromium")?;
        }
        ensure!(has_browser(), "`chromium` is missing. Debian: apt-get install chromium");
        let source = project.root.join("web");
        let directory = project.target.join("web-tools");
        let modules = npm::find_or_install(steps, "tools for the page", (&source, &directory))?;
        let mut remove = steps.command("rm");
        steps.run(
            "removal of the last copy of web/",
            remove.arg("-rf").args(SOURCES).current_dir(&directory),
        )?;
        let mut copy = steps.command("cp");
        copy.arg("-r").args(SOURCES).arg(&directory).current_dir(source);
        steps.run("a copy of web/", &mut copy)?;
        Ok(Self { node: helia::node(&modules)?, directory })
    }

    pub(crate) fn node(&self, steps: &Steps, args: &str) -> Command {
        let mut command = steps.command(&self.node);
        command.args(args.split(' ')).current_dir(&self.directory);
        command
    }

    /// Runs linter, type checker and tests, with the debug build of `polity`.
    pub(crate) fn test(
        &self,
        project: &Project,
        steps: &mut Steps,
        environment: &[(&str, PathBuf)],
    ) -> anyhow::Result<()> {
        let format =
            "node_modules/prettier/bin/prettier.cjs --check --log-level warn verify view tests";
        steps.run("formatting of JavaScript", &mut self.node(steps, format))?;
        steps.run(
            "lints of JavaScript",
            &mut self.node(steps, "node_modules/eslint/bin/eslint.js"),
        )?;
        steps
            .run("types of JavaScript", &mut self.node(steps, "node_modules/typescript/bin/tsc"))?;
        let mut tests =
            self.node(steps, "--test --test-concurrency=1 --test-reporter=spec tests/*.test.js");
        tests.envs(environment.iter().cloned());
        steps.run("tests of the pages", tests.env("POLITY", project.debug_polity()))
    }
}

pub(crate) fn run(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    crate::test_tools::find_or_install_servers(steps)?;
    let tools = WebTools::find_or_install(project, steps)?;
    debug_build::build(project, steps)?;
    let interpreters = small_interpreters::set_up(project, steps)?;
    small_interpreters::compile_ahead(project, steps, debug_build::PLAIN)?;
    tools.test(project, steps, &interpreters)
}
