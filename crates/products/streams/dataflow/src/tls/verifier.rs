//! Verifies a server's certificate and its signature of the handshake.
//!
//! webpki decides, except for the certificates that OpenSSL's clients accept and the web does not:
//! those of version 1, those that are authorities or are trusted themselves, and those with the host
//! only in the common name. The manuals of PostgreSQL and Mosquitto produce such certificates.

use super::{Check, certificate::Certificate};
use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{self, WebPkiSupportedAlgorithms, aws_lc_rs},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};

const MAX_INTERMEDIATES: u8 = 8;

#[derive(Debug)]
pub(super) struct Verifier {
    check: Check,
    roots: Roots,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
pub(super) struct Roots {
    certificates: Vec<CertificateDer<'static>>,
    anchors: RootCertStore,
}

impl Roots {
    pub(super) fn of_system(certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut anchors = RootCertStore::empty();
        anchors.add_parsable_certificates(certificates.iter().cloned());
        Self { certificates, anchors }
    }

    /// webpki lets every anchor issue certificates forever, and a user's file may also have
    /// expired certificates and those of single servers.
    pub(super) fn of_file(certificates: Vec<CertificateDer<'static>>) -> Self {
        let (mut anchors, now) = (RootCertStore::empty(), UnixTime::now());
        let issuers = certificates.iter().filter(|bytes| {
            Certificate::parse(bytes)
                .is_ok_and(|it| it.can_be_root() && it.check_dates(now).is_ok())
        });
        anchors.add_parsable_certificates(issuers.cloned());
        Self { certificates, anchors }
    }
}

impl Verifier {
    pub(super) fn new(check: Check, roots: Roots) -> Self {
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
        Self { check, roots, algorithms }
    }

    fn verify(
        &self,
        bytes: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(bytes);
        let name = match &parsed {
            _ if self.check == Check::Issuer => Ok(()),
            Ok(parsed) => verify_server_name(parsed, host),
            Err(_) => Err(CertificateError::NotValidForName.into()),
        };
        let chain = parsed.and_then(|parsed| {
            let (anchors, algorithms) = (&self.roots.anchors, self.algorithms.all);
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                anchors,
                intermediates,
                now,
                algorithms,
            )
        });
        let Err(refusal) = chain.and(name.clone()) else { return Ok(()) };

        let server = Certificate::parse(bytes)?;
        let is_trusted = self.roots.certificates.iter().any(|root| root[..] == bytes[..]);
        // webpki applies no name constraint to such a name, so its verdict on the chain is not enough.
        let has_legacy_name = name.is_err() && server.has_legacy_name(host);
        if !(server.is_version_1() || server.is_authority() || is_trusted || has_legacy_name) {
            return Err(refusal);
        }
        server.check_as_server(now)?;
        if !is_trusted {
            self.verify_chain(server, intermediates, now)?;
        }
        if has_legacy_name { Ok(()) } else { name }
    }

    /// Follows the first valid issuer of each certificate up to a root.
    fn verify_chain<'a>(
        &self,
        mut child: Certificate<'a>,
        intermediates: &'a [CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let roots = self.roots.certificates.iter().filter_map(|it| Certificate::parse(it).ok());
        let roots: Vec<_> = roots.filter(Certificate::can_be_root).collect();
        let sent = intermediates.iter().take(MAX_INTERMEDIATES.into());
        let sent = sent.filter_map(|it| Certificate::parse(it).ok());
        let mut unused: Vec<_> = sent.filter(Certificate::is_authority).collect();
        let mut refusal = CertificateError::UnknownIssuer;
        for depth in 0..=MAX_INTERMEDIATES {
            let mut has_issued = |issuer: &Certificate<'_>| {
                if !issuer.is_named_as_issuer_of(&child) {
                    return false;
                }
                let checked = issuer.check_as_issuer(&child, depth, now, self.algorithms.all);
                checked.map_err(|error| refusal = error).is_ok()
            };
            if roots.iter().any(&mut has_issued) {
                return Ok(());
            }
            let Some(next) = unused.iter().position(has_issued) else { break };
            child = unused.remove(next);
        }
        Err(refusal)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.check != Check::Nothing {
            self.verify(certificate, intermediates, host, now)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms);
        }
        let row = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let (_, algorithms) = row.ok_or(CertificateError::BadSignature)?;
        Certificate::parse(certificate)?.check_signature(
            message,
            signed.signature(),
            algorithms,
        )?;
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = match ParsedCertificate::try_from(certificate) {
            Ok(parsed) => parsed.subject_public_key_info(),
            Err(_) => Certificate::parse(certificate)?.public_key()?,
        };
        crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
