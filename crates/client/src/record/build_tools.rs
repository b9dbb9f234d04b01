//! Asks make and Snakemake for their targets. They would skip those that a run by hand has left.

use super::{failed_at, is_within, resolve, split};
use crate::{Failure, whole_file};
use protocol::linux::{Trace, Trial, TrialRequest, WORKING_DIR};
use std::collections::BTreeSet;

const MAKEFILES: [&str; 3] = ["GNUmakefile", "Makefile", "makefile"];
const MAX_ANSWER_BYTES: u64 = 16 << 20;
/// Parallel jobs would mix the lines of several directories.
const MAKE_FLAGS: &str =
    "--always-make --dry-run --keep-going --print-directory --trace --eval=.NOTPARALLEL:";
/// A recipe with only these commands cannot make its target's content. For example, Makefiles touch
/// a script whenever a file changes that the script loads.
const IDLE_COMMANDS: [&str; 9] =
    [":", "chmod", "echo", "exit", "false", "mkdir", "test", "touch", "true"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildTool {
    Make,
    Snakemake,
}

#[derive(Debug, Default)]
pub struct Targets {
    pub paths: BTreeSet<String>,
    /// The directories that make entered.
    pub dirs: BTreeSet<String>,
}

impl BuildTool {
    pub fn of_command(command: &[String]) -> Option<Self> {
        match split(command.get(tool_position(command))?).1 {
            "make" | "gmake" => Some(Self::Make),
            "snakemake" => Some(Self::Snakemake),
            _ => None,
        }
    }

    /// For a script that starts make.
    pub fn of_trace(trace: &Trace) -> Option<Self> {
        let is_makefile =
            |path: &String| MAKEFILES.contains(&split(path).1) || path.ends_with(".mk");
        trace.read.keys().any(is_makefile).then_some(Self::Make)
    }

    /// Changes a trial so that the tool prints its targets, and runs no recipe.
    pub fn query(self, mut request: TrialRequest) -> TrialRequest {
        request.recording.stdout = None;
        match self {
            Self::Make => request.variables.push(("GNUMAKEFLAGS".into(), MAKE_FLAGS.into())),
            Self::Snakemake => {
                request.command.insert(tool_position(&request.command) + 1, "--summary".into());
            }
        }
        request
    }

    pub fn targets(self, answer: &Trial, working_dir: &str) -> Result<Targets, Failure> {
        // A script may send the output of make to a file.
        let redirected = answer.written.values().chain([&answer.stderr]);
        let mut targets = Targets::default();
        for path in redirected.filter(|_| self == Self::Make).chain([&answer.stdout]) {
            let printed = whole_file::read_end(path, MAX_ANSWER_BYTES).map_err(failed_at(path))?;
            let printed = String::from_utf8_lossy(&printed);
            let dir = format!("{WORKING_DIR}/{working_dir}");
            match self {
                Self::Make => add_make_targets(&printed, &dir, &mut targets),
                Self::Snakemake => targets.paths.extend(
                    printed.lines().filter_map(|row| in_project(&dir, row.split_once('\t')?.0)),
                ),
            }
        }
        targets.paths.retain(|path| !MAKEFILES.contains(&split(path).1));
        Ok(targets)
    }
}

/// The directories whose Makefiles a command read.
pub fn makefile_dirs(trace: &Trace) -> impl Iterator<Item = &str> {
    let paths = trace.read.keys().map(|path| split(path));
    paths.filter(|(_, name)| MAKEFILES.contains(name)).map(|(dir, _)| dir)
}

/// The tool is the first word, except in `python -m snakemake`.
fn tool_position(command: &[String]) -> usize {
    match command {
        [program, option, ..] if program.starts_with("python") && option == "-m" => 2,
        _ => 0,
    }
}

/// In make's trace, the lines of each recipe follow the line that names its target.
fn add_make_targets(trace: &str, first_dir: &str, targets: &mut Targets) {
    let mut dirs = Vec::new();
    let mut current = Vec::new();
    for line in trace.lines() {
        if let Some((_, dir)) = line.split_once(": Entering directory '") {
            let dir = dir.trim_end_matches('\'');
            dirs.push(dir);
            targets.dirs.extend(in_project(first_dir, dir));
        } else if line.contains(": Leaving directory '") {
            dirs.pop();
            current.clear();
        } else if let Some(names) = traced_target(line) {
            current.clear();
            // make never skips a phony target, and a file of that name may be a source.
            if !line.ends_with("target is .PHONY") {
                let dir = dirs.last().unwrap_or(&first_dir);
                current.extend(names.split("', '").filter_map(|name| in_project(dir, name)));
            }
        } else if !line.starts_with("make: ") && !line.starts_with("make[") && !is_idle(line) {
            targets.paths.extend(current.drain(..));
        }
    }
}

/// Versions before 4.4 also use the second form.
fn traced_target(line: &str) -> Option<&str> {
    let forms = [(": update target '", "' due to"), (": target '", "' does not exist")];
    forms.iter().find_map(|(before, after)| Some(line.split_once(before)?.1.split_once(after)?.0))
}

fn is_idle(recipe_line: &str) -> bool {
    let line = recipe_line.replace(">&2", "");
    let commands = line.split([';', '&', '|', '(', '`']);
    let mut programs = commands.filter_map(|command| command.split_whitespace().next());
    line.trim_start().starts_with('#')
        || (!line.contains('>') && programs.all(|program| IDLE_COMMANDS.contains(&program)))
}

/// Translates a path that a program names in this directory of the box.
fn in_project(dir: &str, path: &str) -> Option<String> {
    let path = if path.starts_with('/') { path.into() } else { format!("{dir}/{path}") };
    resolve(path.strip_prefix(WORKING_DIR).filter(|_| is_within(&path, WORKING_DIR))?, "")
}
