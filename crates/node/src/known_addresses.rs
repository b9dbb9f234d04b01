//! Remembers where other nodes were, so that this one finds them again after a restart, also if the
//! founders and the inviter are gone.

use client::whole_file::{read_bounded, replace};
use network::{KnownAddresses, Network};
use node_core::chain::Chain;
use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

pub(crate) const FILE: &str = "addresses.json";
/// More than the file takes with the default maximum number of peers.
const MAX_BYTES: u64 = 64 << 20;
/// The shortest time between two writes.
const PAUSE: Duration = Duration::from_secs(5);

/// Gives the network what this node knew before a restart.
pub(crate) fn recall(root: &Path, network: &Network) {
    let known = match read(&root.join(FILE)) {
        Ok(known) => known,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return,
        // The node finds others without it, as at the first start.
        Err(error) => return tracing::warn!(%error, "{FILE} cannot be read and is ignored"),
    };
    network.recall(known);
}

fn read(path: &Path) -> io::Result<KnownAddresses> {
    Ok(serde_json::from_slice(&read_bounded(path, MAX_BYTES)?)?)
}

/// Writes the file whenever an address changed. Never ends.
pub(crate) async fn keep(root: PathBuf, network: Network, chain: Chain) -> anyhow::Result<()> {
    // A full address book drops peers that the node should look for after a restart.
    let mut written = read(&root.join(FILE)).unwrap_or_default();
    let mut compared = None;
    let mut pause = tokio::time::interval(PAUSE);
    loop {
        pause.tick().await;
        let version = network.addresses_version();
        if compared.replace(version) == Some(version) {
            continue;
        }
        let mut known = network.known_addresses();
        for (peer, addresses) in &written.peers {
            known.peers.entry(*peer).or_insert_with(|| addresses.clone());
        }
        known.peers.retain(|peer, _| chain.admits(peer));
        if known == written || known.peers.is_empty() {
            continue;
        }
        let path = root.join(FILE);
        let bytes = serde_json::to_vec_pretty(&known)?;
        match tokio::task::spawn_blocking(move || replace(&path, &bytes, 0o600)).await? {
            Ok(()) => written = known,
            Err(error) => {
                tracing::debug!(%error, "{FILE} cannot be written; it is tried again");
                compared = None;
            }
        }
    }
}
