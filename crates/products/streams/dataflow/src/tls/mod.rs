//! The TLS settings of all connectors.

mod certificate;
mod files;
mod verifier;

pub use files::TlsFiles;

use crate::Error;
use concurrency::try_blocking;
use rustls::{
    ClientConfig, ConfigBuilder, DEFAULT_VERSIONS, RootCertStore, SupportedProtocolVersion,
    WantsVerifier, crypto::aws_lc_rs, sign::SingleCertAndKey,
};
use std::sync::Arc;
use verifier::{Roots, Verifier};

/// How strictly a client checks the server's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    Nothing,
    Issuer,
    IssuerAndName,
}

pub(crate) struct Settings {
    pub(crate) check: Check,
    pub(crate) files: TlsFiles,
    /// At least one.
    pub(crate) versions: Vec<&'static SupportedProtocolVersion>,
}

impl Settings {
    pub(crate) fn verifying(files: TlsFiles) -> Self {
        Self { check: Check::IssuerAndName, files, versions: DEFAULT_VERSIONS.into() }
    }

    /// Reads the files, so a renewed certificate counts from the next connection.
    pub(crate) async fn load(self) -> Result<ClientConfig, Error> {
        try_blocking(move || {
            let roots = match (self.check, &self.files.ca) {
                (Check::Nothing, _) => Roots::of_system(Vec::new()),
                (_, Some(path)) => Roots::of_file(files::read_certificates(path)?),
                (_, None) => Roots::of_system(files::system_roots()?),
            };
            let verifier = Arc::new(Verifier::new(self.check, roots));
            let builder =
                builder(&self.versions).dangerous().with_custom_certificate_verifier(verifier);
            Ok(match self.files.read_identity()? {
                Some(identity) => {
                    builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
                }
                None => builder.with_no_client_auth(),
            })
        })
        .await?
    }
}

/// Trusts the system's roots, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
pub(crate) async fn verifying() -> Result<ClientConfig, Error> {
    Settings::verifying(TlsFiles::default()).load().await
}

/// Trusts nobody, for a client that needs settings but opens no TLS connection.
pub(crate) fn unused() -> ClientConfig {
    builder(DEFAULT_VERSIONS).with_root_certificates(RootCertStore::empty()).with_no_client_auth()
}

/// The next step, if a message reports a refused certificate. The libraries wrap the errors of
/// rustls in types that hide them, so only their text is left.
pub(crate) fn advice(message: &str) -> Option<&'static str> {
    if let Some((_, alert)) = message.split_once("received fatal alert: ") {
        return (alert.contains("Certificate") || alert.contains("UnknownCA")).then_some(
            "The server wants a valid client certificate from an issuer that it trusts. Name one \
             with sslcert and sslkey for PostgreSQL, or with certfile and keyfile for MQTT.",
        );
    }
    let cause = message.split_once("invalid peer certificate")?.1.replace(' ', "").to_lowercase();
    let has = |word| cause.contains(word);
    Some(if has("notvalidforname") {
        "Use a name that the certificate has, or issue one with this host in its subjectAltName."
    } else if has("expired") || has("notvalidyet") {
        "Renew the certificate or that of its issuer, or correct the clock of the node's machine."
    } else if has("unknownissuer") || has("badsignature") {
        "Name the current certificate of its issuer with sslrootcert for PostgreSQL or cafile for \
         MQTT, or start the node with SSL_CERT_FILE."
    } else {
        "Issue a version 3 certificate for a server, for example with: openssl req -x509 -CA ca.crt \
         -CAkey ca.key -newkey rsa:2048 -nodes -keyout server.key -out server.crt -days 365 \
         -subj /CN=HOST -addext subjectAltName=DNS:HOST -addext basicConstraints=CA:FALSE"
    })
}

fn builder(
    versions: &[&'static SupportedProtocolVersion],
) -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(versions)
        .expect("aws-lc supports TLS 1.2 and 1.3")
}
