//! Downloads the packages of a lock, and looks them up. A lock chooses no server.

use crate::{
    Error, Event, Session,
    archives::Received,
    error::at,
    http::{below, copy, with_retries},
    need::{Need, key_of},
    settings::Channel,
    sources::{
        Registries,
        conda::Index,
        cran::Repository,
        debian::{self, DebianIndex},
        pypi,
        stated::{Source, is_from_stated_source},
    },
};
use bzip2::read::BzDecoder;
use protocol::linux::{Lock, Package, PackageFormat};
use reqwest::Url;
use std::{
    cmp::Reverse,
    fs::File,
    sync::{
        OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

const PARALLEL_DOWNLOADS: usize = 6;

/// What the reader's own channels say about a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    Listed,
    /// Its channel does not list this file.
    Withdrawn,
    /// Its channel has marked it as broken.
    Broken,
    OtherHash,
    /// Added code, a package of a channel that the reader does not use, or one that Debian lacks.
    Elsewhere,
}

impl Session<'_> {
    /// Downloads the missing archives of anybody's lock, from the channels in the user's settings.
    ///
    /// # Errors
    /// If an archive is not there, or has another hash.
    pub fn fetch(&self, packages: Vec<Package>) -> Result<(), Error> {
        self.fetch_from(&Registries::of(self.settings.channels_of(&packages)?), packages)
    }

    /// # Errors
    /// If a channel cannot be reached.
    pub fn look_up(&self, lock: &Lock) -> Result<Vec<(Package, Listing)>, Error> {
        let mut found: Vec<_> =
            lock.packages.iter().map(|package| (package.clone(), Listing::Elsewhere)).collect();
        for channel in self.settings.channels_of(&lock.packages)? {
            if lock.packages.iter().all(|package| subdir_in(&channel, package).is_none()) {
                continue;
            }
            let index = Index::open(self, std::slice::from_ref(&channel), Duration::ZERO)?;
            for (package, listing) in &mut found {
                if subdir_in(&channel, package).is_some() {
                    let records = index.records(package.name_and_version().0)?;
                    *listing =
                        match records.iter().find(|record| record.file_name == package.file_name) {
                            Some(record) if record.sha256 == package.sha256 => Listing::Listed,
                            Some(_) => Listing::OtherHash,
                            None if index.is_marked_broken(&package.file_name) => Listing::Broken,
                            None => Listing::Withdrawn,
                        };
                }
            }
        }
        if lock.packages.iter().any(|package| package.format == PackageFormat::Debian) {
            let index = DebianIndex::open(self, debian::MAX_AGE)?;
            for (package, listing) in
                found.iter_mut().filter(|(package, _)| package.format == PackageFormat::Debian)
            {
                *listing = match index.package(package.name_and_version().0)? {
                    Some(listed) if listed.file_name != package.file_name => Listing::Withdrawn,
                    Some(listed) if listed.sha256 == package.sha256 => Listing::Listed,
                    Some(_) => Listing::OtherHash,
                    None => Listing::Elsewhere,
                };
            }
        }
        Ok(found)
    }

    pub(crate) fn fetch_from(
        &self,
        registries: &Registries,
        packages: impl IntoIterator<Item = Package>,
    ) -> Result<(), Error> {
        let mut missing: Vec<_> =
            packages.into_iter().filter(|package| !self.archives.has(package)).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let on_wait = || self.note("Waiting for another command that downloads packages.".into());
        let _guard = self.archives.begin_downloads(&on_wait)?;
        missing.retain(|package| !self.archives.has(package));
        if let Some(position) = missing.iter().position(|package| *package == Package::installer())
        {
            self.fetch_installer(registries, &missing.remove(position)).map_err(blame_server)?;
        }
        if missing.is_empty() {
            return Ok(());
        }
        if missing.iter().any(|package| package.format == PackageFormat::Debian) {
            // All downloads then find it on the disk.
            DebianIndex::open(self, debian::MAX_AGE)?;
        }
        missing.sort_by_key(|package| Reverse(package.size_bytes));
        let size_bytes = missing.iter().map(|package| package.size_bytes).sum();
        (self.on_event)(Event::DownloadStarted { packages: missing.len(), size_bytes });
        let done = AtomicU64::new(0);
        let on_bytes = |count| {
            let done_bytes = done.fetch_add(count, Relaxed) + count;
            (self.on_event)(Event::Downloaded { done_bytes, size_bytes });
        };
        let next = AtomicUsize::new(0);
        let failure = OnceLock::new();
        thread::scope(|scope| {
            for _ in 0..PARALLEL_DOWNLOADS {
                scope.spawn(|| {
                    while let (None, Some(package)) =
                        (failure.get(), missing.get(next.fetch_add(1, Relaxed)))
                    {
                        if let Err(error) = self.fetch_package(registries, package, &on_bytes) {
                            failure.get_or_init(|| blame_server(error));
                        }
                    }
                });
            }
        });
        failure.into_inner().map_or(Ok(()), Err)
    }

    fn fetch_package(
        &self,
        registries: &Registries,
        package: &Package,
        on_bytes: &dyn Fn(u64),
    ) -> Result<(), Error> {
        let source =
            registries.source(&key_of(package)).filter(|source| source.is_origin_of(package));
        match source.map(|source| source.download(self, Some(package))).transpose()?.flatten() {
            Some(found) if found.sha256 == package.sha256 => Ok(()),
            Some(_) => Err(Error::WrongHash(package.file_name.clone())),
            None => {
                self.archives.keep(self.download_package(registries, package, on_bytes)?, package)
            }
        }
    }

    fn fetch_installer(&self, registries: &Registries, installer: &Package) -> Result<(), Error> {
        (self.on_event)(Event::Step("downloading micromamba"));
        let packed = Package {
            file_name: format!("{}.tar.bz2", installer.file_name),
            sha256: "8761c382127e6363bd9e0a2451aa3ef90d071a79133f736e2f759a3bf13040dd".into(),
            size_bytes: 6_988_090,
            ..installer.clone()
        };
        let received = self.download_package(registries, &packed, &|_| ())?;
        if received.sha256 != packed.sha256 {
            return Err(Error::WrongHash(packed.file_name));
        }
        let path = received.file.path();
        let mut archive = tar::Archive::new(BzDecoder::new(File::open(path).map_err(at(path))?));
        let program = self.archives.receive(&installer.file_name, None, |sink| {
            for entry in archive.entries().map_err(at(path))? {
                let entry = entry.map_err(at(path))?;
                if *entry.path_bytes() == *b"bin/micromamba" {
                    copy(entry, path, sink)?;
                }
            }
            Ok(())
        })?;
        self.archives.keep(program, installer)
    }

    fn download_package(
        &self,
        registries: &Registries,
        package: &Package,
        on_bytes: &dyn Fn(u64),
    ) -> Result<Received, Error> {
        let Package { channel, file_name, .. } = package;
        let (name, version) = package.name_and_version();
        let source = registries.source(&key_of(package));
        if is_from_stated_source(package)
            && !matches!(source, Some(Source::Repository(_) | Source::PossibleMirror { .. }))
        {
            return Err(Error::Unavailable {
                reason: format!(
                    "{file_name} comes from Git, a URL or a custom repository, and a lock does not \
                     store that address"
                ),
                next: "in the project that states its source, run: polity install environment"
                    .into(),
            });
        }
        let urls = match package.format {
            PackageFormat::Conda => {
                let url = registries.channels.iter().find_map(|own| {
                    Some(below(&own.url, &format!("{}/{file_name}", subdir_in(own, package)?)))
                });
                let channel = channel.rsplit_once('/').map_or(channel.as_str(), |(name, _)| name);
                vec![url.ok_or_else(|| Error::Unavailable {
                    reason: format!(
                        "{file_name} comes from {channel}, which is not among your channels"
                    ),
                    next: format!("if you trust that channel, set CONDA_CHANNELS={channel}"),
                })?]
            }
            PackageFormat::Debian => {
                DebianIndex::open(self, debian::MAX_AGE)?.urls(self, package)?
            }
            PackageFormat::Wheel | PackageFormat::PythonSource => {
                let need = Need {
                    bounds: format!("=={version}"),
                    ..Need::new(PackageFormat::Wheel, name, "")
                };
                let mut files = pypi::list(self, registries, &need)?;
                files.retain(|file| {
                    file.file_name == *file_name && file.is_local() == (channel == "local")
                });
                files.into_iter().map(|file| file.url).collect()
            }
            PackageFormat::RSource => match (source, channel.strip_prefix("bioconductor/")) {
                (_, Some(path)) => Repository::of_bioconductor(self, path)?,
                (Some(source @ Source::Repository(url)), _) => Repository::stated(source, url)?,
                _ => Repository::cran(self)?,
            }
            .urls(name, version),
        };
        self.download(&urls, file_name, Some(package.size_bytes), on_bytes)
    }

    /// Takes the file from the first URL that has it.
    pub(crate) fn download(
        &self,
        urls: &[Url],
        name: &str,
        size_bytes: Option<u64>,
        on_bytes: &dyn Fn(u64),
    ) -> Result<Received, Error> {
        let mut reported_bytes = 0;
        for url in urls {
            let mut exists = false;
            let received = with_retries(|| {
                let mut done_bytes: u64 = 0;
                self.archives.receive(name, size_bytes, |sink| {
                    exists = self
                        .http
                        .stream(url, None, &mut |chunk| {
                            sink(chunk)?;
                            done_bytes += chunk.len() as u64;
                            on_bytes(done_bytes.saturating_sub(reported_bytes));
                            reported_bytes = done_bytes.max(reported_bytes);
                            Ok(())
                        })?
                        .exists(url)?;
                    Ok(())
                })
            })?;
            if exists {
                return Ok(received);
            }
        }
        Err(Error::Unavailable {
            reason: format!("your channels and mirrors do not have {name}"),
            next: "use a mirror that has it, or set PIP_FIND_LINKS for a wheel that was built \
                   locally; in your own project, state another version or run: \
                   polity install environment --update"
                .into(),
        })
    }
}

/// Other bytes from a server say nothing about the results that a lock belongs to.
fn blame_server(error: Error) -> Error {
    match error {
        Error::WrongHash(name) => Error::ChangedOnServer(name),
        error => error,
    }
}

/// Only the two plain subdirectories count: `conda-forge/label/x` is another channel.
fn subdir_in<'a>(channel: &Channel, package: &'a Package) -> Option<&'a str> {
    let (name, subdir) = package.channel.rsplit_once('/')?;
    let is_there = package.format == PackageFormat::Conda && name == channel.name;
    (is_there && Index::SUBDIRS.contains(&subdir)).then_some(subdir)
}
