//! The commands that run scripts in Linux tasks. Orders sign these words and verifiers recognise
//! them, so a released command never changes.

use std::path::Path;

/// Renders a document. The task's parameters replace those that its header declares, and
/// `commandArgs(TRUE)` gives the same arguments as in a script.
const RENDER: &str = "commandArgs <- function(trailingOnly = FALSE) \
    if (trailingOnly) base::commandArgs(TRUE)[-1] else base::commandArgs(); \
    local({ file <- base::commandArgs(TRUE)[1]; \
    given <- intersect(names(rmarkdown::yaml_front_matter(file)$params), names(Sys.getenv())); \
    value <- function(name) type.convert(Sys.getenv(name), as.is = TRUE); \
    params <- if (length(given)) sapply(given, value, simplify = FALSE); \
    invisible(rmarkdown::render(file, params = params, envir = globalenv(), quiet = TRUE)) })";
const EXECUTE_NOTEBOOK: &str = include_str!("../../../python/tools/execute_notebook.py");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptKind {
    R,
    RMarkdown,
    Quarto,
    Shell,
    Python,
    Notebook,
}

/// The parts of a command that runs a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScriptCommand<'a> {
    pub kind: ScriptKind,
    /// Its name in the working directory.
    pub script: &'a str,
    pub args: &'a [String],
}

impl ScriptKind {
    pub fn of(path: &Path) -> Option<Self> {
        Some(match path.extension()?.to_str()? {
            "R" | "r" => Self::R,
            "Rmd" | "rmd" => Self::RMarkdown,
            "qmd" => Self::Quarto,
            "sh" => Self::Shell,
            "py" => Self::Python,
            crate::notebook::ENDING => Self::Notebook,
            _ => return None,
        })
    }

    /// Whether no interpreter in WebAssembly runs such scripts.
    pub fn is_linux_only(self) -> bool {
        !matches!(self, Self::Python | Self::Notebook)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::R => "R script",
            Self::RMarkdown => "R Markdown document",
            Self::Quarto => "Quarto document",
            Self::Shell => "shell script",
            Self::Python => "Python script",
            Self::Notebook => "notebook",
        }
    }

    /// The words before the user's arguments.
    pub fn command(self, script: &str) -> Vec<String> {
        self.words().iter().copied().chain([script]).map(String::from).collect()
    }

    fn words(self) -> &'static [&'static str] {
        match self {
            Self::R => &["Rscript"],
            Self::RMarkdown => &["Rscript", "-e", RENDER],
            Self::Quarto => &["quarto", "render"],
            Self::Shell => &["bash"],
            Self::Python => &["python"],
            Self::Notebook => &["python", "-c", EXECUTE_NOTEBOOK],
        }
    }
}

impl<'a> ScriptCommand<'a> {
    /// `None` unless [`ScriptKind::command`] gives exactly the first words of `command`.
    pub fn recognize(command: &'a [String]) -> Option<Self> {
        command.iter().enumerate().find_map(|(at, script)| {
            let kind = ScriptKind::of(Path::new(script))?;
            // An interpreter takes `-cprint(1)#.py` for an option, and R reads `~+~` as a space.
            let is_name = !script.starts_with(['-', '+', '~'])
                && !script.contains('/')
                && !script.contains("~+~");
            let args = &command[at + 1..];
            (is_name && command[..at] == *kind.words()).then_some(Self { kind, script, args })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_of_every_script_is_recognised() {
        for script in ["a.R", "a.r", "a b.Rmd", "a.qmd", "a.sh", "a.py", "a.ipynb"] {
            let kind = ScriptKind::of(Path::new(script)).unwrap();
            let args = vec!["b.R".to_string()];
            let command = [kind.command(script), args.clone()].concat();
            let expected = ScriptCommand { kind, script, args: &args };
            assert_eq!(ScriptCommand::recognize(&command), Some(expected));
        }
    }

    #[test]
    fn a_command_that_runs_other_code_names_no_script() {
        for line in
            ["bash -c x a.sh", "python -cx#.py", "bash a.R", "Rscript -e x a.Rmd", "bash /in/a.sh"]
        {
            let command: Vec<_> = line.split(' ').map(String::from).collect();
            assert_eq!(ScriptCommand::recognize(&command), None, "{line}");
        }
    }
}
