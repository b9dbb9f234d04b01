//! The reasons for which a proof is refused, with their stable codes.

use identity::NetworkId;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidProof {
    #[error("this is not an intact file from 'polity proof': {0}; get a new copy")]
    Damaged(&'static str),
    #[error("this version of Polity cannot read the file; try a newer one")]
    Unsupported,
    #[error("the proof is from network {found}, not from the pinned {pinned}")]
    ForeignNetwork { pinned: NetworkId, found: NetworkId },
    /// A signature, a hash or an equation does not hold.
    #[error("the proof is forged: {0}")]
    Forged(String),
    #[error("only {signers} of {voters} voters have signed, which is not a majority")]
    NoMajority { signers: usize, voters: usize },
    #[error("the proof does not answer your challenge, so it may be an old one; ask for a new one")]
    WrongChallenge,
    #[error("this is not a proof of possession for your commitment")]
    WrongCommitment,
    #[error("the data does not match the commitment")]
    WrongData,
}

impl InvalidProof {
    /// The code in JSON. Existing codes never change.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Damaged(_) => "damaged",
            Self::Unsupported => "unsupported",
            Self::ForeignNetwork { .. } => "foreign_network",
            Self::Forged(_) => "forged",
            Self::NoMajority { .. } => "no_majority",
            Self::WrongChallenge => "wrong_challenge",
            Self::WrongCommitment => "wrong_commitment",
            Self::WrongData => "wrong_data",
        }
    }

    pub fn forged(reason: impl ToString) -> Self {
        Self::Forged(reason.to_string())
    }
}
