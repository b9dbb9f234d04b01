//! Helpers of the connectors for local files: blocking calls, locks, errors and fingerprints.

use crate::Error;
use concurrency::try_blocking;
use disk::{Disk, RealDisk};
use std::{
    fs::{File, TryLockError},
    io::{self, ErrorKind},
    os::unix::fs::FileExt,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

/// Bytes at each end of a file's content that its fingerprint covers.
pub(crate) const FINGERPRINT_BYTES: u64 = 512;
/// Attempts to take a lock, five seconds in all.
const LOCK_TRIES: u32 = 500;
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// A value whose methods block, and so run outside the async threads.
pub(crate) struct Blocking<T>(Arc<Mutex<T>>);

impl<T: Send + 'static> Blocking<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Arc::new(Mutex::new(value)))
    }

    pub(crate) async fn call<R: Send + 'static>(
        &self,
        method: impl FnOnce(&mut T) -> Result<R, Error> + Send + 'static,
    ) -> Result<R, Error> {
        let value = self.0.clone();
        try_blocking(move || {
            method(&mut value.lock().expect("no call follows one that has panicked"))
        })
        .await?
    }
}

/// Creates and locks the directory of a connector. The last blocking call of a connector that was
/// dropped may still use it.
pub(crate) fn lock_directory(directory: &Path) -> Result<File, Error> {
    let locked = RealDisk.make_dir(directory).and_then(|()| File::open(directory));
    locked.and_then(lock).map_err(cannot("use", directory))
}

pub(crate) fn lock(file: File) -> io::Result<File> {
    for _ in 0..LOCK_TRIES {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_PAUSE),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Err(io::Error::new(ErrorKind::WouldBlock, "another writer has locked it"))
}

/// Turns an I/O error into a sentence.
pub(crate) fn cannot<'a>(verb: &'a str, path: &'a Path) -> impl Fn(io::Error) -> Error + 'a {
    move |error| {
        let text = format!("The node cannot {verb} {path:?}: {error}.");
        match error.kind() {
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
                Error::Failed(format!("{text} Give the user who runs the node the right to do so."))
            }
            ErrorKind::IsADirectory
            | ErrorKind::NotADirectory
            | ErrorKind::AlreadyExists
            | ErrorKind::InvalidInput
            | ErrorKind::InvalidFilename => Error::Failed(format!("{text} Check the path.")),
            _ => Error::Unavailable(text),
        }
    }
}

/// A checksum of both ends of the first `length` bytes of a file, or `None` if the file is shorter.
pub(crate) fn fingerprint(file: &File, length: u64) -> io::Result<Option<u32>> {
    let count = length.min(FINGERPRINT_BYTES);
    let mut bytes = vec![0; count as usize];
    let mut hasher = crc32fast::Hasher::new();
    for at in [0, length - count] {
        match file.read_exact_at(&mut bytes, at) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
            result => result?,
        }
        hasher.update(&bytes);
    }
    Ok(Some(hasher.finalize()))
}

/// Reads `count` bytes from an offset on, or fewer at the end of the file.
pub(crate) fn read_at(mut file: &File, offset: u64, count: usize) -> io::Result<Vec<u8>> {
    use io::{Read, Seek};
    let present = file.metadata()?.len().saturating_sub(offset).min(count as u64);
    let mut bytes = Vec::with_capacity(present as usize);
    file.seek(io::SeekFrom::Start(offset))?;
    file.take(count as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

pub(crate) fn check_absolute(path: &str) -> Result<(), Error> {
    if path.starts_with('/') && !path.contains('\0') {
        return Ok(());
    }
    Err(Error::Failed(format!("The path {path:?} is not absolute. Begin it with `/`.")))
}
