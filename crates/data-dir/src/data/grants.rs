//! The grants that the key of a data directory has given or holds: one file each.

use super::{DataDir, Error, exists};
use crate::whole_file::{read_bounded, replace};
use disk::{Disk, RealDisk};
use identity::{Digest, canonical};
use protocol::fleet::GrantChain;
use serde::{Serialize, de::DeserializeOwned};

const GRANTS: &str = "grants";
const FILE_BYTES: usize = 1 << 20;

impl DataDir {
    /// All grants, the oldest first.
    ///
    /// # Errors
    /// An error of the file system, or a damaged file.
    pub fn grants(&self) -> Result<Vec<GrantChain>, Error> {
        let mut chains: Vec<GrantChain> = self.read_values(GRANTS)?;
        chains.sort_by_key(|chain| chain.last().payload.issued);
        Ok(chains)
    }

    /// Reads the files of a directory that are named after the id of a grant.
    pub(super) fn read_values<T: Serialize + DeserializeOwned>(
        &self,
        dir: &str,
    ) -> Result<Vec<T>, Error> {
        let dir = self.root.join(dir);
        if !exists(&dir)? {
            return Ok(Vec::new());
        }
        let names = RealDisk.names(&dir).map_err(|error| Error::io(&dir, error))?;
        let read = |name: &String| {
            let path = dir.join(name);
            let bytes = read_bounded(&path, FILE_BYTES as u64).map_err(|e| Error::io(&path, e))?;
            canonical::decode(&bytes, FILE_BYTES)
                .map_err(|error| Error::Malformed { path, reason: error.to_string() })
        };
        let names = names.iter().filter(|name| name.parse::<Digest>().is_ok());
        names.map(read).collect()
    }

    /// Stores a grant durably.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn keep_grant(&self, chain: &GrantChain) -> Result<(), Error> {
        self.write_value(GRANTS, chain.id(), chain)
    }

    pub(super) fn write_value(
        &self,
        dir: &str,
        id: impl ToString,
        value: &impl Serialize,
    ) -> Result<(), Error> {
        let dir = self.root.join(dir);
        RealDisk.make_dir(&dir).map_err(|error| Error::io(&dir, error))?;
        let path = dir.join(id.to_string());
        replace(&path, &canonical::encode(value), 0o600).map_err(|error| Error::io(path, error))
    }
}
