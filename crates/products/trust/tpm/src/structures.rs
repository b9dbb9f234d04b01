//! Reads and writes the big-endian structures of the TPM 2.0 Library, part 2.

use aws_lc_rs::digest::{SHA256, digest};

/// `TPM_ALG_SHA256`.
pub(crate) const SHA256_ID: [u8; 2] = [0, 0x0b];

pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    /// Reads fields that must have exactly these values.
    pub(crate) fn require(&mut self, fields: &[&[u8]]) -> Option<()> {
        fields.iter().all(|field| self.take(field.len()) == Some(*field)).then_some(())
    }

    /// Reads a `TPM2B`: a length, and that many bytes.
    pub(crate) fn sized(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(length.into())
    }

    /// Reads a `TPM2B` that ends the structure.
    pub(crate) fn last_sized(mut self) -> Option<&'a [u8]> {
        self.sized().filter(|_| self.0.is_empty())
    }
}

/// Writes a `TPM2B`.
pub(crate) fn sized(bytes: &[u8]) -> Vec<u8> {
    let length = u16::try_from(bytes.len()).expect("no field of a credential exceeds 256 bytes");
    [&length.to_be_bytes(), bytes].concat()
}

pub(crate) fn sha256(bytes: &[u8]) -> [u8; 32] {
    digest(&SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes")
}
