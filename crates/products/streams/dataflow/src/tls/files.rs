//! Reads certificates and keys. No error repeats the content of a file.

use super::certificate::Certificate;
use crate::Error;
use rustix::fs::{Mode, OFlags};
use rustls::{
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};
use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

/// All public roots together take about 200 KiB.
const FILE_BYTES: u64 = 16 << 20;

/// PEM files on the machine that connects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificates to trust in place of the system's roots.
    pub ca: Option<PathBuf>,
    /// The client's certificate, followed by those of its issuers.
    pub certificate: Option<PathBuf>,
    /// The client's key, unless it is in the file of the certificate.
    pub key: Option<PathBuf>,
}

impl TlsFiles {
    /// Checks the paths without opening them.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let mut paths = [&self.ca, &self.certificate, &self.key].into_iter().flatten();
        if let Some(path) = paths.find(|path| !path.is_absolute()) {
            return Err(wrong(
                path,
                "is a relative path. Write its absolute path on the node's machine",
            ));
        }
        match (&self.certificate, &self.key) {
            (None, Some(key)) => Err(wrong(key, "is a key without a certificate. Name that, too")),
            _ => Ok(()),
        }
    }

    pub(super) fn read_identity(&self) -> Result<Option<CertifiedKey>, Error> {
        let Some(path) = &self.certificate else { return Ok(None) };
        let (chain, key_path) = (read_certificates(path)?, self.key.as_ref().unwrap_or(path));
        let key = PrivateKeyDer::from_pem_slice(&read(key_path)?).map_err(|_| {
            wrong(
                key_path,
                "has no unencrypted PEM key. Name one, or convert it with `openssl pkey`",
            )
        })?;
        let key = aws_lc_rs::sign::any_supported_type(&key).map_err(|_| {
            wrong(
                key_path,
                "has an unsupported key. Use ECDSA, Ed25519, or RSA with 2,048 bits or more",
            )
        })?;
        // rustls makes this comparison only for certificates of version 3.
        let certified = Certificate::parse(&chain[0]).and_then(|it| it.public_key());
        let certified =
            certified.map_err(|_| wrong(path, "has a damaged certificate. Replace it"))?;
        if key.public_key().is_some_and(|public| public != certified) {
            return Err(wrong(
                key_path,
                "has the key of another certificate. Name a matching pair",
            ));
        }
        Ok(Some(CertifiedKey::new(chain, key)))
    }
}

/// Returns at least one certificate.
pub(super) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or_else(|| {
        wrong(path, "has no PEM certificate. Name one, or convert it with `openssl x509`")
    })
}

pub(super) fn system_roots() -> Result<Vec<CertificateDer<'static>>, Error> {
    let found = rustls_native_certs::load_native_certs();
    if found.certs.is_empty() {
        let cause = found.errors.first().map(|error| format!(" ({error})")).unwrap_or_default();
        return Err(Error::Failed(format!(
            "The node's machine has no root certificates{cause}. Install ca-certificates, or start \
             the node with SSL_CERT_FILE."
        )));
    }
    Ok(found.certs)
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, Error> {
    read_regular_file(path).map_err(|error| {
        let next = "Put the file on each machine of the cluster, and let the node's user read it";
        wrong(path, &format!("cannot be read: {error}. {next}"))
    })
}

fn read_regular_file(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    // Opening a named pipe would wait for a writer.
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES {
        let max_mib = FILE_BYTES >> 20;
        return Err(io::Error::other(format!("it is not a regular file of at most {max_mib} MiB")));
    }
    let mut bytes = Zeroizing::new(Vec::with_capacity(metadata.len() as usize));
    file.take(metadata.len()).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn wrong(path: &Path, what: &str) -> Error {
    Error::Failed(format!("{path:?} {what}."))
}
