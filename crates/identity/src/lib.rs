//! Keys, signatures, canonical bytes, `Signed<T>`, and the verifiable random function.
//!
//! ```
//! let key = identity::SecretKey::from_seed([7; 32]); // Use random bytes for a real key.
//! let signature = key.sign(b"yes");
//! assert!(key.public().verify(b"yes", &signature));
//! assert!(!key.public().verify(b"no", &signature));
//! ```
//!
//! A node signs every statement as canonical bytes ([`canonical`]), together with a domain, a
//! version and the network for which it is meant ([`Signed`]). Signatures are Ed25519 under the
//! verification rule of ZIP-215 ([`PublicKey`]), so that a batch and a single check never disagree.

mod batch;
pub mod canonical;
mod digest;
mod error;
mod key;
mod sha256;
mod signed;
pub mod vrf;

pub use batch::Batch;
pub use digest::{Digest, Hasher, NetworkId};
pub use error::Error;
pub use key::{PublicKey, SecretKey, Signature};
pub use sha256::Sha256;
pub use signed::{Immediate, Sign, SignatureVerifier, Signed, Verified, signing_bytes};

#[doc(hidden)]
pub use signed::{Immediate as AtOnce, SignatureVerifier as Notary};
