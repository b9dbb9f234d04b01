//! The options that only Linux tasks have, and those that they refuse.

use super::run_options::{ExecutionOptions, ResultOptions, RunOptions};
use client::{failure::Failure, job::script::ScriptKind, text};
use protocol::{
    Verification,
    linux::{ARCH, CPUS_VARIABLE, Day, LOGS_VARIABLE},
};
use std::path::Path;

#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "Linux tasks")]
pub(crate) struct LinuxOptions {
    /// Run at native speed on your own machines, with the packages of polity.lock. PROGRAM is a
    /// script, a notebook or a command of those packages. Implied for R, Rmd, qmd and sh files
    #[arg(long)]
    pub(crate) linux: bool,
    /// Lock the packages that existed on this day, such as 2021-03-01. Stated versions win
    #[arg(long, value_name = "DAY")]
    pub(crate) as_of: Option<Day>,
    /// A file or directory that tasks write and that need not repeat, such as one with timings
    #[arg(long, value_name = "PATH", value_parser = parse_log)]
    pub(crate) log: Vec<String>,
}

impl LinuxOptions {
    pub(crate) fn first_given(&self) -> Option<&'static str> {
        let options = [
            ("--linux", self.linux),
            ("--as-of", self.as_of.is_some()),
            ("--log", !self.log.is_empty()),
        ];
        options.into_iter().find(|(_, is_given)| *is_given).map(|(option, _)| option)
    }
}

impl RunOptions {
    pub(crate) fn is_linux(&self) -> bool {
        self.linux.linux || ScriptKind::of(&self.program).is_some_and(ScriptKind::is_linux_only)
    }

    /// Whether the program is a command of the environment, not a file.
    pub(crate) fn names_command(&self) -> bool {
        self.linux.linux && command_name(&self.program).is_some()
    }

    /// `--cpus` and `--log` as `NAME=VALUE`, which makes them part of the signed task.
    pub(super) fn linux_variables(&self) -> Vec<String> {
        let mut variables = Vec::new();
        if let Some(cpus @ 2..) = self.execution.needs.cpus {
            variables.push(format!("{CPUS_VARIABLE}={cpus}"));
        }
        if !self.linux.log.is_empty() {
            variables.push(format!("{LOGS_VARIABLE}={}", self.linux.log.join(":")));
        }
        variables
    }
}

pub(super) fn command_name(program: &Path) -> Option<&str> {
    let is_file = ScriptKind::of(program).is_some() || program.is_file();
    program.to_str().filter(|name| !is_file && !name.contains(['/', ':', '@']))
}

/// Refuses the first option that cannot work with Linux tasks.
pub(crate) fn check_supported(
    execution: &ExecutionOptions,
    results: &ResultOptions,
    is_private: bool,
) -> Result<(), Failure> {
    let needs = &execution.needs;
    let own_nodes = "they run only on your own nodes";
    let run_once = "they run once; 'polity verify DIR --rerun --allow-linux' repeats them";
    let no_checkpoints = "they have no checkpoints";
    let options = [
        ("--private", is_private, "members that know a CID can read their files"),
        ("--verify", execution.verify.is_some_and(|asked| asked != Verification::SINGLE), run_once),
        ("--witness", results.witness, run_once),
        ("--segments", execution.segments.is_some(), no_checkpoints),
        ("--state-limit", execution.state_limit.is_some(), no_checkpoints),
        ("--keep-states", results.keep_states, no_checkpoints),
        ("--fuel", execution.fuel.is_some(), "they use no fuel; --time limits them"),
        ("--gpus", needs.gpus.is_some_and(|gpus| gpus > 0), "they see no GPU"),
        ("--arch", needs.arch.as_ref().is_some_and(|arch| arch != ARCH), "they need x86_64"),
        ("--owner", !needs.owner.is_empty(), own_nodes),
        ("--price", needs.price.is_some(), own_nodes),
        ("--budget", needs.budget.is_some(), own_nodes),
    ];
    match options.into_iter().find(|(_, is_given, _)| *is_given) {
        Some((option, _, reason)) => Err(refusal(option, reason)),
        None => Ok(()),
    }
}

pub(crate) fn refusal(option: &str, reason: &str) -> Failure {
    Failure::usage(format!("{option} does not work with Linux tasks: {reason}"))
        .next(format!("leave out {option}"))
}

fn parse_log(typed: &str) -> Result<String, String> {
    let path = typed.trim_start_matches("./").trim_end_matches('/');
    if path.contains(':') || path.split('/').any(|part| matches!(part, "" | "." | "..")) {
        let typed = text::escape(typed);
        return Err(format!("'{typed}' must be a path below the working directory, without ':'"));
    }
    Ok(path.into())
}
