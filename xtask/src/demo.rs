//! The command `demo`: builds `polity`, runs `polity demo`, and shows how to use that program next.

use crate::{
    debug_build, models,
    project::Project,
    steps::{Steps, quoted},
};
use anyhow::Context as _;
use std::{convert::Infallible, os::unix::process::CommandExt as _, process::Command};

/// Runs a command, and prints the first argument if it succeeds. After Ctrl-C the shell waits until
/// the demonstration has cleaned up.
const RUN_THEN_PRINT: &str = r#"trap : INT; text=$1; shift; "$@" && printf '%s\n' "$text" >&2"#;

/// Replaces this process. Returns only if the demonstration cannot be started.
pub(crate) fn run(
    project: &Project,
    steps: &mut Steps,
    args: &[String],
) -> anyhow::Result<Infallible> {
    let polity = debug_build::build(project, steps)?;
    if args.iter().any(|arg| arg.split('=').next() == Some("--model")) {
        models::run(project, steps, &[])?;
    }
    eprintln!("\n==> polity demo {}", args.join(" "));
    let demo = steps.command(polity);
    let mut shell = Command::new("sh");
    shell.args(["-c", RUN_THEN_PRINT, "sh", &next_commands(project)]);
    shell.arg(demo.get_program()).args(demo.get_args()).arg("demo").args(args);
    Err(shell.exec()).context("sh cannot be run")
}

/// The commands that prepare the README's examples for the debug build.
fn next_commands(project: &Project) -> String {
    let root = quoted(project.root.as_os_str());
    let programs = quoted(project.target.join("debug").as_os_str());
    format!(
        "\n==> To follow the examples of README.md with the program that you have just built\n  \
         cd {root}\n  \
         export PATH={programs}:\"$PATH\"\n  \
         polity install python"
    )
}

#[cfg(test)]
mod tests {
    use super::{Command, Project, next_commands};

    #[test]
    fn the_next_commands_can_be_pasted_into_a_shell() -> anyhow::Result<()> {
        let mut project = Project::find()?;
        let dir = tempfile::tempdir()?;
        project.target = dir.path().join("Ann's $files");
        std::fs::create_dir_all(project.target.join("debug"))?;
        std::os::unix::fs::symlink("/bin/echo", project.target.join("debug/polity"))?;
        let text = next_commands(&project);
        let (_heading, commands) = text.trim_start().split_once('\n').expect("several lines");
        let output = Command::new("sh").args(["-ec", commands]).output()?;
        assert_eq!(String::from_utf8(output.stdout)?, "install python\n");
        Ok(())
    }
}
