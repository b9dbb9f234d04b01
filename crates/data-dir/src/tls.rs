//! TLS for the API beyond loopback: the certificate authority of an owner, and clients that trust
//! one.
//!
//! The authority's key is derived from the owner's key. So every machine of the owner has the same
//! one without a further secret, and only a scheduled rotation passes it on, in `owner.key`. It is
//! an ECDSA key, because browsers refuse Ed25519 certificates.

use crate::failure::Failure;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _};
use identity::{Digest, PublicKey, SecretKey};
use protocol::{DAY_MS, Time};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, date_time_ymd,
};
use rustls::{
    ClientConfig, RootCertStore,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use std::{sync::Arc, time::Duration};
use tokio_rustls::TlsConnector;
use zeroize::Zeroizing;

/// How long the certificate of a node is valid.
pub const CERTIFICATE_LIFETIME_MS: u64 = 30 * DAY_MS;
/// It begins a day early, for clients whose clock is behind.
const BACKDATED_MS: u64 = DAY_MS;
/// An `ECPrivateKey` of RFC 5915 for P-256, before and after the 32 bytes of the key.
const KEY_START: [u8; 7] = [0x30, 0x31, 0x02, 0x01, 0x01, 0x04, 0x20];
const KEY_END: [u8; 12] = [0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];

/// All that an authority is made from. It does not reveal the owner's key.
pub struct AuthoritySeed {
    /// The owner's key with which the authority began.
    pub origin: PublicKey,
    pub(crate) secret: Zeroizing<[u8; 32]>,
}

impl AuthoritySeed {
    pub fn of(owner: &SecretKey) -> Self {
        let secret = Zeroizing::new(Digest::of("polity tls authority", &[owner.seed()]).0);
        Self { origin: owner.public(), secret }
    }
}

pub struct Authority {
    certificate: Certificate,
    key: KeyPair,
}

impl Authority {
    /// # Errors
    /// If a library fails.
    pub fn of(seed: &AuthoritySeed) -> Result<Self, Failure> {
        let mut secret = seed.secret.clone();
        // This keeps the number below the order of the curve.
        secret[0] &= 0x7f;
        let key = Zeroizing::new([&KEY_START[..], &*secret, &KEY_END].concat());
        let key = EcdsaKeyPair::from_private_key_der(&ECDSA_P256_SHA256_ASN1_SIGNING, &key);
        // rcgen needs the public key in the document, and only this constructor puts it there.
        let public = key.map_err(Failure::internal)?.public_key().as_ref().to_vec();
        let key = EcdsaKeyPair::from_private_key_and_public_key(
            &ECDSA_P256_SHA256_ASN1_SIGNING,
            &*secret,
            &public,
        );
        let key = key.map_err(Failure::internal)?.to_pkcs8v1().map_err(Failure::internal)?;
        let key = KeyPair::try_from(key.as_ref()).map_err(Failure::internal)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = named(format!("Polity owner {}", seed.origin.short()));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.serial_number = Some(serial_number()?);
        let certificate = params.self_signed(&key).map_err(Failure::internal)?;
        Ok(Self { certificate, key })
    }

    /// The certificate that clients trust. Its text differs each time, and every one is as good.
    pub fn pem(&self) -> String {
        self.certificate.pem()
    }

    /// A new key, and its certificate for these host names and IP addresses.
    ///
    /// # Errors
    /// If a name is invalid.
    pub fn issue(
        &self,
        names: Vec<String>,
        now: Time,
    ) -> Result<(CertificateDer<'static>, PrivateKeyDer<'static>), Failure> {
        let mut params =
            CertificateParams::new(names).map_err(|error| Failure::usage(error.to_string()))?;
        let at = |ms| date_time_ymd(1970, 1, 1) + Duration::from_millis(ms);
        params.not_before = at(now.0.saturating_sub(BACKDATED_MS));
        params.not_after = at(now.after_ms(CERTIFICATE_LIFETIME_MS).0);
        params.distinguished_name = named("Polity node".into());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(Failure::internal)?;
        let certificate =
            params.signed_by(&key, &self.certificate, &self.key).map_err(Failure::internal)?;
        Ok((certificate.der().clone(), PrivateKeyDer::Pkcs8(key.serialize_der().into())))
    }
}

/// Firefox refuses two certificates of one issuer that have the same serial number.
fn serial_number() -> Result<rcgen::SerialNumber, Failure> {
    Ok(rcgen::SerialNumber::from_slice(&crate::machine::entropy()?[..16]))
}

fn named(common_name: String) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}

pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// A TLS 1.3 client that trusts only the certificates in a PEM file.
///
/// # Errors
/// If the text has no certificate.
pub fn connector(pem: &[u8]) -> Result<TlsConnector, Failure> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem).flatten());
    if roots.is_empty() {
        return Err(Failure::usage("the file of the authority has no certificate in PEM")
            .next("ask the node's owner for the output of: polity key authority"));
    }
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(Failure::internal)?;
    Ok(Arc::new(config.with_root_certificates(roots).with_no_client_auth()).into())
}
