//! The invitations that a node has created, without their secrets: one file each.

use super::{DataDir, Error};
use crate::whole_file::read_bounded;
use disk::{Disk, RealDisk, if_present};
use identity::{PublicKey, Signed, canonical};
use protocol::{Invitation, Time};
use std::fs;

const INVITATIONS: &str = "invitations";
const FILE_BYTES: usize = 4 << 10;

impl DataDir {
    /// The invitations that have not expired at `time`, by their expiry. Deletes the others.
    ///
    /// # Errors
    /// An error of the file system, or a damaged file.
    pub fn unexpired_invitations(&self, time: Time) -> Result<Vec<Signed<Invitation>>, Error> {
        let dir = self.root.join(INVITATIONS);
        let names = if_present(RealDisk.names(&dir)).map_err(|error| Error::io(&dir, error))?;
        let mut invitations = Vec::new();
        for name in names.iter().flatten().filter(|name| name.parse::<PublicKey>().is_ok()) {
            let path = dir.join(name);
            let read = if_present(read_bounded(&path, FILE_BYTES as u64));
            let Some(bytes) = read.map_err(|error| Error::io(&path, error))? else { continue };
            let invitation: Signed<Invitation> =
                canonical::decode(&bytes, FILE_BYTES).map_err(|error| Error::Malformed {
                    path: path.clone(),
                    reason: error.to_string(),
                })?;
            if invitation.payload.expires < time {
                if_present(fs::remove_file(&path)).map_err(|error| Error::io(&path, error))?;
            } else {
                invitations.push(invitation);
            }
        }
        invitations.sort_by_key(|invitation| invitation.payload.expires);
        Ok(invitations)
    }

    /// Stores an invitation durably.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn keep_invitation(&self, invitation: &Signed<Invitation>) -> Result<(), Error> {
        self.write_value(INVITATIONS, invitation.payload.key, invitation)
    }
}
