//! The key of encrypted snapshots, which age wraps for recipients or under a passphrase.
//!
//! A snapshot has the key of the last one, because it must read that. The machine that saves for
//! recipients has no identity to unwrap the key, and keeps it in its data directory instead. So another
//! machine, or other recipients, begin with a new key.

use crate::{codec::SecretBytes, format};
use age::{pq, secrecy::SecretString, x25519};
use bytes::Bytes;
use client::{DataDir, Exit, Failure, machine, text, text_file, whole_file};
use disk::{Disk, RealDisk};
use identity::{Digest, canonical};
use serde::{Deserialize, Serialize};
use std::{
    io::{self, Read, Write},
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

const KEYS_DIR: &str = "snapshot-keys";
const FILE_BYTES: u64 = 1 << 20;
/// The cost of scrypt: 2^17 rounds take 128 MiB. age would choose it by the speed of this machine, and
/// a slower one could then refuse to restore.
const WORK_FACTOR: u8 = 17;

/// The readers of a new snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Encryption {
    /// Every member of the network.
    #[default]
    None,
    /// Public keys for age: `age1…`.
    Recipients(Vec<String>),
    PassphraseFile(PathBuf),
}

/// The secret with which a reader opens a snapshot.
#[derive(Clone, Default)]
pub enum Unlock {
    #[default]
    Nothing,
    Identities(SecretFile),
    Passphrase(SecretFile),
}

/// A file with a secret. It is read once, because it may be a pipe.
#[derive(Clone)]
pub struct SecretFile {
    path: PathBuf,
    text: Zeroizing<String>,
}

pub(crate) struct SeriesKey {
    pub(crate) secret: SecretBytes,
    pub(crate) wrapped: Bytes,
}

impl Encryption {
    /// # Errors
    /// If a recipient is invalid, or the passphrase cannot be read.
    pub fn check(&self) -> Result<(), Failure> {
        self.recipients().map(drop)
    }

    fn recipients(&self) -> Result<Vec<Box<dyn age::Recipient>>, Failure> {
        match self {
            Self::None => Ok(Vec::new()),
            Self::Recipients(all) => {
                let parse = |text: &String| {
                    #[expect(deprecated, reason = "most keys of age are of this kind")]
                    let classic = text.parse::<x25519::Recipient>().map(|it| Box::new(it) as _);
                    let any = classic
                        .or_else(|_| text.parse::<pq::Recipient>().map(|it| Box::new(it) as _));
                    // The text is not repeated, because it may be the secret key.
                    any.map_err(|_| {
                        Failure::usage("a recipient must be an age public key, which begins with age1")
                            .next("create a key with 'age-keygen -o key.txt'; 'age-keygen -y key.txt' prints its recipient")
                    })
                };
                all.iter().map(parse).collect()
            }
            Self::PassphraseFile(path) => {
                let mut recipient =
                    age::scrypt::Recipient::new(SecretFile::read(path)?.passphrase()?);
                recipient.set_work_factor(WORK_FACTOR);
                Ok(vec![Box::new(recipient)])
            }
        }
    }

    /// The key for the next snapshot of a series. `last` is the wrapped key of the one before it.
    pub(crate) fn key_for(
        &self,
        data: &DataDir,
        series: Digest,
        last: Option<&Bytes>,
        fresh: bool,
    ) -> Result<Option<SeriesKey>, Failure> {
        let to_change = "to continue with another passphrase, add --fresh";
        match (self, last) {
            (Self::None, _) => Ok(None),
            (Self::PassphraseFile(path), Some(wrapped)) => {
                let secret = Unlock::Passphrase(SecretFile::read(path)?).unwrap_key(wrapped);
                let secret = secret.map_err(|failure| failure.next(to_change))?;
                Ok(Some(SeriesKey { secret, wrapped: wrapped.clone() }))
            }
            (Self::PassphraseFile(_), None) => self.new_key().map(Some),
            (Self::Recipients(all), _) => {
                self.kept_key(&key_file(data, series, all), fresh).map(Some)
            }
        }
    }

    fn new_key(&self) -> Result<SeriesKey, Failure> {
        let secret = Zeroizing::new(machine::entropy()?);
        let recipients = self.recipients()?;
        let encryptor = age::Encryptor::with_recipients(recipients.iter().map(AsRef::as_ref));
        let mut writer = encryptor
            .map_err(Failure::internal)?
            .wrap_output(Vec::new())
            .map_err(Failure::internal)?;
        writer.write_all(&*secret).map_err(Failure::internal)?;
        Ok(SeriesKey { secret, wrapped: writer.finish().map_err(Failure::internal)?.into() })
    }

    /// The key in a file: its 32 bytes, its wrapped form, and the hash of both. This creates the
    /// file if there is none.
    fn kept_key(&self, path: &Path, fresh: bool) -> Result<SeriesKey, Failure> {
        let failed = |error: io::Error| Failure::file(path, &error);
        let kept = disk::if_present(whole_file::read_bounded(path, FILE_BYTES)).map_err(failed)?;
        let kept = Zeroizing::new(kept.unwrap_or_default());
        // A damaged key would make snapshots that no recipient can open.
        let whole = kept.split_last_chunk().filter(|(bytes, sum)| Digest::plain(bytes).0 == **sum);
        if let Some((secret, wrapped)) =
            whole.filter(|_| !fresh).and_then(|it| it.0.split_first_chunk())
        {
            return Ok(SeriesKey {
                secret: Zeroizing::new(*secret),
                wrapped: Bytes::copy_from_slice(wrapped),
            });
        }
        let key = self.new_key()?;
        let bytes = Zeroizing::new([&key.secret[..], &key.wrapped].concat());
        let bytes = Zeroizing::new([&bytes[..], &Digest::plain(&bytes).0].concat());
        RealDisk.make_dir(disk::parent_dir(path)).map_err(failed)?;
        whole_file::replace(path, &bytes, 0o600).map_err(failed)?;
        Ok(key)
    }
}

fn key_file(data: &DataDir, series: Digest, recipients: &[String]) -> PathBuf {
    let sorted: std::collections::BTreeSet<_> = recipients.iter().collect();
    let name = Digest::of("polity snapshot key", &[series.as_bytes(), &canonical::encode(&sorted)]);
    data.root().join(KEYS_DIR).join(name.to_string())
}

impl Unlock {
    pub(crate) fn unwrap_key(&self, wrapped: &[u8]) -> Result<SecretBytes, Failure> {
        let decryptor = age::Decryptor::new_buffered(wrapped).map_err(format::malformed)?;
        let (identities, path): (Vec<Box<dyn age::Identity>>, _) =
            match (self, decryptor.is_scrypt()) {
                (Self::Passphrase(file), true) => {
                    let mut identity = age::scrypt::Identity::new(file.passphrase()?);
                    identity.set_max_work_factor(WORK_FACTOR + 3);
                    (vec![Box::new(identity)], &file.path)
                }
                (Self::Identities(file), false) => (file.identities()?, &file.path),
                (_, true) => {
                    let failure = Failure::usage("the snapshot is encrypted with a passphrase");
                    return Err(failure.next("add: --passphrase-file FILE"));
                }
                (_, false) => {
                    let failure = Failure::usage("the snapshot is encrypted for age recipients");
                    return Err(
                        failure.next("add the file with a recipient's secret key: --identity FILE")
                    );
                }
            };
        let mut reader = decryptor.decrypt(identities.iter().map(AsRef::as_ref)).map_err(|_| {
            Failure::new(Exit::Refused, format!("{} does not open the snapshot", text::path(path)))
        })?;
        let mut secret = SecretBytes::default();
        reader.read_exact(&mut *secret).map_err(format::malformed)?;
        Ok(secret)
    }
}

impl SecretFile {
    /// # Errors
    /// If the file cannot be read, or is not text.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let mut bytes = Vec::with_capacity(4_096);
        let read = std::fs::File::open(path)
            .and_then(|file| file.take(FILE_BYTES).read_to_end(&mut bytes));
        read.map_err(|error| Failure::file(path, &error))?;
        let text = text_file::decode(bytes).map(Zeroizing::new);
        let text = text.map_err(|why| Failure::usage(format!("{}: {why}", text::path(path))))?;
        Ok(Self { path: path.into(), text })
    }

    /// The first line.
    fn passphrase(&self) -> Result<SecretString, Failure> {
        let path = text::path(&self.path);
        // The first line of a key file is a comment with the time, which is easy to guess.
        if self.text.contains("AGE-SECRET-KEY-") {
            return Err(Failure::usage(format!("{path} contains an age key, not a passphrase"))
                .next("encrypt with --recipient, and restore with --identity"));
        }
        let line = self.text.split(['\r', '\n']).next().filter(|line| !line.is_empty());
        let empty = || Failure::usage(format!("{path}: its first line has no passphrase"));
        line.map(SecretString::from).ok_or_else(empty)
    }

    fn identities(&self) -> Result<Vec<Box<dyn age::Identity>>, Failure> {
        let parse = |line: &str| {
            let classic = line.parse::<x25519::Identity>().ok().map(|it| Box::new(it) as _);
            classic.or_else(|| line.parse::<pq::Identity>().ok().map(|it| Box::new(it) as _))
        };
        let keys: Vec<_> = self.text.lines().map(str::trim).filter_map(parse).collect();
        if keys.is_empty() {
            return Err(Failure::usage(format!(
                "{} has no line AGE-SECRET-KEY-…",
                text::path(&self.path)
            )));
        }
        Ok(keys)
    }
}
