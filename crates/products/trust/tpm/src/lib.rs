//! Asks a machine's TPM for quotes of its boot values, and checks the quotes of others.
//!
//! Only [`Tpm`] needs a TPM 2.0 and `tpm2-tools`. A verifier accepts an [`EndorsementKey`] by its
//! fingerprint or through [`Makers`], and sends a credential to learn that the same TPM holds a
//! [`SigningKey`]. That key then verifies each [`BootQuote`].

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod device;
mod endorsement_key;
mod makers;
mod signing_key;
mod structures;

pub use device::{Identity, Tpm};
pub use endorsement_key::EndorsementKey;
pub use makers::Makers;
pub use signing_key::{BootQuote, BootValues, PCRS, SigningKey};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "tpm2-tools is not installed; install version 5.4 or later (Debian, Ubuntu: apt-get install tpm2-tools)"
    )]
    NoTools,
    #[error(
        "no TPM answers at {0}; turn the TPM on in the firmware, and give the node access to it (the group tss, and for the service the drop-in tpm.conf)"
    )]
    NoTpm(String),
    #[error("the TPM did not finish {0} in time")]
    Timeout(String),
    #[error("tpm2 {tool} failed: {message}")]
    Tool { tool: String, message: String },
    #[error("tpm2-tools cannot run: {0}")]
    Io(#[from] std::io::Error),
    #[error("the endorsement key is not the standard RSA 2048 key of a TPM")]
    EndorsementKey,
    #[error("the signing key is not a restricted P-256 key that cannot leave its TPM")]
    SigningKey,
    #[error("the signing key was created for another node or network")]
    ForeignKey,
    #[error("the credential is malformed")]
    Credential,
    #[error("the enrolled TPM did not sign the quote")]
    Signature,
    #[error("the quote answers another request")]
    Replayed,
    #[error("the quote does not cover the SHA-256 boot values that came with it")]
    Values,
    #[error("a maker's certificate cannot be read: {0}")]
    Makers(String),
    #[error("the TPM's certificate {0}")]
    Certificate(String),
}
