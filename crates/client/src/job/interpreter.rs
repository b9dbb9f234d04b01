//! The interpreters that run scripts: ordinary programs, which are installed beside `polity`.

mod install;

use super::script::notebook::Notebook;
use crate::{failure::Failure, text};
pub use install::MakePython;
use std::{
    env,
    path::{Path, PathBuf},
};

/// The directory of the installed interpreters, as seen from that of the program `polity`.
const INSTALLED: &str = "../share/polity";

/// An interpreter that users can name instead of a program.
#[derive(Debug, PartialEq, Eq)]
pub struct Interpreter {
    /// The name, also that of its file.
    pub name: &'static str,
    /// Its scripts end with this.
    pub(super) ending: &'static str,
    /// Arguments before the name of the script.
    pub(super) options: &'static [&'static str],
    /// The environment variable that names another file.
    variable: &'static str,
    /// The package on PyPI that has it, as pip reads it.
    package: &'static str,
    /// The files of the package that it is made of.
    files: &'static [&'static str],
    /// What fetching it costs, in words.
    pub cost: &'static str,
}

/// All interpreters.
pub const INTERPRETERS: [Interpreter; 2] = [
    Interpreter {
        name: "python",
        ending: "py",
        options: &[],
        variable: "POLITY_PYTHON",
        package: include_str!("../../../../python/interpreter/python.txt"),
        files: &["python.wasm", "python-stdlib.zip"],
        cost: "98 MB and some minutes",
    },
    Interpreter {
        name: "javascript",
        ending: "js",
        options: &["--std"],
        variable: "POLITY_JAVASCRIPT",
        package: include_str!("../../../../python/interpreter/javascript.txt"),
        files: &["quickjs.wasm"],
        cost: "13 MB",
    },
];

/// The files of all interpreters that are installed.
pub fn all_installed() -> Vec<PathBuf> {
    INTERPRETERS.iter().filter_map(Interpreter::installed).collect()
}

impl Interpreter {
    /// The interpreter of a script.
    pub fn of(script: &Path) -> Option<&'static Self> {
        let ending = if Notebook::is_at(script) { "py" } else { script.extension()?.to_str()? };
        INTERPRETERS.iter().find(|interpreter| interpreter.ending == ending)
    }

    pub fn named(name: &str) -> Option<&'static Self> {
        INTERPRETERS.iter().find(|interpreter| interpreter.name == name)
    }

    /// Why there is no interpreter, and what to do.
    pub fn missing(&self) -> Failure {
        let name = self.name;
        match env::var_os(self.variable).filter(|path| !path.is_empty()) {
            Some(path) => {
                let path = text::path(Path::new(&path));
                Failure::usage(format!("{} names {path}, which is no file", self.variable))
            }
            None => Failure::usage(format!("the interpreter {name} is not installed here"))
                .next(format!("type: polity install {name}; or install the package polity-python")),
        }
    }

    /// Whether [`Self::install`] would help: the interpreter is missing, and no variable names it.
    pub fn can_be_installed(&self) -> bool {
        self.installed().is_none() && env::var_os(self.variable).is_none_or(|path| path.is_empty())
    }

    /// The program's file; `None` if the interpreter is not installed.
    pub fn installed(&self) -> Option<PathBuf> {
        let named = env::var_os(self.variable).filter(|path| !path.is_empty()).map(PathBuf::from);
        let file = format!("{INSTALLED}/{}.wasm", self.name);
        // A link to `polity` leads to the directory in which it is installed.
        let beside = || Some(env::current_exe().ok()?.canonicalize().ok()?.parent()?.join(file));
        named.or_else(beside).filter(|path| path.is_file())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_and_names_lead_to_their_interpreter() {
        let of = |script: &str| Interpreter::of(Path::new(script)).map(|found| found.name);
        assert_eq!([of("a/fit.py"), of("clean.js")], [Some("python"), Some("javascript")]);
        assert_eq!([of("fit.wasm"), of("py")], [None, None]);
        assert_eq!(Interpreter::named("python"), Interpreter::of(Path::new("x.py")));
    }
}
