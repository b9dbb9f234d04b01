//! The interpreters that run scripts: ordinary programs, which are installed beside `polity` or for
//! the user. New jobs use the current version of each; earlier ones stay for reruns.

mod install;
mod trust;

use super::script::notebook::Notebook;
use crate::{
    failure::Failure,
    model::program::{self, PROGRAMS},
    text,
};
use data_dir::job::interpreter::{EARLIER_PYTHONS, JAVASCRIPT, PYTHON, Version};
pub use data_dir::job::interpreter::{
    is_current, is_published, prefers_kernels, published_name, user_directory,
};
pub use install::{InstalledProgram, Installer, LockedDirectory, MakePython};
use std::{
    env,
    path::{Path, PathBuf},
};
use trust::Writers;

/// The directory of the installed interpreters, as seen from the one above that of `polity`.
const BESIDE: &str = "share/polity";
/// The maximum number of files in such a directory that a command looks at.
const ENTRIES: usize = 256;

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
    /// The version for new jobs.
    current: Version,
    /// The versions of earlier releases, with their sizes in bytes.
    earlier: &'static [(Version, u64)],
}

/// All interpreters.
pub const INTERPRETERS: [Interpreter; 2] = [
    Interpreter {
        name: "python",
        ending: "py",
        options: &[],
        variable: "POLITY_PYTHON",
        package: include_str!("../../../../../python/interpreter/python.txt"),
        files: &["python.wasm", "python-stdlib.zip"],
        cost: "98 MB and some minutes",
        current: PYTHON,
        earlier: EARLIER_PYTHONS,
    },
    Interpreter {
        name: "javascript",
        ending: "js",
        options: &["--std"],
        variable: "POLITY_JAVASCRIPT",
        package: include_str!("../../../../../python/interpreter/javascript.txt"),
        files: &["quickjs.wasm"],
        cost: "13 MB",
        current: JAVASCRIPT,
        earlier: &[],
    },
];

/// The files of all installed interpreters and model programs, in all versions. The smallest come
/// first, because a search by content reads them in this order.
pub fn all_installed() -> Vec<PathBuf> {
    let directories = directories();
    let named =
        INTERPRETERS.iter().filter_map(Interpreter::named_file).filter(|path| path.is_file());
    let installed =
        INTERPRETERS.iter().flat_map(|interpreter| interpreter.all_files_in(&directories));
    let for_models = PROGRAMS.iter().flat_map(|program| versions_in(program.name, &directories));
    let mut files: Vec<_> = named.chain(installed).chain(for_models).collect();
    files.sort_by_cached_key(|path| path.metadata().map_or(0, |about| about.len()));
    files
}

/// Where `polity` is installed, also if it was started through a link.
fn executable() -> Option<PathBuf> {
    let path = env::current_exe().ok()?;
    // Linux adds this when an update has replaced the file of a running server.
    let replaced = path.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
    replaced.map_or(path.as_path(), Path::new).canonicalize().ok()
}

/// Where interpreters are, in the order in which they are used.
pub(crate) fn directories() -> Vec<PathBuf> {
    let beside = executable().and_then(|polity| Some(polity.parent()?.parent()?.join(BESIDE)));
    beside.into_iter().chain(user_directory()).collect()
}

/// The files of all versions of a program: `NAME.wasm` and `NAME@VERSION.wasm`.
pub(crate) fn versions_in(program: &str, directories: &[PathBuf]) -> Vec<PathBuf> {
    let is_version = |path: &PathBuf| {
        let name = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".wasm"));
        name.and_then(|name| name.split('@').next()) == Some(program) && path.is_file()
    };
    // A directory that cannot be read has no interpreter for this user.
    let listings = directories.iter().filter_map(|directory| directory.read_dir().ok());
    let entries = listings.flat_map(|listing| listing.take(ENTRIES).flatten());
    entries.map(|entry| entry.path()).filter(is_version).collect()
}

/// Adds the command that installs an interpreter to a failure that lists its CID as missing.
pub fn with_install_advice(failure: Failure) -> Failure {
    let mut versions = INTERPRETERS.iter().flat_map(Interpreter::versions);
    let install = match versions.find(|version| failure.message.contains(version.cid)) {
        Some(version) => {
            Some(format!("the program is an interpreter; run: polity install {}", version.name))
        }
        None => program::install_advice(&failure.message),
    };
    let Some(install) = install else { return failure };
    // The message has a heading, and a line for each file.
    let next = match failure.message.lines().count() > 2 {
        true => {
            format!("{install}\n  name the other files, or their directories, with --inputs PATH…")
        }
        false => install,
    };
    failure.next(next)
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
        if let Some(path) = self.named_file() {
            let path = text::path(&path);
            return Failure::usage(format!("{} names {path}, which is not a file", self.variable));
        }
        if let Some(reason) = self.passed_over_in(&directories()) {
            return Failure::usage(reason).next(format!("run: polity install {name}"));
        }
        match self.is_outdated() {
            true => Failure::usage(format!("the installed interpreter {name} is outdated")).next(
                format!("run: polity install {name}; the old one stays for reruns of its receipts"),
            ),
            false => Failure::usage(format!("the interpreter {name} is not installed here"))
                .next(format!("run: polity install {name}; or install the package polity-python")),
        }
    }

    /// Whether [`Self::install`] would help: the interpreter is missing, and no variable names it.
    pub fn can_be_installed(&self) -> bool {
        self.installed().is_none() && self.named_file().is_none()
    }

    /// The file of the program for new jobs; `None` if the interpreter is missing or outdated.
    pub fn installed(&self) -> Option<PathBuf> {
        match self.named_file() {
            Some(path) => Some(path).filter(|path| path.is_file()),
            None => self.file_in(&directories()),
        }
    }

    /// Whether only an earlier version is installed.
    pub fn is_outdated(&self) -> bool {
        let directories = directories();
        self.can_be_installed()
            && self.passed_over_in(&directories).is_none()
            && !self.all_files_in(&directories).is_empty()
    }

    /// The file that the user has named in place of the installed one.
    pub fn named_file(&self) -> Option<PathBuf> {
        env::var_os(self.variable).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    /// The first trusted file of this name that is not an earlier version. Earlier versions are
    /// recognised by their size, because hashing the file would slow every job down.
    fn file_in(&self, directories: &[PathBuf]) -> Option<PathBuf> {
        let is_earlier = |size_bytes| {
            let mut earlier = self.earlier.iter();
            earlier.any(|(version, size)| *size == size_bytes && version.cid != self.current.cid)
        };
        let writers = Writers::of_this_program();
        let files = directories.iter().map(|directory| self.current.file_in(directory));
        files.filter(|path| writers.check_file(path).is_ok()).find(|path| {
            path.metadata().is_ok_and(|file| file.is_file() && !is_earlier(file.len()))
        })
    }

    /// Why the first file of this name that is not trusted serves no job.
    fn passed_over_in(&self, directories: &[PathBuf]) -> Option<String> {
        let writers = Writers::of_this_program();
        let files = directories.iter().map(|directory| self.current.file_in(directory));
        files.filter(|path| path.is_file()).find_map(|path| {
            let reason = writers.check_file(&path).err()?;
            Some(format!("the interpreter {} is not used: {reason}", text::path(&path)))
        })
    }

    fn all_files_in(&self, directories: &[PathBuf]) -> Vec<PathBuf> {
        versions_in(self.name, directories)
    }

    /// The current version, then the earlier ones.
    fn versions(&self) -> impl Iterator<Item = &Version> {
        std::iter::once(&self.current).chain(self.earlier.iter().map(|(version, _)| version))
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

    #[test]
    fn a_missing_interpreter_gets_the_command_that_installs_its_version() {
        let missing = |files: &str| {
            let failure = Failure::usage(format!("these files are missing:\n{files}"));
            with_install_advice(failure.next("name them")).next.unwrap()
        };
        for Version { cid, .. } in INTERPRETERS.iter().flat_map(Interpreter::versions) {
            let next = missing(&format!("  the program  {cid}"));
            let (_, name) = next.split_once("run: polity install ").unwrap();
            assert_eq!(Installer::named(name).unwrap().cid().to_string(), *cid);
            assert!(missing(&format!("  the program  {cid}\n  a.csv  x")).contains("--inputs"));
        }
        assert_eq!(missing("  the program  bafy"), "name them");
    }
}
