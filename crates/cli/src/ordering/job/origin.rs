//! What a command line says about a job beyond its order, for messages and advice.

use super::{missing_input, missing_module};
use client::job::{argument::Argument, grid::EACH};
use std::path::PathBuf;

/// How the user started a job. A command that only fetches or repeats a job has the default.
#[derive(Debug, Default)]
pub(crate) struct RunOrigin {
    /// The script or program as the user named it, and then the inputs.
    pub(crate) files: Vec<PathBuf>,
    /// The directory of the program. Empty for the working directory.
    pub(crate) script_dir: PathBuf,
    pub(crate) has_requirements: bool,
    /// Whether each task has a file, and the script's arguments took the place of its name.
    pub(crate) drops_file_name: bool,
}

impl RunOrigin {
    /// Whether the user gave arguments, and none of them contains `{}` or `{each}`.
    pub(crate) fn omit_file_name(args: &[Argument]) -> bool {
        let names_file = |arg: &Argument| match arg {
            Argument::Template(text) => {
                text.contains("{}") || text.contains(&format!("{{{EACH}}}"))
            }
            Argument::Literal(_) => false,
        };
        !args.is_empty() && !args.iter().any(names_file)
    }

    /// What may help a task that ended with an error after it printed this.
    pub(crate) fn advice(&self, printed: &str) -> Option<String> {
        let file_name = "With --arg the script gets only those arguments. If it expects the name of \
                         its file too, add: --arg {}";
        missing_module::advice(printed, &self.script_dir, self.has_requirements)
            .or_else(|| missing_input::advice(printed, &self.script_dir))
            .or_else(|| self.drops_file_name.then(|| file_name.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_placeholder_passes_the_name_of_the_file() {
        assert!(RunOrigin::omit_file_name(&["--n=3".into(), Argument::Literal("{}".into())]));
        assert!(!RunOrigin::omit_file_name(&["--n=3".into(), "--in={}".into()]));
        assert!(!RunOrigin::omit_file_name(&["{each}".into()]));
        assert!(!RunOrigin::omit_file_name(&[]));
    }
}
