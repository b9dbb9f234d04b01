//! The files of `polity proof`, which anybody can verify offline.
//!
//! A [`NameProof`] is one node's word, and a [`LogProof`] one owner's. Both show with
//! [`ProvenMembers`] whose nodes signed them. A [`PossessionProof`] needs nobody's word, and the
//! crate `possession` checks it. Each proof can answer a challenge: 32 random bytes that its
//! verifier chose.
//!
//! A [`KeyProof`] is the word of the validators.

mod error;
mod key;
mod log;
mod members;
mod name;
mod possession;
pub mod state_hash;
mod trie_path;

pub use self::possession::{DataCommitment, PossessionProof};
pub use error::InvalidProof;
pub use key::{ChallengeAnswer, ChallengePath, Freshness, KeyPath, KeyProof, Refreshed, TablePath};
pub use log::{LogProof, LogRange, LogReply, LogRequest, LogStatement, MAX_LOG_ENTRIES};
pub use members::{CheckedMembers, ProvenMembers};
pub use name::{CatalogPath, CatalogStatement, NameProof};
pub use trie_path::TriePath;

use crate::encoding::checksummed_file::{self, FileError};
use identity::Digest;
use serde::{Deserialize, Serialize};

/// The last byte is the version of the format.
const MAGIC: &[u8; 8] = b"POLITYP1";
/// The largest file is the commitment to 1 TiB, with 33 MiB.
pub const MAX_PROOF_BYTES: usize = 64 << 20;

/// The content of a file. Nothing in it is checked yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ProofFile {
    Name(Box<NameProof>),
    Log(Box<LogProof>),
    Commitment(DataCommitment),
    Possession(PossessionProof),
    Key(Box<KeyProof>),
}

impl ProofFile {
    /// Whether the bytes begin like a file of any version.
    pub fn has_magic(bytes: &[u8]) -> bool {
        bytes.starts_with(&MAGIC[..7])
    }

    /// The bytes of the file: magic, canonical bytes, SHA-256 of both.
    pub fn encode(&self) -> Vec<u8> {
        checksummed_file::encode(MAGIC, self)
    }

    /// # Errors
    /// [`InvalidProof::Damaged`] and [`InvalidProof::Unsupported`].
    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidProof> {
        if Self::has_magic(bytes) && bytes.get(7).is_some_and(|version| *version != MAGIC[7]) {
            return Err(InvalidProof::Unsupported);
        }
        checksummed_file::decode(MAGIC, bytes, MAX_PROOF_BYTES).map_err(|error| match error {
            FileError::Format(reason) => InvalidProof::Damaged(reason),
            FileError::Content(_) => InvalidProof::Unsupported,
        })
    }
}

/// Checks that a proof answers the verifier's challenge, if the verifier has one.
fn check_challenge(answered: Option<Digest>, wanted: Option<Digest>) -> Result<(), InvalidProof> {
    if wanted.is_none() || answered == wanted { Ok(()) } else { Err(InvalidProof::WrongChallenge) }
}
