//! Adds the archives of Linux environments to a publication, for a rerun without a network.

use super::{FileRole, PlannedFile, PublishPlan};
use crate::{Failure, text};
use offline::publication::{PACKAGES_DIR, STUDY_DIR};
use protocol::linux::Lock;
use std::path::{Path, PathBuf};

/// `web/verify/zip.js` unpacks into memory.
const PAGE_ZIP_BYTES: u64 = 1 << 30;

/// The included archives of the publication that has this directory.
pub fn packages_above(dir: &Path) -> Result<Option<PathBuf>, Failure> {
    let dir = Path::new(".").join(dir);
    let dir = dir.canonicalize().map_err(|error| Failure::file(&dir, &error))?;
    Ok(dir.ancestors().map(|above| above.join(PACKAGES_DIR)).find(|found| found.is_dir()))
}

/// Whether a path in a publication is that of an archive.
pub(super) fn is_package(path: &str) -> bool {
    Path::new(path).starts_with(Path::new(STUDY_DIR).join(PACKAGES_DIR))
}

impl PublishPlan {
    /// The locks of the Linux steps.
    pub fn locks(&self) -> impl Iterator<Item = &Lock> {
        self.locks.values()
    }

    /// Includes the packages of all [`Self::locks`], and their installer. They must be below the
    /// machine's directory of `environments` when the publication is written.
    pub fn add_packages(&mut self, environments: &Path) -> Result<(), Failure> {
        if self.locks.is_empty() {
            return Err(Failure::usage(
                "--with-packages is for Linux steps, and these results have none",
            )
            .next("leave it out; --with-interpreter includes Python with its libraries"));
        }
        for package in self.locks.values().flat_map(Lock::all_archives) {
            let file = PlannedFile {
                source: Some(environments.join(package.archive_path())),
                size_bytes: Some(package.size_bytes),
                sha256: Some(package.sha256.clone()),
                ..PlannedFile::new(FileRole::Program, None, None)?
            };
            let name = package.file_name;
            if self.files.entry(format!("{PACKAGES_DIR}/{name}")).or_insert(file).sha256
                != Some(package.sha256)
            {
                return Err(Failure::usage(format!(
                    "the steps have different packages named {name}"
                ))
                .next("repeat them with one lock, or leave out --with-packages"));
            }
        }
        self.notes
            .push("Each package keeps its own licence, which must let you pass it on.".into());
        if self.included_bytes() > PAGE_ZIP_BYTES {
            self.notes.push(format!(
                "verify.html opens zip files of up to {}, so reviewers must give it the folder.",
                text::format_size(PAGE_ZIP_BYTES)
            ));
        }
        Ok(())
    }

    pub(super) fn has_packages(&self) -> bool {
        self.files.keys().any(|path| path.starts_with(PACKAGES_DIR))
    }
}
