//! An archive in a directory, such as a large disk or a network share.

use crate::{check_name, offload, select_names};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use disk::{Disk, OpenMode, RealDisk, if_present};
use protocol::port::{Answer, Archive, ArchiveError, MAX_ARCHIVED_BYTES};
use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    ops::Range,
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
    time::Duration,
};
use tokio::sync::Semaphore;

/// The subdirectory for unfinished objects.
const DRAFTS: &str = ".drafts";
/// A draft of this age was left by a crash. A younger one may be another machine's.
const STALE_DRAFT_AGE: Duration = Duration::from_secs(3600);
/// An unreachable network share blocks its callers forever. These two limits bound the harm.
const MAX_THREADS: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) struct Directory {
    path: Arc<Path>,
    threads: Arc<Semaphore>,
}

impl Directory {
    pub(crate) fn new(path: &str) -> Result<Self, ArchiveError> {
        if !path.starts_with('/') {
            let text = format!("The path {path:?} is not absolute. Begin it with `/`.");
            return Err(ArchiveError::Refused(text));
        }
        Ok(Self { path: Path::new(path).into(), threads: Arc::new(Semaphore::new(MAX_THREADS)) })
    }

    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let path = self.path.clone();
        let call = async {
            let permit = self.threads.clone().acquire_owned().await;
            offload(move || {
                let _permit = permit;
                work(&path).map_err(|error| failure(&path, &error))
            })
            .await
        };
        let result = tokio::time::timeout(TIMEOUT, call).await;
        result.map_err(|_| failure(&self.path, &ErrorKind::TimedOut.into()))?
    }
}

impl Archive for Directory {
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
    ) -> Answer<'a, Result<Option<String>, ArchiveError>> {
        Box::pin(async move {
            let name = check_name(name)?.to_string();
            self.call(move |path| write(path, &name, &bytes).map(|()| None)).await
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Result<Bytes, ArchiveError>> {
        self.read(name, 0..MAX_ARCHIVED_BYTES as u64)
    }

    fn read<'a>(
        &'a self,
        name: &'a str,
        range: Range<u64>,
    ) -> Answer<'a, Result<Bytes, ArchiveError>> {
        Box::pin(async move {
            let file = self.path.join(check_name(name)?);
            let bytes = self.call(move |path| match if_present(File::open(file))? {
                Some(file) => read_range(&file, range).map(Some),
                None => fs::metadata(path).map(|_| None),
            });
            bytes.await?.ok_or_else(|| ArchiveError::Missing(name.into()))
        })
    }

    fn list<'a>(&'a self, prefix: &'a str) -> Answer<'a, Result<Vec<String>, ArchiveError>> {
        Box::pin(
            async move { Ok(select_names(self.call(|path| RealDisk.names(path)).await?, prefix)) },
        )
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, Result<(), ArchiveError>> {
        Box::pin(async move {
            let file = self.path.join(check_name(name)?);
            self.call(|path| {
                if_present(fs::remove_file(file)).and_then(|_| RealDisk.sync_dir(path))
            })
            .await
        })
    }
}

fn write(path: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let drafts = path.join(DRAFTS);
    match RealDisk.new_dir(&drafts) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => remove_stale(&drafts)?,
        result => result.and_then(|()| RealDisk.sync_name(path))?,
    }
    let draft = drafts.join(HEXLOWER.encode(&crate::random::<16>()));
    let file = RealDisk.open(&draft, OpenMode::New)?;
    let written = file.write_at(bytes, 0).and_then(|()| file.sync());
    // Reading back must reach the disk, not the page cache.
    #[cfg(target_os = "linux")]
    let written = written.and_then(|()| {
        Ok(rustix::fs::fadvise(File::open(&draft)?, 0, None, rustix::fs::Advice::DontNeed)?)
    });
    if let Err(error) = written.and_then(|()| fs::rename(&draft, path.join(name))) {
        fs::remove_file(&draft)?;
        return Err(error);
    }
    RealDisk.sync_dir(path)
}

fn remove_stale(drafts: &Path) -> io::Result<()> {
    for draft in fs::read_dir(drafts)? {
        let draft = draft?;
        if let Some(metadata) = if_present(draft.metadata())?
            && metadata.modified()?.elapsed().is_ok_and(|age| age > STALE_DRAFT_AGE)
        {
            if_present(fs::remove_file(draft.path()))?;
        }
    }
    Ok(())
}

pub(crate) fn read_range(file: &File, range: Range<u64>) -> io::Result<Bytes> {
    let end = range.end.min(file.metadata()?.len());
    let mut bytes = vec![0; end.saturating_sub(range.start) as usize];
    file.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes.into())
}

pub(crate) fn failure(path: &Path, error: &io::Error) -> ArchiveError {
    let text = format!("The node cannot use the directory {path:?}: {error}.");
    match error.kind() {
        _ if disk::is_full(error) => ArchiveError::Full(format!("{text} Free some space there.")),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
            ArchiveError::Refused(format!(
                "{text} Let the node's user write there; under systemd, also add it to ReadWritePaths."
            ))
        }
        _ => ArchiveError::Unavailable(format!("{text} Create or mount it on the node's machine.")),
    }
}
