//! The manifest of an output directory, `.polity/run`: which run the results belong to, and which
//! tasks have receipts of earlier jobs. Nobody signs it, so `verify` reports what it leaves out.

use super::layout::OWN_DIR;
use crate::{failure::Failure, read, text};
use identity::Digest;
use protocol::{JobId, TaskIndex};
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

/// The largest manifest: names of as many tasks as a job may have.
const FILE_BYTES: u64 = 1 << 30;

/// Describes the results in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// A digest of the program, arguments, inputs and seed of the whole run.
    pub run: Digest,
    /// The number of tasks.
    pub tasks: usize,
    /// Tasks with known results, which were not ordered again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<KnownTasks>,
}

/// Tasks whose results come from an earlier job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownTasks {
    pub job: JobId,
    /// The tasks in that job, and their names in this run.
    pub tasks: Vec<(TaskIndex, String)>,
}

impl Manifest {
    /// Reads the manifest of a directory. `None` if there is none.
    ///
    /// # Errors
    /// A manifest that cannot be read.
    pub fn read(dir: &Path) -> Result<Option<Self>, Failure> {
        let path = path(dir);
        let bytes = match read::read_bounded(&path, FILE_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| Failure::file(&path, &error))?,
        };
        let wrong = |reason: String| Failure::usage(format!("{}: {reason}", text::path(&path)));
        let manifest: Self =
            serde_json::from_slice(&bytes).map_err(|error| wrong(error.to_string()))?;
        let names = manifest.known.iter().flat_map(|known| &known.tasks).map(|(_, name)| name);
        match names.into_iter().find(|name| !is_plain(name)) {
            Some(name) => Err(wrong(format!("{name:?} cannot be the name of a task"))),
            None => Ok(Some(manifest)),
        }
    }

    /// Writes the manifest, and replaces an existing one.
    pub fn write(&self, dir: &Path) -> Result<(), Failure> {
        let path = path(dir);
        let bytes = serde_json::to_vec(self).map_err(Failure::internal)?;
        let draft = path.with_extension("draft");
        fs::write(&draft, bytes).map_err(|error| Failure::file(&draft, &error))?;
        fs::rename(&draft, &path).map_err(|error| Failure::file(&path, &error))
    }

    /// Whether the run has only one task. Its files are then at the top of the directory.
    pub fn has_one_task(&self) -> bool {
        self.tasks == 1
    }
}

/// The path of the manifest of `dir`.
pub fn path(dir: &Path) -> PathBuf {
    dir.join(OWN_DIR).join("run")
}

/// Whether a name is a single path component, so that it cannot lead out of a directory.
fn is_plain(name: &str) -> bool {
    let mut parts = Path::new(name).components();
    matches!((parts.next(), parts.next()), (Some(Component::Normal(part)), None) if part == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    fn manifest(name: &str) -> Manifest {
        let job = JobId(Cid::of(Codec::DagCbor, b"job"));
        let known = vec![KnownTasks { job, tasks: vec![(TaskIndex(7), name.into())] }];
        Manifest { run: Digest([1; 32]), tasks: 2, known }
    }

    #[test]
    fn a_written_manifest_is_read_and_a_missing_one_is_none() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Manifest::read(dir.path()), Ok(None));
        fs::create_dir(dir.path().join(OWN_DIR)).unwrap();
        manifest("x=1").write(dir.path()).unwrap();
        manifest("x=2").write(dir.path()).unwrap();
        assert_eq!(Manifest::read(dir.path()), Ok(Some(manifest("x=2"))));
        assert_eq!(fs::read_dir(dir.path().join(OWN_DIR)).unwrap().count(), 1);
    }

    #[test]
    fn names_that_leave_the_directory_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(OWN_DIR)).unwrap();
        for name in ["..", "a/b", "/etc/passwd", "", ".", "a/"] {
            manifest(name).write(dir.path()).unwrap();
            assert!(Manifest::read(dir.path()).is_err(), "{name}");
        }
        fs::write(path(dir.path()), b"{").unwrap();
        assert!(Manifest::read(dir.path()).is_err());
    }
}
