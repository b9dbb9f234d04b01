//! The errors of this crate: why consensus does not start or stops, and why it refuses a
//! transaction.

use identity::PublicKey;
use protocol::{CertificateError, Height, port::StreamError};
use std::path::PathBuf;

/// Why consensus does not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("consensus settings: {0}")]
    Settings(String),
    /// This key is not a validator. Other nodes follow the chain without this crate.
    #[error("{0} is not a validator of this network; it can follow, but not vote")]
    NotAValidator(PublicKey),
    /// The journal of earlier votes is missing.
    #[error(
        "the journal of this validator's votes is missing from {dir}: voting again under this key \
         could contradict what it voted before, so it does not vote. Bring the directory back; or \
         start a new node with a new key, in an empty directory, and have it admitted (polity \
         invite --mine; if no other machine of yours is left: polity up --owner-key FILE)"
    )]
    JournalMissing {
        /// Where the journal should be.
        dir: PathBuf,
    },
    /// This validator started in a later epoch before.
    #[error("this validator voted in epoch {started}; it cannot vote in epoch {epoch} again")]
    LaterEpoch { started: u64, epoch: u64 },
    /// This validator started the same epoch after another block, which a recovery has left out.
    #[error(
        "this validator has voted in epoch {0} of a ledger that the network has given up, and its new \
         votes would contradict those. Start a node with a new key (polity up --owner-key FILE), and \
         let it replace this validator"
    )]
    OtherBranch(u64),
    /// The journal cannot be read or written.
    #[error("the journal at {path} cannot be used: {source}")]
    Journal { path: PathBuf, source: std::io::Error },
    /// The streams to other validators are not available.
    #[error(transparent)]
    Streams(#[from] StreamError),
    /// A certificate is invalid.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The certificate belongs to another block.
    #[error("the certificate does not belong to block {0}")]
    OtherBlock(Height),
    /// The engine stopped by itself. This node no longer votes.
    #[error("consensus stopped: {0}")]
    Stopped(String),
}

/// Why a transaction was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The mempool is full.
    #[error("{txs} transactions of {bytes} bytes are waiting already; try again later")]
    Full { txs: usize, bytes: usize },
    /// The transaction does not apply to the current ledger.
    #[error("refused: {0}")]
    Refused(String),
    #[error("consensus has stopped")]
    Closed,
}
