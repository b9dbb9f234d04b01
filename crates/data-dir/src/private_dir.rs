//! Creates temporary directories that other users cannot read. Those of `tempfile` follow the
//! umask.

use std::{fs::Permissions, io, os::unix::fs::PermissionsExt};
use tempfile::TempDir;

/// A new directory in the system's temporary one, whose name begins with `prefix`.
pub fn create(prefix: &str) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir()
}
