//! Builds Rust's test programs, and asks them for their tests.

use super::{
    report::Report,
    runner::{Test, with_timeout},
    selection::Filter,
    tiers::{Tier, WHOLE_NODES},
    tools,
};
use crate::{
    debug_build,
    project::{Project, Target},
    steps::Steps,
};
use anyhow::{Context as _, ensure};
use serde::Deserialize;
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// These end a test that hangs. On a busy machine, a test takes several times its usual time.
const QUICK_TIMEOUT_MINUTES: u32 = 5;
const TIMEOUT_MINUTES: u32 = 15;

/// A line of cargo's output.
#[derive(Deserialize)]
#[serde(tag = "reason", rename_all = "kebab-case")]
enum Message {
    CompilerArtifact {
        manifest_path: PathBuf,
        target: Target,
        profile: Profile,
        executable: Option<PathBuf>,
    },
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// Builds the programs that cargo's `options` select, and returns their tests that pass the filter.
pub(super) fn build(
    project: &Project,
    steps: &mut Steps,
    options: &str,
    filter: Filter,
) -> anyhow::Result<Vec<Test>> {
    let line = format!("test --no-run --message-format json-render-diagnostics {options}");
    let messages = steps.output("the test programs", &mut debug_build::cargo(steps, &line))?;
    let environment = tools::environment(project);
    let mut tests = Vec::new();
    for message in messages.lines() {
        let Message::CompilerArtifact {
            manifest_path,
            target,
            profile: Profile { test: true },
            executable: Some(program),
        } = serde_json::from_str(message).context("the output of cargo")?
        else {
            continue;
        };
        let member = project.members.iter().find(|member| member.manifest_path == manifest_path);
        let member = member.context("cargo has built the tests of an unknown crate")?;
        let directory = manifest_path.parent().context("a manifest has no directory")?;
        for test in list(&program)? {
            let name = member.test_name(&target, &test);
            if !filter.accepts(&name) {
                continue;
            }
            let is_quick = Tier::of(&name) == Tier::Quick;
            let minutes = if is_quick { QUICK_TIMEOUT_MINUTES } else { TIMEOUT_MINUTES };
            let mut command = with_timeout(steps, minutes, &program);
            command.args(["--exact", &test, "--nocapture"]).current_dir(directory);
            command.envs(environment.clone()).env("CARGO_MANIFEST_DIR", directory);
            tests.push(Test { starts_nodes: name.starts_with(WHOLE_NODES), name, command, parse });
        }
    }
    tests.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(tests)
}

pub(super) fn list(program: &Path) -> anyhow::Result<Vec<String>> {
    let output = Command::new(program).arg("--list").output();
    let output = output.with_context(|| format!("cannot run {}", program.display()))?;
    ensure!(output.status.success(), "{} --list: {}", program.display(), output.status);
    let text = String::from_utf8(output.stdout)?;
    Ok(text.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect())
}

/// A test that was ignored has not passed. Earlier results are those of the test's own children.
fn parse(output: &str) -> Report {
    let result = output.rsplit_once("test result: ");
    let has_passed = result.is_some_and(|(_, result)| result.starts_with("ok. 1 passed"));
    Report { passed: has_passed.into(), ..Report::default() }
}
