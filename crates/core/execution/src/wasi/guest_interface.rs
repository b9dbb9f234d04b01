//! The versions of the system interface.

use super::{
    device,
    file_tree::{IN, NodeId, OUT, ROOT},
};

/// The system interface that an engine offers to programs. Every change that a guest could notice
/// needs a new version, because replicas are compared only if their versions are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GuestInterface {
    /// The directories `/in` and `/out`. Results of earlier jobs are checked with it.
    V3,
    /// A whole file system with links, times and rights, and exceptions.
    ///
    /// Programs start in `/`, which contains the inputs once more, under the same names as in `/in`.
    /// A file that a program creates or changes there is a result, like the files in `/out`; if
    /// `/x` and `/out/x` both exist, `/out/x` is the result. An input that was only read is not a
    /// result, and one that was written, renamed or linked counts as output with its whole size.
    /// Files in `/tmp` are not results. An input whose path begins with a name that is taken in
    /// `/`, such as `out`, is only in `/in`. `/dev` has `null`, `random`, `urandom`, and the
    /// standard streams.
    ///
    /// A module can carry files. Each is a custom section whose name is `file:` and the absolute path
    /// under which the program finds the file, read-only.
    ///
    /// Symbolic links lead to relative paths, and one path follows at most 40 of them. File times are
    /// those of the virtual clock until the program sets them, and reading a file changes none. Rights
    /// of an open file can be dropped, and never return.
    #[default]
    V4,
    /// Version 4, and the kernels for modules. Only orders whose programs use these name it.
    V5,
    /// Version 5, and a working directory that lists only the user's files. Orders of scripts name
    /// it.
    ///
    /// The listing of `/` leaves out `in`, `dev`, `tmp`, the directories that the program carries,
    /// inputs named `_polity_…`, and `out` while it is empty. An input with a
    /// [`protocol::InputPlace`] is listed under that path, or under its name if that path is taken.
    /// Its name leads to a separate copy, which is not listed until the program changes it. Inputs
    /// whose paths begin with `out` or `tmp` are in these directories, which are then listed.
    V6,
}

/// A directory that is open from the start.
pub(crate) struct Preopen {
    pub(crate) node: NodeId,
    pub(crate) path: &'static str,
    /// The directory above which `..` does not lead.
    pub(crate) floor: NodeId,
}

/// The names in `/` that belong to the system, so that a program cannot carry files there.
pub(crate) const SYSTEM: [&str; 4] = ["in", "out", "tmp", device::DIRECTORY];

impl GuestInterface {
    pub(crate) const ALL: [Self; 4] = [Self::V3, Self::V4, Self::V5, Self::V6];

    /// The first version with the same compiled code.
    pub(crate) fn oldest_compatible(self) -> Self {
        if self == Self::V3 { self } else { Self::V4 }
    }

    /// The last version with the same compiled code, which accepts the most programs.
    pub(crate) fn newest_compatible(self) -> Self {
        if self == Self::V3 { self } else { Self::V6 }
    }

    pub(crate) fn has_elementary_functions(self) -> bool {
        self == Self::V6
    }

    pub(crate) fn has_kernels(self) -> bool {
        matches!(self, Self::V5 | Self::V6)
    }

    /// The name that the engine's fingerprint contains.
    pub(crate) fn version(self) -> &'static str {
        match self {
            Self::V3 => "polity world 3",
            Self::V4 => "polity world 4",
            Self::V5 => "polity world 5",
            Self::V6 => "polity world 6",
        }
    }

    /// The directories that are open from the start, in the order of their descriptors. Programs
    /// that know no names rely on 3 for `/in` and 4 for `/out`. A C library takes the directory
    /// with the longest matching name, so the order does not matter to it.
    pub(crate) fn preopens(self) -> &'static [Preopen] {
        const fn preopen(node: NodeId, path: &'static str, floor: NodeId) -> Preopen {
            Preopen { node, path, floor }
        }
        const V3: &[Preopen] = &[preopen(IN, "/in", IN), preopen(OUT, "/out", OUT)];
        const V4: &[Preopen] =
            &[preopen(IN, "/in", ROOT), preopen(OUT, "/out", ROOT), preopen(ROOT, "/", ROOT)];
        match self {
            Self::V3 => V3,
            Self::V4 | Self::V5 | Self::V6 => V4,
        }
    }
}
