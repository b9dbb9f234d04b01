//! Signed statements. The signature also covers the kind of the statement and its network.

use crate::{Batch, Error, NetworkId, PublicKey, SecretKey, Signature, canonical};
use serde::{Deserialize, Serialize};
use std::ops::Deref;

/// A payload that can be signed. Because of the domain and the version, a signature over one kind
/// of statement is not valid for another kind.
pub trait Sign: Serialize {
    /// What kind of statement this is, in lower case, for instance `job`.
    const DOMAIN: &'static str;
    /// The version of the payload's encoding.
    const VERSION: u8 = 1;
}

/// The bytes that are signed for a statement:
/// `"polity" ‖ len(domain) ‖ domain ‖ version ‖ network ‖ canonical payload`.
pub fn signing_bytes<T: Sign>(payload: &T, network: NetworkId) -> Vec<u8> {
    let length = u8::try_from(T::DOMAIN.len()).expect("a domain has at most 255 bytes");
    let (domain, payload) = (T::DOMAIN.as_bytes(), canonical::encode(payload));
    [&b"polity"[..], &[length], domain, &[T::VERSION], network.0.as_bytes(), &payload].concat()
}

/// A payload with a signature that is not checked yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Signed<T> {
    pub payload: T,
    /// The alleged signer.
    pub by: PublicKey,
    /// The signature over [`signing_bytes`].
    pub signature: Signature,
}

impl<T: Sign> Signed<T> {
    /// Signs `payload` for `network`.
    pub fn new(payload: T, network: NetworkId, key: &SecretKey) -> Self {
        let signature = key.sign(&signing_bytes(&payload, network));
        Self { payload, by: key.public(), signature }
    }

    /// Checks the signature.
    ///
    /// # Errors
    /// [`Error::Signature`] if it is not valid for this network.
    pub fn verify(self, network: NetworkId) -> Result<Verified<T>, Error> {
        self.check(network)?;
        Ok(Verified(self))
    }

    /// Checks the signature without taking the statement.
    ///
    /// # Errors
    /// [`Error::Signature`] if it is not valid for this network.
    pub fn check(&self, network: NetworkId) -> Result<(), Error> {
        if self.by.verify(&signing_bytes(&self.payload, network), &self.signature) {
            Ok(())
        } else {
            Err(Error::Signature { domain: T::DOMAIN, by: self.by.to_string() })
        }
    }
}

/// Checks the signatures of a message during its validation: each immediately, or later all of them
/// together.
pub trait SignatureVerifier {
    /// Checks the signature of a statement, or keeps it for a later check.
    ///
    /// # Errors
    /// [`Error::Signature`] if the signature was checked and is not valid for this network.
    fn see<T: Sign>(&mut self, statement: &Signed<T>, network: NetworkId) -> Result<(), Error>;
}

/// Checks every signature immediately.
pub struct Immediate;

impl SignatureVerifier for Immediate {
    fn see<T: Sign>(&mut self, statement: &Signed<T>, network: NetworkId) -> Result<(), Error> {
        statement.check(network)
    }
}

impl SignatureVerifier for Batch {
    fn see<T: Sign>(&mut self, statement: &Signed<T>, network: NetworkId) -> Result<(), Error> {
        self.add(&statement.by, &signing_bytes(&statement.payload, network), &statement.signature);
        Ok(())
    }
}

/// A statement whose signature was checked. [`Signed::verify`] is the only way to make one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified<T>(Signed<T>);

impl<T> Verified<T> {
    /// The signer.
    pub fn by(&self) -> PublicKey {
        self.0.by
    }
}

impl<T> Deref for Verified<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.0.payload
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Digest;

    #[derive(Serialize, Deserialize, Clone)]
    struct Statement(String);
    impl Sign for Statement {
        const DOMAIN: &'static str = "word";
    }
    #[derive(Serialize, Deserialize)]
    struct OtherStatement(String);
    impl Sign for OtherStatement {
        const DOMAIN: &'static str = "oath";
    }

    #[test]
    fn a_statement_is_valid_in_its_network_and_domain_only() {
        let key = SecretKey::from_seed([7; 32]);
        let here = NetworkId(Digest([1; 32]));
        let there = NetworkId(Digest([2; 32]));
        let statement = Signed::new(Statement("yes".into()), here, &key);
        assert!(statement.clone().verify(here).is_ok());
        assert!(statement.clone().verify(there).is_err());
        let other_statement = Signed {
            payload: OtherStatement("yes".into()),
            by: statement.by,
            signature: statement.signature,
        };
        assert!(other_statement.verify(here).is_err());
        let mut other = statement;
        other.payload.0 = "no".into();
        assert!(other.verify(here).is_err());
    }
}
