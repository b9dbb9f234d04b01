//! Checks the certificate of an endorsement key against those of TPM makers.

use crate::{EndorsementKey, Error};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::time::Duration;
use x509_cert::{
    Certificate,
    der::{self, AnyRef, Decode, EncodeValue, Reader, SliceReader, oid::ObjectIdentifier},
    ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints},
};

/// `tcg-kp-EKCertificate`.
const ENDORSEMENT_USAGE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.23.133.8.1");
const INTEGER_TAG: u8 = 2;
/// Intel stores three.
const MAX_CHAIN_CERTIFICATES: u8 = 8;

/// Authorities that the verifier trusts to certify only genuine TPMs. One of them must have issued
/// the certificate, or the top of the chain that the TPM stores with it.
pub struct Makers(Vec<Certificate>);

impl Makers {
    /// # Errors
    /// If the text has no certificate, or a damaged one.
    pub fn from_pem(pem: &str) -> Result<Self, Error> {
        let mut all = Vec::new();
        for der in CertificateDer::pem_slice_iter(pem.as_bytes()) {
            let der = der.map_err(|_| Error::Makers("its PEM is damaged or cut short".into()))?;
            all.push(Certificate::from_der(&der).map_err(|it| Error::Makers(it.to_string()))?);
        }
        if all.is_empty() {
            return Err(Error::Makers("there is no line with BEGIN CERTIFICATE".into()));
        }
        Ok(Self(all))
    }

    /// Gives the name of the maker that has certified `key`. `now` counts from 1970.
    ///
    /// # Errors
    /// If none has.
    pub fn check(
        &self,
        key: &EndorsementKey,
        stored: &[u8],
        now: Duration,
    ) -> Result<String, Error> {
        let refuse = |reason: &str| Err(Error::Certificate(reason.into()));
        if stored.is_empty() {
            return refuse("is missing; its operator can save the maker's copy as tpm/ek.crt");
        }
        let damaged = |error| Error::Certificate(format!("cannot be read: {error}"));
        let (certificate, signed) = read(stored).map_err(damaged)?;
        let fields = &certificate.tbs_certificate;
        if fields.subject_public_key_info.subject_public_key.raw_bytes() != key.rsa {
            return refuse("belongs to another TPM");
        }
        let usage = fields.get::<ExtendedKeyUsage>().map_err(damaged)?;
        let has_usage = usage.is_some();
        if usage.is_some_and(|(_, usage)| !usage.0.contains(&ENDORSEMENT_USAGE)) {
            return refuse("was issued for another purpose");
        }
        let (from, until) = (fields.validity.not_before, fields.validity.not_after);
        if !is_current(&certificate, now) {
            return refuse(&format!("is valid only from {from} to {until}"));
        }
        let chain = stored_chain(stored);
        let (mut top, mut top_signed) = (&certificate, signed);
        for depth in 0..=MAX_CHAIN_CERTIFICATES {
            let is_issuer = |issuer: &Certificate| has_signed(issuer, top, top_signed) == Ok(true);
            let allows_depth =
                |maker: &Certificate| depth == 0 || may_issue(maker, depth) == Ok(true);
            if self.0.iter().any(|maker| is_issuer(maker) && allows_depth(maker)) {
                // The authorities below a maker also certify keys that belong to no TPM.
                if depth > 0 && !has_usage {
                    return refuse("does not say that it is for a TPM; give its direct issuer");
                }
                return Ok(top.tbs_certificate.issuer.to_string());
            }
            let next = chain.iter().find(|(issuer, _)| {
                is_current(issuer, now) && may_issue(issuer, depth) == Ok(true) && is_issuer(issuer)
            });
            let Some((issuer, issuer_signed)) = next else { break };
            (top, top_signed) = (issuer, *issuer_signed);
        }
        let issuer = &top.tbs_certificate.issuer;
        refuse(&format!("is signed by none of the given makers; it leads to the issuer '{issuer}'"))
    }
}

/// The readable certificates after the first. Zeros or ones may fill the end of an index.
fn stored_chain(mut stored: &[u8]) -> Vec<(Certificate, &[u8])> {
    let mut chain = Vec::new();
    for _ in 0..MAX_CHAIN_CERTIFICATES {
        let previous = SliceReader::new(stored).and_then(|mut reader| reader.tlv_bytes());
        let Ok(previous) = previous else { break };
        stored = &stored[previous.len()..];
        while let [0 | 0xff, rest @ ..] = stored {
            stored = rest;
        }
        chain.extend(read(stored).ok());
    }
    chain
}

fn is_current(certificate: &Certificate, now: Duration) -> bool {
    let validity = &certificate.tbs_certificate.validity;
    (validity.not_before.to_unix_duration()..=validity.not_after.to_unix_duration()).contains(&now)
}

/// Whether a certificate may head a chain with `depth` other authorities (RFC 5280, 6.1.4). Limits
/// on names are not checked, so they are refused.
fn may_issue(certificate: &Certificate, depth: u8) -> der::Result<bool> {
    let fields = &certificate.tbs_certificate;
    let Some((_, constraints)) = fields.get::<BasicConstraints>()? else { return Ok(false) };
    Ok(constraints.ca
        && constraints.path_len_constraint.is_none_or(|max| depth <= max)
        && fields.get::<KeyUsage>()?.is_none_or(|(_, usage)| usage.key_cert_sign())
        && fields.get::<NameConstraints>()?.is_none())
}

/// The certificate and its signed bytes. A TPM may store padding after it.
fn read(stored: &[u8]) -> der::Result<(Certificate, &[u8])> {
    let bytes = SliceReader::new(stored)?.tlv_bytes()?;
    let content = AnyRef::from_der(bytes)?.value();
    let signed = SliceReader::new(content)?.tlv_bytes()?;
    let fields = AnyRef::from_der(signed)?.value();
    let mut reader = SliceReader::new(fields)?;
    let (version, serial) = (reader.tlv_bytes()?, reader.tlv_bytes()?);
    // Some of Nuvoton's serial numbers have leading zeros, which DER forbids. No check needs the
    // number, so the parser gets a valid one.
    let mut valid = bytes.to_vec();
    if let [INTEGER_TAG, _, 0, ..] = serial {
        let headers = (bytes.len() - content.len()) + (signed.len() - fields.len());
        valid[headers + version.len() + 2] = 1;
    }
    Ok((Certificate::from_der(&valid)?, signed))
}

fn has_signed(maker: &Certificate, certificate: &Certificate, signed: &[u8]) -> der::Result<bool> {
    let key = &maker.tbs_certificate.subject_public_key_info;
    let (mut key_id, mut signature_id) = (Vec::new(), Vec::new());
    key.algorithm.encode_value(&mut key_id)?;
    certificate.tbs_certificate.signature.encode_value(&mut signature_id)?;
    let (key, signature) = (key.subject_public_key.raw_bytes(), certificate.signature.raw_bytes());
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    Ok(maker.tbs_certificate.subject == certificate.tbs_certificate.issuer
        && provider.signature_verification_algorithms.all.iter().any(|it| {
            *it.public_key_alg_id() == key_id[..]
                && *it.signature_alg_id() == signature_id[..]
                && it.verify_signature(key, signed, signature).is_ok()
        }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Signed with its own Ed25519 key. Its serial number has the bytes 0 and 1.
    const PADDED_SERIAL: &str = "\
        MIHUMIGHoAMCAQICAgABMAUGAytlcDAMMQowCAYDVQQDDAFtMB4XDTI2MTIyOTIwMDAyNVoXDTI3MDEwNzIwMDAy\
        NVowDDEKMAgGA1UEAwwBbTAqMAUGAytlcAMhAAmVmiRam6E67XJlqF2L+KIh7Y91PxHxmCGTpDMN8iaiow0wCzAJ\
        BgNVHRMEAjAAMAUGAytlcANBACoBPzVT8+8XkKT+TazxeG3TWFiBlKEtYV79XZ8TmCq8NI68KGCxGcIJ66HcNGMw\
        IJJ7CeVM0M4mBMiannkDEAI=";

    #[test]
    fn a_serial_number_may_have_leading_zeros() {
        let stored = data_encoding::BASE64.decode(PADDED_SERIAL.as_bytes()).unwrap();
        assert!(Certificate::from_der(&stored).is_err());
        let (certificate, signed) = read(&stored).unwrap();
        assert_eq!(has_signed(&certificate, &certificate, signed), Ok(true));
    }
}
