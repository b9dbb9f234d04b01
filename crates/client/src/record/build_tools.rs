//! Asks make and Snakemake for their targets. They would skip those that a run by hand has left.

use super::{at, resolve, split};
use crate::{Failure, whole_file};
use protocol::linux::{Trace, Trial, TrialRequest};
use std::collections::BTreeSet;

const MAKEFILES: [&str; 3] = ["GNUmakefile", "Makefile", "makefile"];
const MAX_ANSWER_BYTES: u64 = 16 << 20;
const ROOT_IN_BOX: &str = "/out";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildTool {
    Make,
    Snakemake,
}

impl BuildTool {
    pub fn of_command(command: &[String]) -> Option<Self> {
        match split(command.first()?).1 {
            "make" => Some(Self::Make),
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
            Self::Make => {
                let flags = "--always-make --dry-run --keep-going --print-directory --trace";
                request.variables.push(("GNUMAKEFLAGS".into(), flags.into()));
            }
            Self::Snakemake => request.command.insert(1, "--summary".into()),
        }
        request
    }

    pub fn targets(self, answer: &Trial, working_dir: &str) -> Result<BTreeSet<String>, Failure> {
        let printed =
            whole_file::read_end(&answer.stdout, MAX_ANSWER_BYTES).map_err(at(&answer.stdout))?;
        let mut dirs = Vec::new();
        let mut targets = BTreeSet::new();
        for line in String::from_utf8_lossy(&printed).lines() {
            if let Some((_, dir)) = line.split_once(": Entering directory '") {
                dirs.push(dir.trim_end_matches('\'').trim_start_matches(ROOT_IN_BOX).to_owned());
            } else if line.contains(": Leaving directory '") {
                dirs.pop();
            }
            let target = match self {
                Self::Make => [": update target '", ": target '"]
                    .iter()
                    .find_map(|before| Some(line.split_once(before)?.1.rsplit_once("' d")?.0)),
                Self::Snakemake => line.split_once('\t').map(|(file, _)| file),
            };
            targets.extend(target.and_then(|target| match target.strip_prefix(ROOT_IN_BOX) {
                Some(path) => resolve(path, ""),
                None => resolve(dirs.last().map_or(working_dir, String::as_str), target),
            }));
        }
        targets.retain(|path| !MAKEFILES.contains(&split(path).1));
        Ok(targets)
    }
}
