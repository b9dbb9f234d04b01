//! Errors of reading and checking messages, documents and proofs.

use crate::{AgreementError, CertificateError, Height, merkle::ProofError};
use identity::{NetworkId, PublicKey};

/// Why a message, document or proof was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An encoding, key or signature is wrong.
    #[error(transparent)]
    Identity(#[from] identity::Error),
    #[error(transparent)]
    Content(#[from] objects::Error),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error(transparent)]
    Proof(#[from] ProofError),
    #[error(transparent)]
    Agreement(#[from] AgreementError),
    /// A field has an invalid value.
    #[error("{noun}: {reason}")]
    Invalid {
        /// The kind of document, for instance `job`.
        noun: &'static str,
        reason: String,
    },
    /// A statement was signed for another network.
    #[error("meant for network {got}, this is {expected}")]
    ForeignNetwork { expected: NetworkId, got: NetworkId },
    /// The beacon of a header does not follow from its proposer's proof.
    #[error("block {height}: the beacon is not what …{} must contribute", .proposer.short())]
    Beacon { height: Height, proposer: PublicKey },
}

impl Error {
    pub(crate) fn invalid(noun: &'static str, reason: impl Into<String>) -> Self {
        Self::Invalid { noun, reason: reason.into() }
    }
}
