//! The published versions of the interpreters, and the user's directory for them.

use crate::data;
use objects::Cid;
use std::path::{Path, PathBuf};

/// The user's interpreter directory in the XDG data home. A node's data uses the name `polity`.
const OF_USER: &str = "polity-interpreters";

/// A version of an interpreter. Results can be compared only between equal programs.
#[derive(Debug, PartialEq, Eq)]
pub struct Version {
    /// The name for `polity install`, also that of its files.
    pub name: &'static str,
    pub cid: &'static str,
}

impl Version {
    pub fn file_in(&self, directory: &Path) -> PathBuf {
        directory.join(format!("{}.wasm", self.name))
    }
}

/// The versions for new jobs.
const CURRENT: &[Version] = &[PYTHON, JAVASCRIPT];
pub const PYTHON: Version = Version {
    name: "python",
    cid: include_str!("../../../../python/interpreter/python.cid").trim_ascii(),
};
pub const JAVASCRIPT: Version = Version {
    name: "javascript",
    cid: include_str!("../../../../python/interpreter/javascript.cid").trim_ascii(),
};

/// The versions of earlier releases, with their sizes in bytes.
pub const EARLIER_PYTHONS: &[(Version, u64)] = &[
    (
        Version {
            name: "python@7dd813f",
            cid: include_str!("../../../../python/interpreter/released/7dd813f.cid").trim_ascii(),
        },
        189_413_572,
    ),
    (
        Version {
            name: "python@74de154",
            cid: include_str!("../../../../python/interpreter/released/74de154.cid").trim_ascii(),
        },
        181_206_129,
    ),
    (
        Version {
            name: "python@f90a517",
            cid: include_str!("../../../../python/interpreter/released/f90a517.cid").trim_ascii(),
        },
        180_461_042,
    ),
];

/// Whether this is an interpreter of some release, which everybody can install.
pub fn is_published(program: Cid) -> bool {
    published_name(program).is_some()
}

/// The name of a program, if it is an interpreter of some release.
pub fn published_name(program: Cid) -> Option<&'static str> {
    let cid = program.to_string();
    let mut all = CURRENT.iter().chain(EARLIER_PYTHONS.iter().map(|(version, _)| version));
    all.find(|version| version.cid == cid).map(|version| version.name)
}

/// Whether this is an interpreter whose numpy uses the kernels where the engine has them.
pub fn prefers_kernels(program: Cid) -> bool {
    matches!(published_name(program), Some("python" | "python@7dd813f" | "python@74de154"))
}

/// Whether this is an interpreter that knows the engine for scripts.
pub(super) fn prefers_script_engine(program: Cid) -> bool {
    is_current(program) || published_name(program) == Some("python@7dd813f")
}

/// Whether this is an interpreter in its version for new jobs.
pub fn is_current(program: Cid) -> bool {
    CURRENT.iter().any(|version| version.cid == program.to_string())
}

/// The directory for interpreters if that beside `polity` cannot be written.
pub fn user_directory() -> Option<PathBuf> {
    Some(data::data_home().ok()?.join(OF_USER))
}
