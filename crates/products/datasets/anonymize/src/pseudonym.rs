//! Replaces identifiers by keyed hashes.

use crate::Error;

pub(crate) const MIN_SECRET_CHARS: usize = 20;
/// Users join tables by their pseudonyms, so this text and the format never change.
const CONTEXT: &str = "polity anonymize pseudonym 1";

pub(crate) struct PseudonymKey([u8; 32]);

impl PseudonymKey {
    pub(crate) fn new(secret: &str) -> Result<Self, Error> {
        if secret.chars().count() < MIN_SECRET_CHARS {
            return Err(Error::WeakSecret);
        }
        Ok(Self(blake3::derive_key(CONTEXT, secret.as_bytes())))
    }

    /// Has 96 bits, and begins with a letter so that no spreadsheet reads it as a number.
    pub(crate) fn pseudonym(&self, category: &str) -> String {
        let hash = blake3::keyed_hash(&self.0, category.as_bytes());
        ["p", &hash.to_hex()[..24]].concat()
    }
}
