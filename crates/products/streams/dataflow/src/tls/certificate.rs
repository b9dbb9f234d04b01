//! An X.509 certificate of any version, and the checks of RFC 5280 for one link of a chain.

use rustls::{
    CertificateError,
    pki_types::{ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime},
};
use x509_cert::{
    Version,
    der::{
        self, AnyRef, Decode, Encode, EncodeValue, Reader, SliceReader,
        oid::{
            AssociatedOid,
            db::{rfc4519::CN, rfc5280::ID_KP_SERVER_AUTH},
        },
    },
    ext::pkix::{
        BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints, SubjectAltName,
        name::GeneralName,
    },
    spki::AlgorithmIdentifierOwned,
};

type Algorithms<'a> = &'a [&'static dyn SignatureVerificationAlgorithm];
type Result<T> = std::result::Result<T, CertificateError>;

pub(super) struct Certificate<'a> {
    parsed: x509_cert::Certificate,
    /// The bytes that the issuer has signed.
    signed: &'a [u8],
}

impl<'a> Certificate<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self> {
        let parsed = x509_cert::Certificate::from_der(bytes).map_err(damaged)?;
        let signed =
            AnyRef::from_der(bytes).and_then(|all| SliceReader::new(all.value())?.tlv_bytes());
        Ok(Self { parsed, signed: signed.map_err(damaged)? })
    }

    pub(super) fn public_key(&self) -> Result<SubjectPublicKeyInfoDer<'static>> {
        Ok(self.fields().subject_public_key_info.to_der().map_err(damaged)?.into())
    }

    pub(super) fn is_version_1(&self) -> bool {
        self.fields().version == Version::V1
    }

    pub(super) fn is_authority(&self) -> bool {
        matches!(self.extension(), Ok(Some(BasicConstraints { ca: true, .. })))
    }

    /// Whether it may issue certificates once the user trusts it. Version 1 has no field for that.
    pub(super) fn can_be_root(&self) -> bool {
        self.is_authority() || (self.is_version_1() && self.is_named_as_issuer_of(self))
    }

    pub(super) fn is_named_as_issuer_of(&self, other: &Certificate<'_>) -> bool {
        self.fields().subject == other.fields().issuer
    }

    /// Whether it names the host in a way that libpq accepts and webpki does not: in its common
    /// name, if it has no alternative name of the host's type, or with an IP address as a DNS name.
    pub(super) fn has_legacy_name(&self, host: &ServerName<'_>) -> bool {
        let Ok(names) = self.extension::<SubjectAltName>() else { return false };
        let names = names.map(|names| names.0).unwrap_or_default();
        let (is_ip, host) = (matches!(host, ServerName::IpAddress(_)), host.to_str());
        let mut has_type = false;
        for name in names {
            match name {
                GeneralName::DnsName(name) if is_ip && name.as_str() == host => return true,
                GeneralName::DnsName(_) => has_type |= !is_ip,
                GeneralName::IpAddress(_) => has_type |= is_ip,
                _ => {}
            }
        }
        let mut attributes = self.fields().subject.0.iter().flat_map(|part| part.0.iter());
        let Some(common) = attributes.find(|it| it.oid == CN) else { return false };
        let is = |name: &str| common.value.value().eq_ignore_ascii_case(name.as_bytes());
        let domain = host.split_once('.').filter(|(_, domain)| !is_ip && domain.contains('.'));
        !has_type && (is(&host) || domain.is_some_and(|(_, domain)| is(&format!("*.{domain}"))))
    }

    pub(super) fn check_dates(&self, now: UnixTime) -> Result<()> {
        let validity = self.fields().validity;
        if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
            return Err(CertificateError::NotValidYet);
        }
        require(
            now.as_secs() <= validity.not_after.to_unix_duration().as_secs(),
            CertificateError::Expired,
        )
    }

    pub(super) fn check_as_server(&self, now: UnixTime) -> Result<()> {
        self.check_restrictions(now)?;
        let is_for_tls = |it: KeyUsage| it.digital_signature() || it.key_encipherment();
        require(self.extension()?.is_none_or(is_for_tls), CertificateError::InvalidPurpose)
    }

    /// `depth` is the number of authorities between this one and the server.
    pub(super) fn check_as_issuer(
        &self,
        child: &Certificate<'_>,
        depth: u8,
        now: UnixTime,
        algorithms: Algorithms<'_>,
    ) -> Result<()> {
        let id = identifier(&child.fields().signature)?;
        let named = algorithms.iter().copied().filter(|it| *it.signature_alg_id() == id[..]);
        let named: Vec<_> = named.collect();
        if named.is_empty() {
            return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id: id,
                supported_algorithms: Vec::new(),
            });
        }
        self.check_signature(child.signed, child.parsed.signature.raw_bytes(), &named)?;
        self.check_restrictions(now)?;
        let longest = self.extension::<BasicConstraints>()?.and_then(|it| it.path_len_constraint);
        let may_sign = self.extension::<KeyUsage>()?.is_none_or(|it| it.key_cert_sign());
        require(may_sign && longest.is_none_or(|it| depth <= it), CertificateError::InvalidPurpose)
    }

    /// Checks that the key of this certificate has signed `message` with one of the algorithms.
    pub(super) fn check_signature(
        &self,
        message: &[u8],
        signature: &[u8],
        algorithms: Algorithms<'_>,
    ) -> Result<()> {
        let key = &self.fields().subject_public_key_info;
        let (id, key) = (identifier(&key.algorithm)?, key.subject_public_key.raw_bytes());
        let mut fitting = algorithms.iter().filter(|it| *it.public_key_alg_id() == id[..]);
        let is_valid = fitting.any(|it| it.verify_signature(key, message, signature).is_ok());
        require(is_valid, CertificateError::BadSignature)
    }

    /// Checks dates and purpose, and refuses any restriction that this file cannot check.
    fn check_restrictions(&self, now: UnixTime) -> Result<()> {
        self.check_dates(now)?;
        let known =
            [BasicConstraints::OID, KeyUsage::OID, ExtendedKeyUsage::OID, SubjectAltName::OID];
        for extension in self.fields().extensions.iter().flatten() {
            let restricts = extension.critical || extension.extn_id == NameConstraints::OID;
            require(
                !restricts || known.contains(&extension.extn_id),
                CertificateError::UnhandledCriticalExtension,
            )?;
        }
        let is_for_servers = |it: ExtendedKeyUsage| it.0.contains(&ID_KP_SERVER_AUTH);
        require(self.extension()?.is_none_or(is_for_servers), CertificateError::InvalidPurpose)
    }

    fn extension<'b, T: Decode<'b> + AssociatedOid>(&'b self) -> Result<Option<T>> {
        Ok(self.fields().get::<T>().map_err(damaged)?.map(|(_, value)| value))
    }

    fn fields(&self) -> &x509_cert::TbsCertificate {
        &self.parsed.tbs_certificate
    }
}

/// An algorithm as rustls names it: the DER encoding without its header.
fn identifier(algorithm: &AlgorithmIdentifierOwned) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    algorithm.encode_value(&mut bytes).map_err(damaged)?;
    Ok(bytes)
}

fn require(condition: bool, error: CertificateError) -> Result<()> {
    if condition { Ok(()) } else { Err(error) }
}

fn damaged(_: der::Error) -> CertificateError {
    CertificateError::BadEncoding
}
