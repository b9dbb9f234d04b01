//! Adds the archives of Linux environments to a publication, for a rerun without a network.

use super::{FileRole, PlannedFile, PublishPlan};
use crate::{Failure, text};
use offline::publication::{PACKAGES_DIR, STUDY_DIR};
use protocol::linux::{Lock, Package, PackageFormat};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

/// `web/verify/zip.js` unpacks into memory.
const PAGE_ZIP_BYTES: u64 = 1 << 30;
/// The channels of these public registries begin like this. They repack or remove files.
const PERISHABLE: [&str; 6] = ["pypi", "cran", "bioconductor/", "debian/", "git/", "repository/"];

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

/// Version 1 of the lock does not tell a private index from PyPI.
fn perishable_packages(lock: &Lock) -> impl Iterator<Item = &Package> {
    lock.packages_by_layer().flatten().filter(|Package { format, channel, .. }| {
        *format != PackageFormat::Conda
            && !channel.ends_with("/private")
            && PERISHABLE.iter().any(|start| channel.starts_with(start))
    })
}

/// The names of the packages with code that no public registry is known to have.
pub fn private_packages<'a>(locks: impl Iterator<Item = &'a Lock>) -> BTreeSet<&'a str> {
    let of_lock = |lock: &'a Lock| {
        let public = BTreeSet::from_iter(perishable_packages(lock));
        lock.packages
            .iter()
            .filter(move |package| package.format.is_added_code() && !public.contains(package))
    };
    locks.flat_map(of_lock).map(|package| package.name_and_version().0).collect()
}

impl PublishPlan {
    pub fn has_linux_steps(&self) -> bool {
        !self.locks.is_empty()
    }

    /// Includes the packages of all Linux steps, and their installer, and returns them. They must be
    /// below the machine's directory of `environments` when the publication is written.
    pub fn add_all_packages(&mut self, environments: &Path) -> Result<Vec<Package>, Failure> {
        if self.locks.is_empty() {
            return Err(Failure::usage(
                "--with-packages is for Linux steps, and these results have none",
            )
            .next("leave it out; --with-interpreter includes Python with its libraries"));
        }
        let packages = self.locks.values().flat_map(Lock::all_archives).collect();
        self.add_packages(packages, environments, "leave out --with-packages")
    }

    /// The same for the packages that a public registry may change or remove.
    pub fn add_perishable_packages(
        &mut self,
        environments: &Path,
    ) -> Result<Vec<Package>, Failure> {
        let packages: BTreeSet<_> =
            self.locks.values().flat_map(perishable_packages).cloned().collect();
        let left_out = private_packages(self.locks.values());
        if !left_out.is_empty() {
            self.notes.push(format!(
                "These packages may be private, so only --with-packages includes them, and reviewers \
                 may be unable to get them: {}.",
                text::escape(&Vec::from_iter(left_out).join(", "))
            ));
        }
        if packages.is_empty() {
            return Ok(Vec::new());
        }
        self.notes.push(format!(
            "The publication includes {} whose registry may change or remove files. To leave such packages out, \
             add --without-packages.",
            text::plural(packages.len(), "package")
        ));
        self.add_packages(packages, environments, "add --without-packages")
    }

    fn add_packages(
        &mut self,
        packages: BTreeSet<Package>,
        environments: &Path,
        way_out: &str,
    ) -> Result<Vec<Package>, Failure> {
        for package in &packages {
            let file = PlannedFile {
                source: Some(environments.join(package.archive_path())),
                size_bytes: Some(package.size_bytes),
                sha256: Some(package.sha256.clone()),
                ..PlannedFile::new(FileRole::Program, None, None)?
            };
            let name = &package.file_name;
            if self.files.entry(format!("{PACKAGES_DIR}/{name}")).or_insert(file).sha256.as_ref()
                != Some(&package.sha256)
            {
                return Err(Failure::usage(format!(
                    "the steps have different packages named {name}"
                ))
                .next(format!("repeat them with one lock, or {way_out}")));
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
        Ok(packages.into_iter().collect())
    }

    /// Where reviewers get the packages, as a sentence for them without its full stop.
    pub(super) fn source_of_packages(&self) -> &'static str {
        if self.files.contains_key(&format!("{PACKAGES_DIR}/{}", Package::installer().file_name)) {
            "They are included in `.polity/packages`, and stay unchecked if you have no network"
        } else if self.files.keys().any(|path| path.starts_with(PACKAGES_DIR)) {
            "Packages that a registry may change are included in `.polity/packages`. The command \
             downloads the others, and looks them up in your own channels"
        } else {
            "The command downloads them, and looks them up in your own channels"
        }
    }
}
