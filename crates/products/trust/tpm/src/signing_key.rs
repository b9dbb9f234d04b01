//! The key with which a TPM signs quotes, and the verification of a quote.

use crate::{
    Error,
    structures::{Reader, SHA256_ID, sha256},
};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The registers in a quote: those that only a reboot resets, except 10, which Linux keeps extending.
pub const PCRS: [u8; 15] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 13, 14, 15];
/// The same as a `TPML_PCR_SELECTION`: one bank, and a bitmap of three bytes.
const SELECTION: [&[u8]; 3] = [&[0, 0, 0, 1], &SHA256_ID, &[3, 0xff, 0xfb, 0]];
/// `fixedTPM`, `fixedParent`, `sensitiveDataOrigin`, `userWithAuth`, `noDA`, `restricted` and `sign`.
/// Without `restricted`, the key would also sign a quote that the TPM did not make.
pub(crate) const ATTRIBUTES: u32 = 0x0005_0472;
const ECC: [u8; 2] = [0, 0x23];
/// No cipher, ECDSA with SHA-256, NIST P-256, no key derivation.
const PARAMETERS: [u8; 10] = [0, 0x10, 0, 0x18, 0, 0x0b, 0, 3, 0, 0x10];
/// `TPM_GENERATED_VALUE` and `TPM_ST_ATTEST_QUOTE`.
const QUOTE_START: [&[u8]; 2] = [b"\xffTCG", &[0x80, 0x18]];
const CLOCK_AND_FIRMWARE_BYTES: usize = 17 + 8;

/// The SHA-256 bank, by register.
pub type BootValues = BTreeMap<u8, [u8; 32]>;

/// A quote that nobody has verified yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BootQuote {
    /// A `TPMS_ATTEST`.
    #[serde(with = "serde_bytes")]
    pub statement: Vec<u8>,
    /// ECDSA, in DER.
    #[serde(with = "serde_bytes")]
    pub signature: Vec<u8>,
    /// The contents of [`PCRS`], in order.
    #[serde(with = "serde_bytes")]
    pub values: Vec<u8>,
}

/// A key with the right attributes. They are only a claim until its TPM has activated a credential.
#[derive(Debug)]
pub struct SigningKey {
    /// The digest of the key and its attributes, by which a credential names it.
    pub(crate) name: Vec<u8>,
    point: Vec<u8>,
}

impl SigningKey {
    /// Reads a `TPM2B_PUBLIC`. `holder` is as in [`crate::Tpm::new`].
    ///
    /// # Errors
    /// If the key has other attributes, or another holder.
    pub fn parse(public: &[u8], holder: &[u8; 32]) -> Result<Self, Error> {
        let (key, policy) = Self::read(public).ok_or(Error::SigningKey)?;
        if policy == holder { Ok(key) } else { Err(Error::ForeignKey) }
    }

    fn read(public: &[u8]) -> Option<(Self, &[u8])> {
        let area = Reader(public).last_sized()?;
        let mut reader = Reader(area);
        reader.require(&[&ECC, &SHA256_ID, &ATTRIBUTES.to_be_bytes()])?;
        let policy = reader.sized()?;
        reader.require(&[&PARAMETERS])?;
        let mut point = vec![4];
        for coordinate in [reader.sized()?, reader.last_sized()?] {
            // Some TPMs leave out leading zeros.
            point.extend([0; 32].get(coordinate.len()..)?);
            point.extend(coordinate);
        }
        Some((Self { name: [&SHA256_ID[..], &sha256(area)].concat(), point }, policy))
    }

    /// Gives the boot values that a quote proves.
    ///
    /// # Errors
    /// Unless this key signed exactly these values for this challenge.
    pub fn verify(&self, quote: &BootQuote, challenge: &[u8; 32]) -> Result<BootValues, Error> {
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &self.point);
        key.verify(&quote.statement, &quote.signature).map_err(|_| Error::Signature)?;
        let (answered, digest) = read_statement(&quote.statement).ok_or(Error::Values)?;
        if answered != challenge {
            return Err(Error::Replayed);
        }
        if quote.values.len() != PCRS.len() * 32 || digest != sha256(&quote.values) {
            return Err(Error::Values);
        }
        Ok(PCRS.into_iter().zip(quote.values.as_chunks::<32>().0.iter().copied()).collect())
    }
}

/// The challenge, and the digest of the values.
fn read_statement(statement: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut reader = Reader(statement);
    reader.require(&QUOTE_START)?;
    let (_signer, challenge) = (reader.sized()?, reader.sized()?);
    reader.take(CLOCK_AND_FIRMWARE_BYTES)?;
    reader.require(&SELECTION)?;
    Some((challenge, reader.last_sized()?))
}
