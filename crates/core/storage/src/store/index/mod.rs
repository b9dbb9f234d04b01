//! The index of a store: the location of each blob, and all pins. It has nothing that is not in the
//! packs, so it can always be rebuilt. A damaged index is deleted at once, and stays closed until
//! it is rebuilt.

mod backend;
mod change;
mod query;
mod tables;

pub(super) use backend::Backend;
pub(super) use change::Reclaimed;
pub(super) use query::{PackUsage, cids_after};
pub(super) use tables::{Key, key};

use crate::Error;
use concurrency::{read_lock, write_lock};
use disk::{Disk, OpenMode};
use protocol::port::BlobError;
use redb::{Database, ReadableDatabase};
use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{Arc, RwLock},
};

/// A query or an update of the index failed.
#[derive(Debug)]
pub(super) struct IndexError {
    pub(super) is_full: bool,
    is_damage: bool,
    pub(super) reason: String,
}

impl IndexError {
    pub(super) fn into_blob_error(self) -> BlobError {
        BlobError::Io(format!("the index failed: {}", self.reason))
    }

    fn closed() -> Self {
        let reason = "it is rebuilt from the packs by the next write or at the next start".into();
        Self { is_full: false, is_damage: false, reason }
    }

    fn other_format() -> Self {
        let reason = "it has another format than the one that is written here".into();
        Self { is_full: false, is_damage: false, reason }
    }
}

impl<E: Into<redb::Error>> From<E> for IndexError {
    fn from(error: E) -> Self {
        let error = error.into();
        let is_full = matches!(&error, redb::Error::Io(io) if disk::is_full(io));
        let is_damage = matches!(error, redb::Error::Corrupted(_));
        Self { is_full, is_damage, reason: error.to_string() }
    }
}

impl From<IndexError> for io::Error {
    fn from(failure: IndexError) -> Self {
        let kind = if failure.is_full { io::ErrorKind::StorageFull } else { io::ErrorKind::Other };
        Self::new(kind, format!("the index failed: {}", failure.reason))
    }
}

/// The index of one store.
#[derive(Debug)]
pub(super) struct Index {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    cache_bytes: usize,
    open: RwLock<OpenDatabase>,
}

#[derive(Debug)]
struct OpenDatabase {
    /// Counts how often the file was opened, so that a thread cannot close what another one has
    /// just reopened.
    generation: u64,
    /// `None` after damage, or if reopening failed.
    database: Option<Database>,
}

impl Index {
    /// Opens the index. Deletes it if it cannot be read, because it can be rebuilt from the packs.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        cache_bytes: usize,
    ) -> Result<Self, Error> {
        let io =
            |failure: IndexError| Error::Io { path: path.to_path_buf(), reason: failure.reason };
        let database = match open_database(&disk, path, cache_bytes) {
            Ok(database) => database,
            Err(failure) if failure.is_full => return Err(io(failure)),
            Err(failure) => {
                tracing::warn!(
                    reason = failure.reason,
                    "the index cannot be used; it is rebuilt from the packs"
                );
                disk.remove(path).map_err(Error::io(path))?;
                open_database(&disk, path, cache_bytes).map_err(io)?
            }
        };
        let open = RwLock::new(OpenDatabase { generation: 0, database: Some(database) });
        Ok(Self { disk, path: path.to_path_buf(), cache_bytes, open })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Size of the file, in bytes.
    pub(super) fn file_bytes(&self) -> io::Result<u64> {
        self.disk.open(&self.path, OpenMode::Existing)?.length()
    }

    /// Opens the file again after a failure. Changes since the last checkpoint are lost.
    pub(super) fn reopen(&self) -> Result<(), IndexError> {
        let mut open = write_lock(&self.open);
        open.close();
        open.database = Some(open_database(&self.disk, &self.path, self.cache_bytes)?);
        Ok(())
    }

    /// Whether the index must be opened again.
    pub(super) fn is_closed(&self) -> bool {
        read_lock(&self.open).database.is_none()
    }

    fn with<T>(
        &self,
        run: impl FnOnce(&Database) -> Result<T, IndexError>,
    ) -> Result<T, IndexError> {
        let (result, generation) = {
            let open = read_lock(&self.open);
            let database = open.database.as_ref().ok_or_else(IndexError::closed)?;
            (catch_panic(|| run(database)), open.generation)
        };
        if matches!(&result, Err(failure) if failure.is_damage) {
            self.discard(generation);
        }
        result
    }

    fn discard(&self, generation: u64) {
        let mut open = write_lock(&self.open);
        if open.generation != generation {
            return;
        }
        tracing::error!("the index is damaged; it is rebuilt from the packs");
        open.close();
        if let Err(error) = self.disk.remove(&self.path) {
            tracing::error!(%error, path = %self.path.display(), "remove this file by hand");
        }
    }
}

impl OpenDatabase {
    /// Closes the file.
    fn close(&mut self) {
        self.generation += 1;
        let database = self.database.take();
        // Closing a damaged database may panic, which does not matter.
        drop(catch_unwind(AssertUnwindSafe(|| drop(database))));
    }
}

impl Drop for OpenDatabase {
    fn drop(&mut self) {
        self.close();
    }
}

/// Turns a panic into an error, because the database panics on some kinds of damage.
pub(super) fn catch_panic<T>(run: impl FnOnce() -> Result<T, IndexError>) -> Result<T, IndexError> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| {
        let reason = "it is damaged".into();
        Err(IndexError { is_full: false, is_damage: true, reason })
    })
}

fn open_database(
    disk: &Arc<dyn Disk>,
    path: &Path,
    cache_bytes: usize,
) -> Result<Database, IndexError> {
    catch_panic(|| {
        let file = disk.open(path, OpenMode::Any).map_err(redb::StorageError::from)?;
        let database =
            redb::Builder::new().set_cache_size(cache_bytes).create_with_backend(Backend(file))?;
        let is_ours = {
            let read = database.begin_read()?;
            if read.list_tables()?.next().is_none() {
                None
            } else {
                Some(tables::is_current_format(&read))
            }
        };
        match is_ours {
            Some(true) => {}
            Some(false) => return Err(IndexError::other_format()),
            // From here on all tables exist, so that queries need no special case.
            None => tables::create_tables(&database)?,
        }
        Ok(database)
    })
}
