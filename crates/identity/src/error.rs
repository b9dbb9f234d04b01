//! Errors of keys, digests, signatures and encodings.

/// Why a key, a digest, a signature or an encoding was refused.
#[derive(Debug, thiserror::Error, Clone, PartialEq, Eq)]
pub enum Error {
    /// The text or the bytes are not a key.
    #[error("not a key: {0}; a key looks like z6Mk… (did:key, Ed25519)")]
    Key(String),
    /// The text or the bytes are not a digest.
    #[error("not a digest: {0}; a digest is 52 characters of base32 (a-z, 2-7)")]
    Digest(String),
    /// The signature is not valid for these bytes, this key, this domain and this network.
    #[error("the signature of {by} over this {domain} is not valid for this network")]
    Signature {
        /// Domain of the statement, for instance `job`.
        domain: &'static str,
        /// The alleged signer.
        by: String,
    },
    /// The bytes are not DAG-CBOR, or not a value of the expected type.
    #[error("cannot be decoded: {0}")]
    Decode(String),
    /// The bytes decode, but they are not the canonical encoding of the value.
    #[error("not in canonical form: the same value has other, canonical bytes")]
    NotCanonical,
    /// More bytes than the reader allows.
    #[error("{size_bytes} bytes, at most {limit_bytes} are allowed here")]
    TooLarge {
        /// Bytes that arrived.
        size_bytes: usize,
        /// Bytes that are allowed.
        limit_bytes: usize,
    },
    /// The proof of the verifiable random function is invalid.
    #[error("the proof of the verifiable random function is invalid")]
    Vrf,
}
