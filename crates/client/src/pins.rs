//! Finds the networks that the user trusts ("pins") on this machine.

use crate::{
    data::{DataDir, DirOrigin},
    failure::Failure,
    text, text_file,
    verify::NetworkPins,
};
use identity::NetworkId;
use std::path::{Path, PathBuf};

const FILE_BYTES: u64 = 1 << 20;

/// The networks that the user pins: the hash or genesis file `named`. Without it, the networks
/// of the data directories in `data`, and those in `polity/networks` in the XDG configuration
/// home, which has one hash per line and comments after `#`.
///
/// If only data directories that the user did not name pin networks, others are not refused: the
/// node that ran the job may have its data directory elsewhere.
pub fn load(named: Option<&str>, data: &[DataDir]) -> Result<NetworkPins, Failure> {
    if let Some(named) = named {
        return NetworkPins::named(named);
    }
    let (mut pins, mut refuse_others) = (Vec::new(), false);
    for data in data {
        if let Some(genesis) = data.genesis()? {
            refuse_others |= data.origin() == DirOrigin::Named;
            let by = text::path(&data.root().join("genesis.polity"));
            pins.push((genesis.network(), by));
        }
    }
    let listed = match networks_file().filter(|path| path.exists()) {
        Some(path) => read_networks(&path)?,
        None => Vec::new(),
    };
    refuse_others |= !listed.is_empty();
    pins.extend(listed);
    Ok(NetworkPins { pins, refuse_others })
}

fn networks_file() -> Option<PathBuf> {
    Some(crate::machine::xdg_dir("XDG_CONFIG_HOME", ".config")?.join("polity/networks"))
}

fn read_networks(path: &Path) -> Result<Vec<(NetworkId, String)>, Failure> {
    let text = text_file::read(path, FILE_BYTES)?;
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    lines
        .enumerate()
        .filter(|(_, line)| !line.is_empty())
        .map(|(number, line)| {
            let by = format!("{}:{}", text::path(path), number + 1);
            let network = line.parse().map_err(|e| {
                Failure::usage(format!("{by}: {e}"))
                    .next("write one hash of a network in each line; a comment can follow after #")
            })?;
            Ok((network, by))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::Digest;

    fn network(n: u8) -> NetworkId {
        NetworkId(Digest([n; 32]))
    }

    #[test]
    fn the_networks_file_allows_comments_and_errors_name_the_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("networks");
        std::fs::write(&path, format!("# ours\n\n{}  # lab\n", network(1))).unwrap();
        assert_eq!(read_networks(&path).unwrap()[0].0, network(1));
        std::fs::write(&path, "\nnonsense\n").unwrap();
        assert!(read_networks(&path).unwrap_err().message.contains("networks:2"));
    }

    #[test]
    fn a_pin_that_is_neither_hash_nor_genesis_is_refused() {
        assert_eq!(load(Some(&network(5).to_string()), &[]).unwrap().pins[0].0, network(5));
        assert!(load(Some("/no/such/file"), &[]).is_err());
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("other");
        std::fs::write(&other, "to be or not to be").unwrap();
        let refused = load(other.to_str(), &[]).unwrap_err();
        assert!(
            refused.message.ends_with("other is not a genesis file, or it is damaged"),
            "{refused}"
        );
    }

    #[test]
    fn only_a_directory_that_the_user_named_refuses_other_networks() {
        let dir = tempfile::tempdir().unwrap();
        let named = DataDir::at(dir.path());
        crate::founding::found_alone(&named).unwrap();
        let own = named.genesis().unwrap().unwrap().network();
        let pins = load(None, &[named]).unwrap();
        assert_eq!(pins.choose(network(9)).0, Some(own), "so that verification fails");
        let pins = load(None, &[DataDir::unnamed(dir.path())]).unwrap();
        assert_eq!((pins.choose(own).0, pins.choose(network(9)).0), (Some(own), None));
    }
}
