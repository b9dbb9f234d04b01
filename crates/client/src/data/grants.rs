//! The grants that the key of a data directory has given or holds: one file each.

use super::{DataDir, Error, exists};
use crate::whole_file::{read_bounded, replace};
use disk::{Disk, RealDisk};
use identity::{Digest, canonical};
use protocol::fleet::GrantChain;

const GRANTS: &str = "grants";
const FILE_BYTES: usize = 1 << 20;

impl DataDir {
    /// All grants, the oldest first.
    ///
    /// # Errors
    /// An error of the file system, or a damaged file.
    pub fn grants(&self) -> Result<Vec<GrantChain>, Error> {
        let dir = self.root.join(GRANTS);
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
        let mut chains: Vec<GrantChain> = names.map(read).collect::<Result<_, _>>()?;
        chains.sort_by_key(|chain| chain.last().payload.issued);
        Ok(chains)
    }

    /// Stores a grant durably.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn keep_grant(&self, chain: &GrantChain) -> Result<(), Error> {
        let dir = self.root.join(GRANTS);
        RealDisk.make_dir(&dir).map_err(|error| Error::io(&dir, error))?;
        let path = dir.join(chain.id().to_string());
        replace(&path, &canonical::encode(chain), 0o600).map_err(|error| Error::io(path, error))
    }
}
