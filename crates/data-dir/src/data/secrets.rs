//! Passwords and tokens that flows name: one file each, which only its owner can read.

use super::{DataDir, Error, check_private, exists};
use crate::whole_file::{create_new, read_bounded, replace};
use disk::{Disk, RealDisk};
use protocol::flow::check_name;
use std::{fs, io, path::PathBuf};
use zeroize::Zeroizing;

/// The largest secret.
pub const SECRET_BYTES: usize = 64 << 10;
const SECRETS: &str = "secrets";

impl DataDir {
    /// The value of a secret; `None` if nobody has set it.
    ///
    /// # Errors
    /// If the name is invalid, others can read the file, or it is not text.
    pub fn secret(&self, name: &str) -> Result<Option<Zeroizing<String>>, Error> {
        let path = self.secret_path(name)?;
        if !exists(&path)? {
            return Ok(None);
        }
        check_private(&path)?;
        let bytes = read_bounded(&path, SECRET_BYTES as u64).map_err(|e| Error::io(&path, e))?;
        let bytes = Zeroizing::new(bytes);
        let text = str::from_utf8(&bytes)
            .map_err(|_| Error::Malformed { path, reason: "it is not text".into() })?;
        Ok(Some(Zeroizing::new(text.to_string())))
    }

    /// Stores a secret durably, in place of an earlier one of this name.
    ///
    /// # Errors
    /// If the name is invalid, or an error of the file system.
    pub fn set_secret(&self, name: &str, value: &str) -> Result<(), Error> {
        let path = self.secret_path(name)?;
        let dir = self.root.join(SECRETS);
        RealDisk.make_dir(&dir).map_err(|error| Error::io(dir, error))?;
        replace(&path, value.as_bytes(), 0o600).map_err(|error| Error::io(path, error))
    }

    /// The value of a secret, which becomes `value` unless another process has set it first.
    ///
    /// # Errors
    /// As for [`Self::secret`] and [`Self::set_secret`].
    pub fn secret_or_new(&self, name: &str, value: &str) -> Result<Zeroizing<String>, Error> {
        let path = self.secret_path(name)?;
        let dir = self.root.join(SECRETS);
        RealDisk.make_dir(&dir).map_err(|error| Error::io(dir, error))?;
        match create_new(&path, value.as_bytes(), 0o600) {
            Ok(()) => Ok(Zeroizing::new(value.into())),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                self.secret(name)?.ok_or_else(|| Error::io(path, error))
            }
            Err(error) => Err(Error::io(path, error)),
        }
    }

    /// Deletes a secret, and returns whether it existed.
    ///
    /// # Errors
    /// If the name is invalid, or an error of the file system.
    pub fn remove_secret(&self, name: &str) -> Result<bool, Error> {
        let path = self.secret_path(name)?;
        match fs::remove_file(&path).and_then(|()| RealDisk.sync_dir(disk::parent_dir(&path))) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(Error::io(path, error)),
        }
    }

    /// The names of all secrets, sorted.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn secret_names(&self) -> Result<Vec<String>, Error> {
        let dir = self.root.join(SECRETS);
        if !exists(&dir)? {
            return Ok(Vec::new());
        }
        let mut names = RealDisk.names(&dir).map_err(|error| Error::io(dir, error))?;
        // A command that was killed can leave a draft, whose name begins with a dot.
        names.retain(|name| check_name(name).is_ok());
        names.sort();
        Ok(names)
    }

    fn secret_path(&self, name: &str) -> Result<PathBuf, Error> {
        check_name(name).map_err(Error::SecretName)?;
        Ok(self.root.join(SECRETS).join(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_secret_is_private_and_stays_until_it_is_removed() {
        let root = tempfile::tempdir().unwrap();
        let data = DataDir::at(root.path().join("data"));
        assert!(data.secret("pg").unwrap().is_none());
        data.set_secret("pg", "first").unwrap();
        data.set_secret("pg", "second").unwrap();
        assert_eq!(data.secret_or_new("pg", "third").unwrap().as_str(), "second");
        assert_eq!(data.secret("pg").unwrap().unwrap().as_str(), "second");
        assert_eq!(data.secret_names().unwrap(), ["pg"]);
        let mode = |path| fs::metadata(data.root.join(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode("secrets"), mode("secrets/pg")), (0o700, 0o600));
        assert!(data.remove_secret("pg").unwrap());
        assert!(!data.remove_secret("pg").unwrap());
    }

    #[test]
    fn a_name_cannot_leave_the_directory_and_an_exposed_secret_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let data = DataDir::at(root.path());
        assert!(matches!(data.secret("../owner.key"), Err(Error::SecretName(_))));
        data.set_secret("pg", "value").unwrap();
        let readable = fs::Permissions::from_mode(0o644);
        fs::set_permissions(root.path().join("secrets/pg"), readable).unwrap();
        assert!(matches!(data.secret("pg"), Err(Error::Exposed { .. })));
    }
}
