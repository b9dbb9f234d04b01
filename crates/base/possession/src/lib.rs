//! Commits to data, and proves in zero knowledge that its holder still has it.
//!
//! [`commit`] splits the data into chunks, and gives each a hiding Pedersen vector commitment in
//! ristretto255. A verifier's challenge determines a random combination of all chunks. [`prove`] shows
//! that it can open the same combination of their commitments, and [`verify`] checks that. Decision 74
//! has the equations and their sources. Nobody has audited this implementation.
//!
//! The crate has no source of randomness. Its multi-scalar multiplications take variable time.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod commitment;
mod group;
mod layout;
mod proof;
mod threads;

pub use commitment::{Commitment, commit};
pub use layout::MAX_DATA_BYTES;
pub use proof::{prove, verify};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the data has {0} bytes, and a commitment covers at most {MAX_DATA_BYTES}")]
    TooLarge(u64),
    #[error("the data cannot be read: {0}")]
    Read(#[from] std::io::Error),
    #[error("the commitment does not have one valid point for each chunk")]
    InvalidCommitment,
    #[error("the data does not match the commitment")]
    OtherData,
    #[error("the response does not answer the challenge for this commitment")]
    InvalidProof,
}
