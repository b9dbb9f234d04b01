//! Creates temporary directories that other users cannot read. Those of `tempfile` follow the
//! umask.

use std::{fs::Permissions, io, os::unix::fs::PermissionsExt};
use tempfile::TempDir;

/// A new directory in the system's temporary one, whose name begins with `prefix`.
pub fn create(prefix: &str) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir()
}

/// As [`create`], for large files. The system's temporary directory may be in memory, so this
/// prefers the user's cache.
pub fn create_large(prefix: &str) -> io::Result<TempDir> {
    let Some(cache) = crate::machine::cache_dir() else { return create(prefix) };
    let mut builder = tempfile::Builder::new();
    builder.prefix(prefix).permissions(Permissions::from_mode(0o700));
    std::fs::create_dir_all(&cache)
        .and_then(|()| builder.tempdir_in(&cache))
        .or_else(|_| create(prefix))
}
