//! The key that encrypts everything in one tier.

use aws_lc_rs::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use protocol::port::ArchiveError;
use zeroize::Zeroizing;

/// The secret from which each object of a tier gets its own key.
#[derive(Clone)]
pub struct TierKey(Zeroizing<[u8; 32]>);

impl TierKey {
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// # Errors
    /// If the text is not 64 hexadecimal digits.
    pub fn parse(text: &str) -> Result<Self, ArchiveError> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok().map(Zeroizing::new);
        let bytes = bytes.and_then(|bytes| bytes[..].try_into().ok());
        bytes.map(Self::from_bytes).ok_or_else(|| {
            ArchiveError::Refused(
                "The key of a tier has 64 hexadecimal digits. Give the key file that `polity \
                 storage tier add` wrote."
                    .into(),
            )
        })
    }

    /// Identifies the key without revealing it.
    pub fn id(&self) -> String {
        HEXLOWER.encode(&self.fingerprint())
    }

    pub(crate) fn fingerprint(&self) -> [u8; 8] {
        let hash = blake3::derive_key("polity tier 1 key id", &*self.0);
        *hash.first_chunk().expect("a hash has 32 bytes")
    }

    /// The cipher depends on the name, so that no object can stand in for another.
    pub(crate) fn cipher(&self, name: &str) -> LessSafeKey {
        let material = Zeroizing::new([&self.0[..], name.as_bytes()].concat());
        let key = Zeroizing::new(blake3::derive_key("polity tier 1 object", &material));
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &*key).expect("the key has 32 bytes"))
    }
}
