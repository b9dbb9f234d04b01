//! The revocations that the node of a data directory has accepted and the ledger lacks: one file
//! each.

use super::{DataDir, Error};
use disk::if_present;
use identity::{Digest, Signed};
use protocol::fleet::Revocation;
use std::fs;

const REVOCATIONS: &str = "revocations";

impl DataDir {
    /// # Errors
    /// An error of the file system, or a damaged file.
    pub fn revocations(&self) -> Result<Vec<Signed<Revocation>>, Error> {
        self.read_values(REVOCATIONS)
    }

    /// Stores a revocation durably.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn keep_revocation(&self, revocation: &Signed<Revocation>) -> Result<(), Error> {
        self.write_value(REVOCATIONS, revocation.payload.chain.id(), revocation)
    }

    /// # Errors
    /// An error of the file system.
    pub fn remove_revocation(&self, grant: Digest) -> Result<(), Error> {
        let path = self.root.join(REVOCATIONS).join(grant.to_string());
        if_present(fs::remove_file(&path)).map(drop).map_err(|error| Error::io(path, error))
    }
}
