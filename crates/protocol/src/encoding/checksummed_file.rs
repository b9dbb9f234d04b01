//! The format of receipt and evidence files: magic bytes, canonical content, and the SHA-256 of
//! both.

use identity::{Digest, canonical};
use serde::{Serialize, de::DeserializeOwned};

/// Why a file cannot be read.
pub(crate) enum FileError {
    /// The magic bytes, the length or the checksum is wrong.
    Format(&'static str),
    /// The content does not decode.
    Content(identity::Error),
}

/// Writes a file.
pub(crate) fn encode<T: Serialize>(magic: &[u8; 8], value: &T) -> Vec<u8> {
    encode_with(magic, |bytes| bytes.extend(canonical::encode(value)))
}

/// Writes a file whose content `append` adds.
pub(crate) fn encode_with(magic: &[u8; 8], append: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = magic.to_vec();
    append(&mut bytes);
    let digest = Digest::plain(&bytes);
    bytes.extend(digest.as_bytes());
    bytes
}

/// Reads a file. The caller has to verify the content.
pub(crate) fn decode<T: Serialize + DeserializeOwned>(
    magic: &[u8; 8],
    bytes: &[u8],
    limit_bytes: usize,
) -> Result<T, FileError> {
    canonical::decode(content(magic, bytes, limit_bytes)?, limit_bytes).map_err(FileError::Content)
}

/// The content of an intact file, still encoded.
pub(crate) fn content<'a>(
    magic: &[u8; 8],
    bytes: &'a [u8],
    limit_bytes: usize,
) -> Result<&'a [u8], FileError> {
    let rest = bytes.strip_prefix(magic).ok_or(FileError::Format("it does not begin like one"))?;
    if rest.len() < 32 {
        return Err(FileError::Format("it is cut short"));
    }
    let (content, digest) = rest.split_at(rest.len() - 32);
    if Digest::plain(&bytes[..bytes.len() - 32]).as_bytes() != digest {
        return Err(FileError::Format("its checksum does not match"));
    }
    let size_bytes = content.len();
    if size_bytes > limit_bytes {
        return Err(FileError::Content(identity::Error::TooLarge { size_bytes, limit_bytes }));
    }
    Ok(content)
}
