//! The commitment to data, and the proof that somebody still has that data.

use super::{InvalidProof, check_challenge};
use identity::Digest;
use serde::{Deserialize, Serialize};

/// Names neither the data's CID nor its holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DataCommitment {
    /// The size of the data with its names and its padding.
    pub size_bytes: u64,
    #[serde(with = "serde_bytes")]
    pub points: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PossessionProof {
    /// The id of the commitment. The verifier brings the commitment itself.
    pub commitment: Digest,
    pub challenge: Digest,
    #[serde(with = "serde_bytes")]
    pub response: Vec<u8>,
}

impl DataCommitment {
    pub fn id(&self) -> Digest {
        Digest::of("polity data commitment", &[&self.size_bytes.to_be_bytes(), &self.points])
    }
}

impl PossessionProof {
    /// Checks what the proof claims to answer, but not its response.
    ///
    /// # Errors
    /// [`InvalidProof::WrongCommitment`] and [`InvalidProof::WrongChallenge`].
    pub fn check_subject(
        &self,
        commitment: &DataCommitment,
        challenge: Digest,
    ) -> Result<(), InvalidProof> {
        if self.commitment != commitment.id() {
            return Err(InvalidProof::WrongCommitment);
        }
        check_challenge(Some(self.challenge), Some(challenge))
    }
}
