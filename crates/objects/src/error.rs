//! Errors of reading and checking content.

use crate::Cid;

/// Why content was refused.
#[derive(Debug, thiserror::Error, Clone, PartialEq, Eq)]
pub enum Error {
    /// The text or the bytes are not a CID.
    #[error("not a CID: {0}; expected one like bafy… or bafk…")]
    Cid(String),
    /// A valid CID, but of a codec or a hash that is not supported here.
    #[error(
        "{0} is a CID of a codec or hash that is not supported; supported are raw, dag-pb and dag-cbor with sha2-256, sha3-256 and blake3"
    )]
    ForeignCid(String),
    /// An entry of a directory whose CID has a codec or a hash that is not supported here.
    #[error("{name:?} is {cid}, a CID of a codec or hash that is not supported")]
    ForeignEntry {
        /// The name, shortened.
        name: String,
        cid: String,
    },
    /// The bytes are not what the CID names.
    #[error("the bytes do not match {0}")]
    Mismatch(Cid),
    /// The bytes of the block are invalid for its codec.
    #[error("{cid} is malformed: {reason}")]
    Malformed {
        /// The block.
        cid: Cid,
        reason: String,
    },
    /// The block is well formed, but its type cannot be read here.
    #[error("{cid} is {what}, which cannot be read here")]
    Unsupported {
        /// The block.
        cid: Cid,
        what: &'static str,
    },
    /// A name that is not allowed in a directory.
    #[error("{name:?} cannot be a name in a directory: {reason}")]
    Name {
        /// The name, shortened.
        name: String,
        reason: &'static str,
    },
    /// A directory that has to be split over several blocks.
    #[error("a directory of {size_bytes} bytes; one block of it may have {limit_bytes}")]
    DirectoryTooLarge {
        /// Bytes of the block.
        size_bytes: usize,
        /// Bytes that are allowed.
        limit_bytes: usize,
    },
    /// A file larger than its reader allows.
    #[error("the file {cid} has {size_bytes} bytes, at most {limit_bytes} are allowed here")]
    FileTooLarge {
        /// The file.
        cid: Cid,
        /// The size that the file states.
        size_bytes: u64,
        /// Bytes that are allowed.
        limit_bytes: u64,
    },
    /// More blocks, bytes, levels or entries than the reader allows.
    #[error("{root} has more than {limit} {what}, which is not allowed here")]
    TooMuch {
        /// The root from which the reader started.
        root: Cid,
        /// What exceeds the limit, for instance `blocks`.
        what: &'static str,
        limit: u64,
    },
    /// A path that leads nowhere.
    #[error("{directory} has nothing called {name:?}")]
    NoSuchName {
        /// The directory, or the value, in which the path ends.
        directory: Cid,
        /// The missing part of the path, shortened.
        name: String,
    },
    /// A path that continues below something that is not a directory.
    #[error("{cid} is {what}, so there is nothing called {name:?} below it")]
    NotADirectory {
        /// The block to which the path leads.
        cid: Cid,
        what: &'static str,
        /// The part of the path that follows, shortened.
        name: String,
    },
    /// A path that ends inside a DAG-CBOR value, where no CID is.
    #[error("the path ends inside the value {0}; only its links can be requested")]
    InsideValue(Cid),
    /// The caller gave another block than the one that is wanted next.
    #[error("{0} is not the block that was expected next")]
    NotWanted(Cid),
    /// A CAR stream that does not follow its specification.
    #[error("not a CAR stream: {0}")]
    Car(String),
}

impl Error {
    pub(crate) fn name(name: &str, reason: &'static str) -> Self {
        Self::Name { name: shortened(name), reason }
    }

    pub(crate) fn malformed(cid: Cid, reason: impl Into<String>) -> Self {
        Self::Malformed { cid, reason: reason.into() }
    }
}

/// A name, shortened for an error message.
pub(crate) fn shortened(name: &str) -> String {
    name.chars().take(80).collect()
}
