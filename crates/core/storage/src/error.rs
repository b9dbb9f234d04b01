//! The error type of the store and the journal.

use objects::Cid;
use protocol::port::BlobError;
use std::{io, path::Path, path::PathBuf};

/// The directory of a store or a journal cannot be used, or a call on it failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Another process has the directory open.
    #[error(
        "{dir} is in use by another process; stop the node that runs there, or give this one \
         another data directory"
    )]
    InUse { dir: PathBuf },
    /// A newer version of this program wrote the directory or file.
    #[error(
        "{path} was written by a newer version (format {found}, this one knows up to {known}); \
         run that version, or use another data directory"
    )]
    Newer { path: PathBuf, found: u32, known: u32 },
    /// The directory holds files that are not ours.
    #[error("{dir} holds other files and is not a polity {kind}; use an empty directory")]
    Foreign {
        dir: PathBuf,
        /// What was to be opened: a store or a journal.
        kind: &'static str,
    },
    /// Entries that the journal acknowledged are lost or changed on disk.
    #[error("{path} is damaged: {reason}")]
    Damaged { path: PathBuf, reason: String },
    /// The last entries that the journal acknowledged are lost. The earlier ones can be used.
    #[error("{path} is truncated: it has lost {lost} of its acknowledged entries")]
    Shortened { path: PathBuf, lost: u64 },
    /// A setting is outside its range.
    #[error("storage setting {field}: {reason}")]
    Config { field: &'static str, reason: String },
    /// The disk or the operating system refused an operation.
    #[error("{path}: {reason}; check the disk and the permissions of the directory")]
    Io { path: PathBuf, reason: String },
    /// The text is not a valid pin label.
    #[error(
        "{0:?} is not a valid pin label: use 1 to 128 ASCII letters, digits and any of - _ . : /"
    )]
    Label(String),
    /// The note of a pin is too long.
    #[error("the note has {size_bytes} bytes, and at most {limit_bytes} are allowed")]
    Note { size_bytes: usize, limit_bytes: usize },
    /// The blob that is to be pinned is not in the store.
    #[error("{0} is not here and cannot be pinned; put or fetch it first")]
    Missing(Cid),
    /// Marking live blobs needs more memory than the collection may take. Nothing was freed.
    #[error(
        "more than {nodes} blocks with links are pinned, which do not fit gc_memory_bytes = \
         {limit_bytes}; raise it and collect again"
    )]
    Marking {
        /// Blocks that were marked until then.
        nodes: usize,
        /// The setting `gc_memory_bytes`.
        limit_bytes: usize,
    },
    /// A collection gave up, because too many blobs were put or pinned while it ran.
    #[error("too much was put or pinned while garbage was collected; try again later")]
    Busy,
    /// Reading or writing blobs failed.
    #[error(transparent)]
    Blob(#[from] BlobError),
}

impl Error {
    /// Turns an I/O error about `path` into [`Self::Io`].
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self + '_ {
        move |error| Self::Io { path: path.to_path_buf(), reason: error.to_string() }
    }
}
