//! An archive behind an outside program, such as a tape library's tool or a Filecoin client.
//! `docs/reference/tiers.md` describes its four calls.

use crate::{
    PieceCid, bundle_store::not_kept, check_name, directory, offload, process,
    retrieval::Retrieval, select_names,
};
use bytes::Bytes;
use concurrency::lock;
use disk::{Disk, RealDisk};
use protocol::port::{Answer, Archive, ArchiveError};
use std::{
    collections::VecDeque,
    fs::File,
    ops::Range,
    os::unix::fs::FileExt,
    path::Path,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::sync::{OnceCell, Semaphore};
use zeroize::Zeroizing;

const MAX_PROCESSES: usize = 4;
/// Each download holds a whole object in memory.
const MAX_DOWNLOADS: usize = 4;
/// After this time a reader downloads again, and so sees an object that somebody has repaired.
const DOWNLOAD_LIFETIME: Duration = Duration::from_secs(300);

/// A downloaded object, in a file without a name, and its time. Concurrent readers share it.
type Download = Arc<OnceCell<(Arc<File>, Instant)>>;

pub(crate) struct Program {
    command: Vec<String>,
    secret: Option<Zeroizing<String>>,
    scratch: Arc<Path>,
    processes: Semaphore,
    downloads: Semaphore,
    /// Programs deliver whole objects, and readers want ranges. The last one read is first.
    recent: Mutex<VecDeque<(String, Download)>>,
}

impl Program {
    pub(crate) fn new(
        command: &[String],
        secret: Option<&str>,
        scratch: &Path,
    ) -> Result<Self, ArchiveError> {
        if command.first().is_none_or(String::is_empty) {
            return Err(ArchiveError::Refused("The command is empty. Name a program.".into()));
        }
        Ok(Self {
            command: command.to_vec(),
            secret: secret.map(|secret| Zeroizing::new(secret.into())),
            scratch: scratch.into(),
            processes: Semaphore::new(MAX_PROCESSES),
            downloads: Semaphore::new(MAX_DOWNLOADS),
            recent: Mutex::default(),
        })
    }

    async fn run(&self, arguments: &[&str], stdin: Option<File>) -> Result<Vec<u8>, ArchiveError> {
        let _permit = self.processes.acquire().await;
        let secret = self.secret.as_deref().map(String::as_str);
        process::run(&self.command, arguments, secret, stdin).await
    }

    async fn listing(&self, prefix: &str) -> Result<String, ArchiveError> {
        Ok(String::from_utf8_lossy(&self.run(&["list", prefix], None).await?).into_owned())
    }

    /// The providers of an object, or `None` if the program delivers it.
    async fn locate(&self, name: &str) -> Result<Option<Retrieval>, ArchiveError> {
        let listing = self.listing(check_name(name)?).await?;
        let line = listing.lines().map(split_line).find(|(listed, _)| *listed == name);
        match line.ok_or_else(|| ArchiveError::Missing(name.into()))? {
            (_, "") => Ok(None),
            (_, location) => Retrieval::new(name, location).await.map(Some),
        }
    }

    async fn spill(&self, bytes: Bytes) -> Result<File, ArchiveError> {
        let scratch = self.scratch.clone();
        offload(move || {
            let file = RealDisk.make_dir(&scratch).and_then(|()| tempfile::tempfile_in(&scratch));
            let file = file.and_then(|file| file.write_all_at(&bytes, 0).map(|()| file));
            file.map_err(|error| directory::failure(&scratch, &error))
        })
        .await
    }

    fn download_of(&self, name: &str) -> Download {
        let mut recent = lock(&self.recent);
        recent.retain(|(_, it)| it.get().is_none_or(|(_, at)| at.elapsed() < DOWNLOAD_LIFETIME));
        let known =
            recent.iter().position(|(known, _)| known == name).and_then(|at| recent.remove(at));
        let download = known.map(|(_, download)| download).unwrap_or_default();
        recent.push_front((name.into(), download.clone()));
        let mut rank = 0;
        recent.retain(|(_, download)| {
            rank += 1;
            rank <= MAX_DOWNLOADS || Arc::strong_count(download) > 1
        });
        download
    }

    /// Runs a call that invalidates the download of its object.
    async fn change(&self, arguments: &[&str], stdin: Option<File>) -> Result<(), ArchiveError> {
        let name = check_name(arguments[1])?;
        let result = self.run(arguments, stdin).await;
        lock(&self.recent).retain(|(known, _)| known != name);
        result.map(drop)
    }
}

impl Archive for Program {
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
    ) -> Answer<'a, Result<Option<String>, ArchiveError>> {
        Box::pin(async move {
            let content = bytes.clone();
            let piece = offload(move || Ok(PieceCid::of(&content))).await?;
            let stdin = self.spill(bytes.clone()).await?;
            self.change(&["put", name, &piece.to_string()], Some(stdin)).await?;
            match self.locate(name).await {
                Ok(None) => {}
                Ok(Some(retrieval)) if retrieval.piece == piece => {
                    retrieval.check_each().await?;
                    // Each provider has just returned these bytes, so reading back is free.
                    let file = Arc::new(self.spill(bytes).await?);
                    self.download_of(name).get_or_init(|| async { (file, Instant::now()) }).await;
                }
                Ok(Some(_)) | Err(ArchiveError::Missing(_)) => return Err(not_kept(name)),
                Err(error) => return Err(error),
            }
            Ok(Some(piece.to_string()))
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Result<Bytes, ArchiveError>> {
        Box::pin(async move {
            let _permit = self.downloads.acquire().await;
            match self.locate(name).await? {
                Some(retrieval) => retrieval.fetch().await,
                None => self.run(&["get", name], None).await.map(Bytes::from),
            }
        })
    }

    fn read<'a>(
        &'a self,
        name: &'a str,
        range: Range<u64>,
    ) -> Answer<'a, Result<Bytes, ArchiveError>> {
        Box::pin(async move {
            let download = self.download_of(name);
            let fetch = || async {
                self.spill(self.get(name).await?).await.map(|file| (Arc::new(file), Instant::now()))
            };
            let (file, scratch) =
                (download.get_or_try_init(fetch).await?.0.clone(), self.scratch.clone());
            offload(move || {
                directory::read_range(&file, range)
                    .map_err(|error| directory::failure(&scratch, &error))
            })
            .await
        })
    }

    fn list<'a>(&'a self, prefix: &'a str) -> Answer<'a, Result<Vec<String>, ArchiveError>> {
        Box::pin(async move {
            let listing = self.listing(prefix).await?;
            Ok(select_names(
                listing.lines().map(|line| split_line(line).0.into()).collect(),
                prefix,
            ))
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, Result<(), ArchiveError>> {
        Box::pin(async move { self.change(&["delete", name], None).await })
    }
}

/// The name in a line of a listing, and the rest.
fn split_line(line: &str) -> (&str, &str) {
    line.trim().split_once(char::is_whitespace).unwrap_or((line.trim(), ""))
}
