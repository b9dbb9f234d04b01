//! Clock, randomness and free disk space of this machine.

use crate::failure::Failure;
use identity::Digest;
use protocol::Time;
use std::{
    env,
    path::{Path, PathBuf},
    time::SystemTime,
};

/// The user's directory for files that commands can recreate: `polity` in the XDG cache home.
/// `None` if there is no such directory.
pub fn cache_dir() -> Option<PathBuf> {
    Some(xdg_dir("XDG_CACHE_HOME", ".cache")?.join("polity"))
}

/// The directory for the packages and the environments of Linux tasks. `None` without a home.
pub fn environments_dir() -> Option<PathBuf> {
    match env::var_os("POLITY_ENVIRONMENTS").filter(|dir| !dir.is_empty()) {
        Some(dir) => std::path::absolute(dir).ok(),
        None => Some(cache_dir()?.join("environments")),
    }
}

/// A base directory of the XDG specification: the value of `variable`, or else `default` in the
/// user's home directory. Relative paths do not count.
#[doc(hidden)]
pub fn xdg_dir(variable: &str, default: &str) -> Option<PathBuf> {
    let absolute =
        |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    absolute(variable).or_else(|| Some(absolute("HOME")?.join(default)))
}

pub fn now() -> Time {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Time(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

pub fn entropy() -> Result<[u8; 32], Failure> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(Failure::internal)?;
    Ok(bytes)
}

/// A random digest for nonces and seeds.
pub fn nonce() -> Result<Digest, Failure> {
    entropy().map(Digest)
}

/// Free bytes on the file system of `path`, or of its nearest ancestor that exists.
pub fn free_bytes(path: &Path) -> Result<u64, Failure> {
    let absolute = std::path::absolute(path).map_err(|e| Failure::file(path, &e))?;
    let there = absolute.ancestors().find(|dir| dir.exists()).unwrap_or(&absolute);
    let room = rustix::fs::statvfs(there).map_err(|e| Failure::file(there, &e.into()))?;
    Ok(room.f_bavail.saturating_mul(room.f_frsize))
}

/// Flushes the file system that holds `dir` to its disk.
pub fn sync(dir: &Path) -> Result<(), Failure> {
    let opened = std::fs::File::open(dir).map_err(|e| Failure::file(dir, &e))?;
    rustix::fs::syncfs(opened).map_err(|e| Failure::file(dir, &e.into()))
}
