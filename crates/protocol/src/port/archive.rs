//! The port to a tier outside the store: named objects in a directory, a bucket or a program.

use super::Answer;
use crate::flow::S3Address;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::{fmt, ops::Range};

/// The maximum size of an object in an [`Archive`].
pub const MAX_ARCHIVED_BYTES: usize = 128 << 20;

/// Where an [`Archive`] keeps its objects. Paths are absolute, and on the node's machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ArchiveAddress {
    Directory(String),
    /// Its `secret_key` is the name of a secret.
    Bucket(S3Address),
    Program {
        command: Vec<String>,
        /// The name of the secret that the program finds in `POLITY_SECRET`.
        secret: Option<String>,
    },
}

impl ArchiveAddress {
    /// The name of the secret that opens the archive.
    pub fn secret(&self) -> Option<&str> {
        match self {
            Self::Directory(_) => None,
            Self::Bucket(address) => address.secret_key.as_deref(),
            Self::Program { secret, .. } => secret.as_deref(),
        }
    }
}

impl fmt::Display for ArchiveAddress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => out.write_str(path),
            Self::Bucket(address) => out.write_str(&address.url),
            Self::Program { command, .. } => out.write_str(&command.join(" ")),
        }
    }
}

/// Why an archive could not answer. No message contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The archive is away or too slow. The same request may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// The archive has no space left.
    #[error("{0}")]
    Full(String),
    /// Somebody must change something first, which the message names.
    #[error("{0}")]
    Refused(String),
    /// The archive answers, and has no object of this name.
    #[error("The tier has lost {0}. Restore that object from a backup or an earlier version.")]
    Missing(String),
    /// The object of this name is not what was written.
    #[error(
        "{0} has changed in the tier. Restore that object from a backup or an earlier version."
    )]
    Damaged(String),
    #[error(
        "The tier is encrypted with another key. Give the key file that `polity storage tier add` \
         wrote for it, or choose an empty location. Nobody can read the tier without its key."
    )]
    WrongKey,
}

/// Objects by name; implemented by `archive`. A name has 1 to 128 of the characters `a-z`, `0-9`
/// and `-`, and begins with a letter. Every request ends within a bounded time.
pub trait Archive: Send + Sync + 'static {
    /// Stores an object atomically and durably, and replaces any of that name. Returns its Filecoin
    /// piece CID, if the archive computes those.
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
    ) -> Answer<'a, Result<Option<String>, ArchiveError>>;

    /// A whole object, never from a cache.
    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Result<Bytes, ArchiveError>>;

    /// The bytes in a range that is not empty, or fewer if the object ends earlier. They may come
    /// from a download since the last [`Self::put`] of that name.
    fn read<'a>(
        &'a self,
        name: &'a str,
        range: Range<u64>,
    ) -> Answer<'a, Result<Bytes, ArchiveError>>;

    /// The names that begin with `prefix`, in order.
    fn list<'a>(&'a self, prefix: &'a str) -> Answer<'a, Result<Vec<String>, ArchiveError>>;

    /// Deletes an object. A missing one is not an error.
    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, Result<(), ArchiveError>>;
}
