//! The reasons for which a receipt is refused.

use crate::{Error, TaskIndex, encoding::checksummed_file::FileError};
use identity::{NetworkId, PublicKey};

/// Why a receipt was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// The bytes are not a receipt file, or the file is cut short or changed.
    #[error("not an intact receipt file: {0}")]
    Damaged(&'static str),
    /// The genesis inside is not the pinned one.
    #[error("the receipt is from network {found}, not from the pinned {pinned}")]
    OtherNetwork {
        /// The network that the reader pins.
        pinned: NetworkId,
        /// The network of the file.
        found: NetworkId,
    },
    /// The task table is not the job's.
    #[error("the task table is not the one that the job was signed with")]
    Table,
    /// The executors of a task in a standing order ran another one than that in the file.
    #[error("task {0} is not the one that its executors ran")]
    Addition(TaskIndex),
    /// A segment is missing, out of order, or began with another state than its predecessor left.
    #[error("the segment with index {0} does not continue from its task's previous checkpoint")]
    Segment(TaskIndex),
    /// The home did not sign the seal, or the seal covers other content.
    #[error("the receipt is not sealed by the job's home")]
    Seal,
    /// A part belongs to another job.
    #[error("part {0} belongs to another job")]
    OtherJob(usize),
    /// A task is settled twice, or both settled and unsettled, or not mentioned.
    #[error("task {0} is mentioned twice or not at all")]
    Coverage(TaskIndex),
    /// The outcome of a task is missing, or not the one that was agreed on.
    #[error("task {0}: the outcome is not the one that was agreed on")]
    Outcome(TaskIndex),
    /// An executor or the submitter has no voucher in the file.
    #[error("nothing in the file shows who owns {0}")]
    Unvouched(PublicKey),
    /// Fewer owners than the job asks for.
    #[error("task {0}: its executors belong to too few different owners")]
    Owners(TaskIndex),
    /// The file contains an item that nothing refers to.
    #[error("the file holds a voucher or statement that nothing refers to")]
    Surplus,
    /// The receipt claims a disagreement that its signed statements do not show.
    #[error("task {0}: no two reveals in the file disagree")]
    NoDissent(TaskIndex),
    /// The receipt claims a verdict that the validators' signatures in the file do not show.
    #[error("task {0}: the verdict that it rests on is not in the file")]
    NoVerdict(TaskIndex),
    /// A part of the receipt is invalid.
    #[error("{0}")]
    Part(#[from] Error),
}

impl From<FileError> for ReceiptError {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Format(reason) => Self::Damaged(reason),
            FileError::Content(error) => Self::Part(error.into()),
        }
    }
}
