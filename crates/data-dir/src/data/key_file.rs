//! Reads and writes secret keys: files with three lines of text that only their owner can read.
//!
//! An owner's key that has inherited the TLS authority of an earlier one has it in a fourth line.

use super::{Error, check_private};
use crate::{
    tls::AuthoritySeed,
    whole_file::{create_new, read_bounded},
};
use data_encoding::BASE32_NOPAD;
use identity::{PublicKey, SecretKey};
use std::{io, path::Path};
use zeroize::Zeroizing;

const FILE_BYTES: u64 = 4096;

pub(super) struct KeyFile {
    pub(super) key: SecretKey,
    pub(super) inherited: Option<AuthoritySeed>,
}

/// Reads a key of this `kind` (`owner` or `node`). `None` if the file is missing.
pub(super) fn read(path: &Path, kind: &str) -> Result<Option<SecretKey>, Error> {
    Ok(read_whole(path, kind)?.map(|file| file.key))
}

pub(super) fn read_whole(path: &Path, kind: &str) -> Result<Option<KeyFile>, Error> {
    if !super::exists(path)? {
        return Ok(None);
    }
    check_private(path)?;
    let bytes = read_bounded(path, FILE_BYTES).map_err(|error| Error::io(path, error))?;
    let bytes = Zeroizing::new(bytes);
    parse(&bytes, kind)
        .map(Some)
        .map_err(|reason| Error::Malformed { path: path.into(), reason: reason.into() })
}

/// Reads a key of this `kind`, or creates one from `entropy` if the file is missing.
pub(super) fn read_or_new(path: &Path, kind: &str, entropy: [u8; 32]) -> Result<SecretKey, Error> {
    if let Some(key) = read(path, kind)? {
        return Ok(key);
    }
    keep(path, kind, KeyFile { key: SecretKey::from_seed(entropy), inherited: None })
}

/// Writes a key and returns the key of the file. An existing file never changes.
pub(super) fn keep(path: &Path, kind: &str, file: KeyFile) -> Result<SecretKey, Error> {
    match create_new(path, text(&file, kind).as_bytes(), 0o600) {
        Ok(()) => Ok(file.key),
        // Another process created the file first: its key counts.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            read(path, kind)?.ok_or_else(|| Error::io(path, error))
        }
        Err(error) => Err(Error::io(path, error)),
    }
}

pub(super) fn text(file: &KeyFile, kind: &str) -> Zeroizing<String> {
    let encode = |seed: &[u8; 32]| Zeroizing::new(BASE32_NOPAD.encode(seed).to_ascii_lowercase());
    let (public, secret) = (file.key.public(), encode(file.key.seed()));
    let line = |it: &AuthoritySeed| format!("authority {} {}\n", it.origin, *encode(&it.secret));
    let authority = Zeroizing::new(file.inherited.as_ref().map(line).unwrap_or_default());
    Zeroizing::new(format!(
        "polity {kind} key 1: secret, whoever reads this file is this {kind}\n\
         public {public}\nsecret {}\n{}",
        secret.as_str(),
        authority.as_str()
    ))
}

pub(super) fn parse(bytes: &[u8], kind: &str) -> Result<KeyFile, &'static str> {
    let text = std::str::from_utf8(bytes).map_err(|_| "it is not text")?;
    let mut lines = text.lines();
    let head = lines.next().unwrap_or_default();
    if !head.starts_with(&format!("polity {kind} key 1:")) {
        return Err("its first line is not the header of this kind of key (version 1)");
    }
    let public: PublicKey = lines
        .next()
        .and_then(|line| line.strip_prefix("public "))
        .and_then(|text| text.parse().ok())
        .ok_or("its second line is not a public key")?;
    let seed = lines
        .next()
        .and_then(|line| line.strip_prefix("secret "))
        .and_then(|text| BASE32_NOPAD.decode(text.to_ascii_uppercase().as_bytes()).ok())
        .map(Zeroizing::new)
        .ok_or("its third line is not a secret key")?;
    let seed = Zeroizing::new(
        <[u8; 32]>::try_from(seed.as_slice()).map_err(|_| "its secret is cut short")?,
    );
    let damaged = "it has more than three lines, and the rest is not a TLS authority";
    let inherited = lines.next().map(|line| parse_authority(line).ok_or(damaged)).transpose()?;
    if lines.next().is_some() {
        return Err(damaged);
    }
    let key = SecretKey::from_seed(*seed);
    if key.public() == public {
        Ok(KeyFile { key, inherited })
    } else {
        Err("its public key does not match its secret")
    }
}

fn parse_authority(line: &str) -> Option<AuthoritySeed> {
    let (origin, secret) = line.strip_prefix("authority ")?.split_once(' ')?;
    let secret = Zeroizing::new(BASE32_NOPAD.decode(secret.to_ascii_uppercase().as_bytes()).ok()?);
    let secret = Zeroizing::new(secret.as_slice().try_into().ok()?);
    Some(AuthoritySeed { origin: origin.parse().ok()?, secret })
}
