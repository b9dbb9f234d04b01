//! One repository in the cache that the hub's own clients use, too.
//!
//! `blobs/DIGEST` is the content of a file, `snapshots/COMMIT/PATH` a link to it, and
//! `refs/REVISION` holds a commit.

use crate::{
    Error,
    remote::{ListedFile, Listing},
};
use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256};
use data_encoding::HEXLOWER;
use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Read},
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

pub(crate) struct Cache {
    directory: PathBuf,
    locks: PathBuf,
}

impl Cache {
    pub(crate) fn new(root: &Path, repository: &str) -> Self {
        let name = format!("models--{}", repository.replace('/', "--"));
        Self { directory: root.join(&name), locks: root.join(".locks").join(name) }
    }

    pub(crate) fn snapshot(&self, commit: &str) -> PathBuf {
        self.directory.join("snapshots").join(commit)
    }

    pub(crate) fn blob(&self, digest: &str) -> PathBuf {
        self.directory.join("blobs").join(digest)
    }

    /// Keeps other programs from writing a blob until the result is dropped.
    pub(crate) fn lock(&self, digest: &str, name: &str) -> Result<File, Error> {
        let path = self.locks.join(format!("{digest}.lock"));
        let file = open_to_append(&path)?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => Err(Error::Locked(name.into())),
            Err(TryLockError::Error(cause)) => Err(Error::Io { path, cause }),
        }
    }

    pub(crate) fn link(&self, commit: &str, name: &str, digest: &str) -> Result<(), Error> {
        let link = self.snapshot(commit).join(name);
        create_parent(&link)?;
        if_present(fs::remove_file(&link)).map_err(Error::io(&link))?;
        let target = format!("{}blobs/{digest}", "../".repeat(name.split('/').count() + 1));
        // Some file systems have no symbolic links.
        let copy = |_| fs::copy(self.blob(digest), &link).map(drop);
        symlink(target, &link).or_else(copy).map_err(Error::io(&link))
    }

    pub(crate) fn set_commit(&self, revision: &str, commit: &str) -> Result<(), Error> {
        if self.commit(revision)?.as_deref() == Some(commit) {
            return Ok(());
        }
        let path = self.directory.join("refs").join(revision);
        create_parent(&path)?;
        fs::write(&path, commit).map_err(Error::io(&path))
    }

    fn commit(&self, revision: &str) -> Result<Option<String>, Error> {
        if is_hex(revision, 40) {
            return Ok(Some(revision.into()));
        }
        let path = self.directory.join("refs").join(revision);
        let commit = if_present(fs::read_to_string(&path)).map_err(Error::io(&path))?;
        Ok(commit.map(|it| it.trim().to_string()).filter(|it| is_hex(it, 40)))
    }

    /// The files of a revision that were downloaded earlier.
    pub(crate) fn list(&self, revision: &str) -> Result<Option<Listing>, Error> {
        let Some(commit) = self.commit(revision)? else { return Ok(None) };
        let snapshot = self.snapshot(&commit);
        let files = if_present(list_below(&snapshot, "")).map_err(Error::io(&snapshot))?;
        Ok(files.map(|files| Listing { commit, files }))
    }
}

fn list_below(directory: &Path, prefix: &str) -> io::Result<Vec<ListedFile>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            files.extend(list_below(&entry.path(), &format!("{path}/"))?);
        } else if let Some(about) = if_present(entry.path().metadata())? {
            // A plain file has no digest.
            let blob = entry.path().read_link().ok();
            let digest = blob.and_then(|blob| Some(blob.file_name()?.to_str()?.to_string()));
            let digest = digest.filter(|it| is_hex(it, 40) || is_hex(it, 64));
            files.push(ListedFile { path, size_bytes: about.len(), digest });
        }
    }
    Ok(files)
}

/// Whether a file exists and has this digest.
pub(crate) fn has_digest(path: &Path, digest: &str) -> Result<bool, Error> {
    let compute = || {
        let (mut file, mut buffer) = (File::open(path)?, vec![0; 1 << 18]);
        let is_git = digest.len() == 40;
        let mut hash = Context::new(if is_git { &SHA1_FOR_LEGACY_USE_ONLY } else { &SHA256 });
        if is_git {
            hash.update(format!("blob {}\0", file.metadata()?.len()).as_bytes());
        }
        while let count @ 1.. = file.read(&mut buffer)? {
            hash.update(&buffer[..count]);
        }
        Ok(HEXLOWER.encode(hash.finish().as_ref()))
    };
    Ok(if_present(compute()).map_err(Error::io(path))?.as_deref() == Some(digest))
}

pub(crate) fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

pub(crate) fn open_to_append(path: &Path) -> Result<File, Error> {
    create_parent(path)?;
    File::options().create(true).append(true).open(path).map_err(Error::io(path))
}

pub(crate) fn create_parent(path: &Path) -> Result<(), Error> {
    path.parent().map_or(Ok(()), |parent| fs::create_dir_all(parent).map_err(Error::io(parent)))
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
