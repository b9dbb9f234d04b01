//! Tells apart the machines that save under one name, and the paths that each of them saves.

use crate::{Source, Summary};
use api::EntryInfo;
use client::{DataDir, Failure, text};
use identity::{Digest, PublicKey};
use std::{
    collections::BTreeSet,
    fs,
    os::unix::ffi::OsStrExt,
    path::{Component, Path, PathBuf},
};

/// The machine on which this program runs.
pub struct Machine {
    /// The key of its node, which stays when the owner's key changes. A machine that only uses the
    /// node of another one goes by its host name.
    id: String,
    /// Keeps readers of the catalog from guessing paths.
    salt: Digest,
}

impl Machine {
    /// # Errors
    /// If the node's key or the host name cannot be read.
    pub fn of(data: &DataDir) -> Result<Self, Failure> {
        let salt = |secret: &[u8]| Digest::of("polity snapshot machine", &[secret]);
        if let Some(key) = data.node_key()? {
            return Ok(Self { id: key.public().to_string(), salt: salt(key.seed()) });
        }
        let read = |path: &str| {
            let text = disk::if_present(fs::read_to_string(path));
            text.map_err(|error| Failure::file(path.as_ref(), &error))
        };
        let host = read("/proc/sys/kernel/hostname")?.unwrap_or_else(|| "localhost".into());
        let secret = read("/etc/machine-id")?.unwrap_or_default();
        Ok(Self { id: host.trim().into(), salt: salt(secret.as_bytes()) })
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    pub fn took(&self, entry: &EntryInfo) -> bool {
        taken_by(entry) == self.id
    }

    /// Equal for the same paths in any order, and for all streams.
    pub(crate) fn source_id(&self, source: &Source) -> Result<String, Failure> {
        let Source::Paths(paths) = source else { return Ok("stream".into()) };
        let paths = paths.iter().map(|it| absolute(it)).collect::<Result<BTreeSet<_>, _>>()?;
        let mut parts = vec![&self.salt.0[..]];
        parts.extend(paths.iter().map(|path| path.as_os_str().as_bytes()));
        Ok(format!("{:.16}", Digest::of("polity snapshot source", &parts).to_string()))
    }
}

/// Follows no links, so that `current` stays the same path when it points at the next release.
fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    let mut plain = PathBuf::new();
    for part in std::path::absolute(path).map_err(|it| Failure::file(path, &it))?.components() {
        if part == Component::ParentDir {
            plain.pop();
        } else {
            plain.push(part);
        }
    }
    Ok(plain)
}

/// The id of the machine that took a snapshot. For an entry without one it is the node that signed,
/// unless that node acted for the holder of a grant.
pub fn taken_by(entry: &EntryInfo) -> String {
    Summary::of(entry).taken_by.unwrap_or_else(|| entry.holder.unwrap_or(entry.writer).to_string())
}

/// That machine as people read and enter it.
pub fn machine_label(entry: &EntryInfo) -> String {
    let id = taken_by(entry);
    id.parse::<PublicKey>().map_or_else(|_| text::escape(&id).into_owned(), |key| key.short())
}
