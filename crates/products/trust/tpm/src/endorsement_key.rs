//! The key that identifies a TPM, and credentials that only this TPM can open.

use crate::{
    Error, SigningKey,
    structures::{Reader, SHA256_ID, sha256, sized},
};
use aws_lc_rs::{
    cipher::{AES_128, EncryptingKey, EncryptionContext, UnboundCipherKey},
    error::Unspecified,
    hmac,
    rsa::{OAEP_SHA256_MGF1SHA256, OaepPublicEncryptingKey, PublicEncryptingKey},
};

// Template L-1 of the TCG EK Credential Profile. With a single template, a TPM has a single fingerprint.
const RSA: [u8; 2] = [0, 1];
const ATTRIBUTES: u32 = 0x0003_00b2;
/// AES-128 in CFB mode, no scheme, 2,048 bits, the default exponent.
const PARAMETERS: [u8; 14] = [0, 6, 0, 0x80, 0, 0x43, 0, 0x10, 8, 0, 0, 0, 0, 0];
const MODULUS_BYTES: usize = 256;
/// What precedes the `RSAPublicKey` in a `SubjectPublicKeyInfo` (RFC 3279).
const INFO_START: &[u8] =
    b"\x30\x82\x01\x22\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00\x03\x82\x01\x0f\x00";
/// An `RSAPublicKey`, before and after its modulus.
const KEY_START: &[u8] = b"\x30\x82\x01\x0a\x02\x82\x01\x01\x00";
const KEY_END: &[u8] = b"\x02\x03\x01\x00\x01";
/// The magic number and version of a credential file of `tpm2-tools`.
const FILE_START: [u8; 8] = [0xba, 0xdc, 0xc0, 0xde, 0, 0, 0, 1];
/// An HMAC and a secret, each with its size.
const CREDENTIAL_BYTES: usize = 2 * (2 + 32);

#[derive(Debug)]
pub struct EndorsementKey {
    /// An `RSAPublicKey` in DER.
    pub(crate) rsa: Vec<u8>,
}

impl EndorsementKey {
    /// Reads a `TPM2B_PUBLIC`.
    ///
    /// # Errors
    /// If it has another template.
    pub fn parse(public: &[u8]) -> Result<Self, Error> {
        let modulus = read_modulus(public).ok_or(Error::EndorsementKey)?;
        Ok(Self { rsa: [KEY_START, modulus, KEY_END].concat() })
    }

    /// The SHA-256 of the `SubjectPublicKeyInfo`.
    pub fn fingerprint(&self) -> [u8; 32] {
        sha256(&[INFO_START, &self.rsa].concat())
    }

    /// Encrypts a secret, which this TPM reveals only if it also holds `key`. This is
    /// `TPM2_MakeCredential`, from "Credential Protection" in part 1 of the TPM 2.0 Library.
    ///
    /// # Errors
    /// If the modulus is invalid.
    pub fn credential(&self, key: &SigningKey, secret: &[u8; 32]) -> Result<Vec<u8>, Error> {
        self.protect(&key.name, secret).map_err(|Unspecified| Error::EndorsementKey)
    }

    fn protect(&self, name: &[u8], secret: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let (mut seed, mut buffer) = ([0; 32], [0; MODULUS_BYTES]);
        aws_lc_rs::rand::fill(&mut seed)?;
        let rsa = PublicEncryptingKey::from_der(&[INFO_START, &self.rsa].concat())?;
        let (rsa, label) = (OaepPublicEncryptingKey::new(rsa)?, Some(&b"IDENTITY\0"[..]));
        let sealed_seed = rsa.encrypt(&OAEP_SHA256_MGF1SHA256, &seed, &mut buffer, label)?;
        let cipher = UnboundCipherKey::new(&AES_128, &derive(&seed, b"STORAGE\0", name, 128))?;
        let (mut sealed, iv) = (sized(secret), EncryptionContext::Iv128([0; 16].into()));
        EncryptingKey::cfb128(cipher)?.less_safe_encrypt(&mut sealed, iv)?;
        let integrity = mac(&derive(&seed, b"INTEGRITY\0", &[], 256), &[&sealed, name]);
        let object = [sized(integrity.as_ref()), sealed].concat();
        Ok([FILE_START.to_vec(), sized(&object), sized(sealed_seed)].concat())
    }
}

/// Whether a file has exactly the layout of our credentials. `tpm2-tools` does not check its sizes.
pub(crate) fn is_credential(file: &[u8]) -> bool {
    let mut reader = Reader(file);
    reader.require(&[&FILE_START]).is_some()
        && reader.sized().is_some_and(|object| object.len() == CREDENTIAL_BYTES)
        && reader.last_sized().is_some_and(|seed| seed.len() == MODULUS_BYTES)
}

fn read_modulus(public: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader(Reader(public).last_sized()?);
    reader.require(&[&RSA, &SHA256_ID, &ATTRIBUTES.to_be_bytes()])?;
    let _policy = reader.sized()?;
    reader.require(&[&PARAMETERS])?;
    reader.last_sized().filter(|modulus| modulus.len() == MODULUS_BYTES)
}

/// `KDFa`, for up to 256 bits.
fn derive(seed: &[u8], label: &[u8], context: &[u8], bits: u32) -> Vec<u8> {
    let block = mac(seed, &[&1_u32.to_be_bytes(), label, context, &bits.to_be_bytes()]);
    block.as_ref()[..bits as usize / 8].to_vec()
}

fn mac(key: &[u8], parts: &[&[u8]]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), &parts.concat())
}
