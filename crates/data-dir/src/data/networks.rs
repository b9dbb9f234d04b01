//! The networks in which the user is a guest. Each has a data directory without keys and without a
//! node, below `polity-networks` in the XDG data home.

use super::{DataDir, DirOrigin, Error, GENESIS, data_home};
use api::GrantToken;
use disk::{Disk, RealDisk};
use protocol::fleet::{GrantChain, Permission};

const NETWORKS: &str = "polity-networks";

impl DataDir {
    /// The directory for a network, whether it exists or not.
    ///
    /// # Errors
    /// If the name is invalid.
    pub fn for_network(name: &str) -> Result<Self, Error> {
        let is_plain = name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
        if !is_plain || !(1..=64).contains(&name.len()) || name.starts_with('-') {
            return Err(Error::NetworkName(protocol::printable(name, 80).to_string()));
        }
        Ok(Self::at(data_home()?.join(NETWORKS).join(name)))
    }

    /// The directory of a network that the user has added.
    ///
    /// # Errors
    /// If there is none.
    pub fn of_network(name: &str) -> Result<Self, Error> {
        let data = Self::for_network(name)?;
        if data.root.join(GENESIS).exists() { Ok(data) } else { Err(Error::NoNetwork(name.into())) }
    }

    /// All added networks, sorted by name.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn networks() -> Result<Vec<Self>, Error> {
        let Ok(dir) = data_home().map(|home| home.join(NETWORKS)) else { return Ok(Vec::new()) };
        let names =
            disk::if_present(RealDisk.names(&dir)).map_err(|error| Error::io(&dir, error))?;
        let mut names = names.unwrap_or_default();
        names.sort();
        let added = names.iter().filter_map(|name| Self::of_network(name).ok());
        Ok(added.map(|data| Self { origin: DirOrigin::Own, ..data }).collect())
    }

    /// The name for `--network`, if this is the directory of one.
    pub fn network_name(&self) -> Option<&str> {
        self.root.strip_prefix(data_home().ok()?.join(NETWORKS)).ok()?.to_str()
    }

    /// The grant with which commands order jobs through somebody else's node.
    ///
    /// # Errors
    /// If the token cannot be read.
    pub fn guest_grant(&self) -> Result<Option<GrantChain>, Error> {
        let token = self.token()?.and_then(|token| token.parse::<GrantToken>().ok());
        let chain = token.map(|GrantToken(proof)| proof.payload.chain);
        Ok(chain.filter(|chain| chain.last().payload.allows(&Permission::Submit)))
    }
}
