//! Checks the checksums that clients send in headers and trailers, and combines those of parts.

use crate::{attributes::header, error::not_offered};
use api::buckets::Attributes;
use crc_fast::CrcAlgorithm;
use data_encoding::{BASE64, HEXLOWER};
use hyper::HeaderMap;
use md5::{Digest, Md5};
use s3s::{S3Result, TrailingHeaders, checksum::ChecksumHasher, s3_error};

const PREFIX: &str = "x-amz-checksum-";
pub(crate) const ALGORITHM: &str = "x-amz-checksum-algorithm";
pub(crate) const TYPE: &str = "x-amz-checksum-type";
pub(crate) const FULL_OBJECT: &str = "FULL_OBJECT";
pub(crate) const COMPOSITE: &str = "COMPOSITE";

/// A value of `s3s` with its five fields for checksums, taken from attributes.
macro_rules! with_checksums {
    ($attributes:expr, $value:expr) => {{
        let get = |name: &str| $attributes.get(&format!("x-amz-checksum-{name}")).cloned();
        let mut value = $value;
        value.checksum_crc32 = get("crc32");
        value.checksum_crc32c = get("crc32c");
        value.checksum_crc64nvme = get("crc64nvme");
        value.checksum_sha1 = get("sha1");
        value.checksum_sha256 = get("sha256");
        value
    }};
}
pub(crate) use with_checksums;

/// Whether a header or attribute is a checksum or its type.
pub(crate) fn is_checksum(name: &str) -> bool {
    name.starts_with(PREFIX) && name != ALGORITHM
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Crc32,
    Crc32c,
    Crc64Nvme,
    Sha1,
    Sha256,
}

impl Algorithm {
    pub(crate) fn parse(name: &str) -> S3Result<Self> {
        let all = [Self::Crc32, Self::Crc32c, Self::Crc64Nvme, Self::Sha1, Self::Sha256];
        let found = all.into_iter().find(|it| it.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| not_offered(format!("the checksum {name:?}; use CRC32 or SHA256")))
    }

    /// The algorithm of the checksum that a request has or announces.
    pub(crate) fn of_request(headers: &HeaderMap) -> S3Result<Option<Self>> {
        let trailer = header(headers, "x-amz-trailer").map(str::to_ascii_lowercase);
        let names = headers.keys().map(|name| name.as_str()).chain(trailer.as_deref());
        let mut names = names
            .filter_map(|name| name.strip_prefix(PREFIX))
            .filter(|name| !["algorithm", "mode", "type"].contains(name));
        match (names.next(), names.next()) {
            (name, None) => name.map(Self::parse).transpose(),
            _ => Err(s3_error!(InvalidRequest, "send only one checksum")),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Crc32 => "CRC32",
            Self::Crc32c => "CRC32C",
            Self::Crc64Nvme => "CRC64NVME",
            Self::Sha1 => "SHA1",
            Self::Sha256 => "SHA256",
        }
    }

    pub(crate) fn header(self) -> String {
        format!("{PREFIX}{}", self.name().to_ascii_lowercase())
    }

    /// The type of checksum for an upload in parts.
    pub(crate) fn type_for_parts(self, wanted: Option<&str>) -> S3Result<&'static str> {
        match (self, wanted) {
            (Self::Crc64Nvme, None) => Ok(FULL_OBJECT),
            (_, Some(FULL_OBJECT)) if self.crc().is_some() => Ok(FULL_OBJECT),
            (_, None | Some(COMPOSITE)) if self != Self::Crc64Nvme => Ok(COMPOSITE),
            _ => Err(s3_error!(InvalidRequest, "{} has no checksum of this type", self.name())),
        }
    }

    /// With its size in bytes.
    fn crc(self) -> Option<(CrcAlgorithm, usize)> {
        match self {
            Self::Crc32 => Some((CrcAlgorithm::Crc32IsoHdlc, 4)),
            Self::Crc32c => Some((CrcAlgorithm::Crc32Iscsi, 4)),
            Self::Crc64Nvme => Some((CrcAlgorithm::Crc64Nvme, 8)),
            Self::Sha1 | Self::Sha256 => None,
        }
    }

    fn hasher(self) -> Box<ChecksumHasher> {
        Box::new(ChecksumHasher {
            crc32: (self == Self::Crc32).then(Default::default),
            crc32c: (self == Self::Crc32c).then(Default::default),
            crc64nvme: (self == Self::Crc64Nvme).then(Default::default),
            sha1: (self == Self::Sha1).then(Default::default),
            sha256: (self == Self::Sha256).then(Default::default),
        })
    }

    /// The checksum of an object, from the checksums and sizes of its parts.
    pub(crate) fn combine(self, checksum_type: &str, parts: &[(Vec<u8>, u64)]) -> String {
        if let (Some((crc, size_bytes)), FULL_OBJECT) = (self.crc(), checksum_type) {
            let whole = parts.iter().fold(0, |whole, (checksum, part_bytes)| {
                let part = checksum.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
                crc_fast::checksum_combine(crc, whole, part, *part_bytes)
            });
            return BASE64.encode(&whole.to_be_bytes()[8 - size_bytes..]);
        }
        let mut hasher = self.hasher();
        parts.iter().for_each(|(checksum, _)| hasher.update(checksum));
        format!("{}-{}", finish(*hasher), parts.len())
    }
}

fn finish(hasher: ChecksumHasher) -> String {
    let all = hasher.finalize();
    let crc = all.checksum_crc32.or(all.checksum_crc32c).or(all.checksum_crc64nvme);
    crc.or(all.checksum_sha1).or(all.checksum_sha256).expect("the hasher has an algorithm")
}

/// Hashes content, and compares the results with those of the client.
pub(crate) struct Digests {
    md5: Md5,
    hasher: Option<(Algorithm, Box<ChecksumHasher>)>,
    stated_md5: Option<Vec<u8>>,
    stated: Option<StatedChecksum>,
}

enum StatedChecksum {
    Header(String),
    Trailer(Option<TrailingHeaders>),
}

impl Digests {
    pub(crate) fn new(algorithm: Option<Algorithm>) -> Self {
        let hasher = algorithm.map(|it| (it, it.hasher()));
        Self { md5: Md5::new(), hasher, stated_md5: None, stated: None }
    }

    /// `required` is the algorithm of the upload to which a part belongs.
    pub(crate) fn of_request(
        headers: &HeaderMap,
        trailers: Option<TrailingHeaders>,
        required: Option<Algorithm>,
    ) -> S3Result<Self> {
        let sent = Algorithm::of_request(headers)?;
        if let Some(required) = required.filter(|_| sent.is_some() && sent != required) {
            return Err(s3_error!(
                InvalidRequest,
                "this upload uses the checksum {}",
                required.name()
            ));
        }
        let stated = sent.map(|algorithm| match header(headers, &algorithm.header()) {
            Some(value) => StatedChecksum::Header(value.into()),
            None => StatedChecksum::Trailer(trailers),
        });
        let stated_md5 = headers.get("content-md5").map(|value| {
            let md5 = BASE64.decode(value.as_bytes()).ok().filter(|md5| md5.len() == 16);
            md5.ok_or_else(|| s3_error!(InvalidDigest, "Content-MD5 is not 16 bytes in Base64"))
        });
        Ok(Self { stated, stated_md5: stated_md5.transpose()?, ..Self::new(sent.or(required)) })
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.md5.update(bytes);
        if let Some((_, hasher)) = &mut self.hasher {
            hasher.update(bytes);
        }
    }

    /// The ETag, and the checksum as attributes.
    pub(crate) fn verify(self) -> S3Result<(String, Attributes)> {
        let mismatch = |name: &str| {
            s3_error!(BadDigest, "the content does not match its {name}; send it again")
        };
        let md5 = self.md5.finalize();
        if self.stated_md5.is_some_and(|stated| stated[..] != md5[..]) {
            return Err(mismatch("Content-MD5"));
        }
        let etag = HEXLOWER.encode(&md5);
        let Some((algorithm, hasher)) = self.hasher else { return Ok((etag, Attributes::new())) };
        let (name, actual) = (algorithm.header(), finish(*hasher));
        let is_right = match self.stated {
            None => true,
            Some(StatedChecksum::Header(stated)) => stated == actual,
            Some(StatedChecksum::Trailer(trailers)) => {
                let trailers = trailers.and_then(|it| it.take()).unwrap_or_default();
                let missing = || s3_error!(IncompleteBody, "the trailer {name} is missing");
                header(&trailers, &name).ok_or_else(missing)? == actual
            }
        };
        if !is_right {
            return Err(mismatch(&name));
        }
        Ok((etag, [(name, actual), (TYPE.into(), FULL_OBJECT.into())].into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The check values are those of the catalogue of CRC algorithms.
    #[test]
    fn the_checksums_of_parts_combine_to_that_of_the_whole() {
        for (algorithm, check) in [
            (Algorithm::Crc32, "cbf43926"),
            (Algorithm::Crc32c, "e3069283"),
            (Algorithm::Crc64Nvme, "ae8b14860a799888"),
        ] {
            let parts = ["1234", "56789", ""].map(|part| {
                let mut hasher = algorithm.hasher();
                hasher.update(part.as_bytes());
                (BASE64.decode(finish(*hasher).as_bytes()).unwrap(), part.len() as u64)
            });
            let whole = BASE64.decode(algorithm.combine(FULL_OBJECT, &parts).as_bytes()).unwrap();
            assert_eq!(HEXLOWER.encode(&whole), check);
        }
    }
}
