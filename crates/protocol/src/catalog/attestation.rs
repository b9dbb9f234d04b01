//! A request that a program has signed with a key of its own, as a transaction of the ledger.

use crate::{Error, Time, limits, printable};
use bytes::Bytes;
use identity::{Digest, NetworkId, Sign, SignatureVerifier, Signed};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The longest key or signature: those of ECDSA P-256 in DER have 91 and 72 bytes.
const KEY_BYTES: usize = 128;

/// What an attested request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AttestationType {
    SnapshotCreate,
    SnapshotDelete,
    ImageCreate,
    Job,
}

impl AttestationType {
    const ALL: [Self; 4] =
        [Self::SnapshotCreate, Self::SnapshotDelete, Self::ImageCreate, Self::Job];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::SnapshotCreate => "snapshot_create",
            Self::SnapshotDelete => "snapshot_delete",
            Self::ImageCreate => "image_create",
            Self::Job => "job",
        }
    }
}

impl fmt::Display for AttestationType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for AttestationType {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::ALL.into_iter().find(|known| known.as_str() == text).ok_or_else(|| {
            let shown = printable(text, 80);
            let all = Self::ALL.map(Self::as_str).join(", ");
            Error::invalid("type", format!("'{shown}' is not one of {all}"))
        })
    }
}

/// A node's word that it has checked a request against a key for which its owner vouches. Signed by
/// that node. Validators do not check the inner signature, but everybody who reads the block can.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attestation {
    #[serde(rename = "type")]
    pub request_type: AttestationType,
    /// A JSON object in its canonical form.
    pub payload: String,
    /// The program's key, as a `SubjectPublicKeyInfo` in DER.
    pub key: Bytes,
    /// The program's signature over [`Self::signed_text`].
    pub signature: Bytes,
    pub issued: Time,
}

impl Sign for Attestation {
    const DOMAIN: &'static str = "attestation";
}

impl Attestation {
    /// How long after `issued` the ledger takes an attestation, and knows that it has.
    pub const LIFETIME_MS: u64 = 3_600_000;

    /// What the program signs. The type and the network are part of it, or the signature for a new
    /// snapshot would also delete it.
    pub fn signed_text(&self, network: NetworkId) -> String {
        let Self { request_type, payload, .. } = self;
        format!(r#"{{"network":"{network}","payload":{payload},"type":"{request_type}"}}"#)
    }

    /// Identifies the request. The signature is not part of it, because ECDSA lets anybody derive a
    /// second valid one.
    pub fn request_id(&self, network: NetworkId) -> Digest {
        Digest::of("polity attested request", &[self.signed_text(network).as_bytes()])
    }

    /// Checks the sizes, and the signature of the node.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check_by(
        signed: &Signed<Self>,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<(), Error> {
        let Self { payload, key, signature, .. } = &signed.payload;
        if payload.len() > limits::ATTESTED_BYTES || key.len().max(signature.len()) > KEY_BYTES {
            return Err(Error::invalid("attestation", "its payload, key or signature is too long"));
        }
        Ok(verifier.see(signed, network)?)
    }
}
