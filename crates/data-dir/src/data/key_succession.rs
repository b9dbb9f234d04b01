//! What passes from one `owner.key` to the next: the TLS authority, and copies for other machines.

use super::{
    DataDir, Error, NEXT_OWNER_KEY,
    key_file::{self, KeyFile},
};
use crate::{text, tls::AuthoritySeed, whole_file::replace};
use identity::{PublicKey, SecretKey};
use protocol::Time;
use std::{fs, path::PathBuf, time::UNIX_EPOCH};
use zeroize::Zeroizing;

impl DataDir {
    fn owner_key_path(&self) -> PathBuf {
        self.root.join("owner.key")
    }

    /// The owner's TLS authority, if this directory has the owner's key.
    ///
    /// # Errors
    /// If the key cannot be read or used.
    pub fn authority(&self) -> Result<Option<AuthoritySeed>, Error> {
        let file = key_file::read_whole(&self.owner_key_path(), "owner")?;
        Ok(file.map(|file| file.inherited.unwrap_or_else(|| AuthoritySeed::of(&file.key))))
    }

    /// The key that is to replace the owner's key. If there is none, it is created from `entropy`.
    #[doc(hidden)]
    pub fn next_owner_key(
        &self,
        entropy: [u8; 32],
        keeps_authority: bool,
    ) -> Result<SecretKey, Error> {
        let path = self.root.join(NEXT_OWNER_KEY);
        if let Some(key) = key_file::read(&path, "owner")? {
            return Ok(key);
        }
        let inherited = if keeps_authority { self.authority()? } else { None };
        key_file::keep(&path, "owner", KeyFile { key: SecretKey::from_seed(entropy), inherited })
    }

    /// Whether a schedule created the next key. Only such a key inherits the authority.
    #[doc(hidden)]
    pub fn has_scheduled_next_owner_key(&self) -> Result<bool, Error> {
        let next = key_file::read_whole(&self.root.join(NEXT_OWNER_KEY), "owner")?;
        Ok(next.is_some_and(|next| next.inherited.is_some()))
    }

    /// Whether the next key would bring back an authority that was replaced since the key was
    /// created.
    #[doc(hidden)]
    pub fn has_stale_next_owner_key(&self) -> Result<bool, Error> {
        let next = key_file::read_whole(&self.root.join(NEXT_OWNER_KEY), "owner")?;
        let Some(inherited) = next.and_then(|next| next.inherited) else { return Ok(false) };
        Ok(self.authority()?.is_some_and(|present| present.origin != inherited.origin))
    }

    /// When `owner.key` was written.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn owner_key_written(&self) -> Result<Option<Time>, Error> {
        let path = self.owner_key_path();
        let time = disk::if_present(fs::metadata(&path).and_then(|file| file.modified()));
        let time = time.map_err(|error| Error::io(&path, error))?;
        Ok(time.map(|time| Time(text::as_ms(time.duration_since(UNIX_EPOCH).unwrap_or_default()))))
    }

    /// The text of `owner.key`, if it holds this key.
    ///
    /// # Errors
    /// If the key cannot be read or used.
    pub fn export_owner_key(&self, key: PublicKey) -> Result<Option<Zeroizing<String>>, Error> {
        let file = key_file::read_whole(&self.owner_key_path(), "owner")?;
        Ok(file.filter(|file| file.key.public() == key).map(|file| key_file::text(&file, "owner")))
    }

    /// Replaces `owner.key` by an exported one, durably.
    ///
    /// # Errors
    /// If the text does not hold this key, or the disk fails.
    pub fn import_owner_key(&self, text: &[u8], key: PublicKey) -> Result<(), Error> {
        let path = self.owner_key_path();
        if !key_file::parse(text, "owner").is_ok_and(|file| file.key.public() == key) {
            return Err(Error::Malformed { path, reason: "its replacement is another key".into() });
        }
        replace(&path, text, 0o600).map_err(|error| Error::io(&path, error))
    }
}
