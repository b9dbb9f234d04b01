//! Stores content on real nodes: it is exchanged between them, survives the loss of some, and is
//! served over HTTP.

use crate::test_network;

mod content;
mod durable;
mod http;
mod load;
mod tiers;

use protocol::{Params, RULES};
use std::{
    fs,
    path::{Path, PathBuf},
};
use test_network::{CommandOutput, Node, found};

/// Connected nodes of different owners.
pub(crate) struct TestNetwork {
    nodes: Vec<Option<Node>>,
    homes: Vec<PathBuf>,
    dir: tempfile::TempDir,
}

impl TestNetwork {
    /// Starts nodes with additional settings for each one.
    pub(crate) fn up(count: u8, settings: impl Fn(usize) -> String) -> Self {
        Self::with_params(count, Params::default(), settings)
    }

    fn with_params(count: u8, params: Params, settings: impl Fn(usize) -> String) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let homes = found(dir.path(), count, 1, Params { rules: RULES, ..params });
        let genesis = dir.path().join("genesis.polity");
        let mut network = Self { nodes: Vec::new(), homes, dir };
        for (at, home) in network.homes.iter().enumerate() {
            fs::write(home.join("config.toml"), settings(at)).unwrap();
        }
        for home in &network.homes {
            let args = ["--genesis", genesis.to_str().unwrap()];
            network.nodes.push(Some(Node::up(home, &args, None)));
        }
        for node in network.nodes.iter_mut().flatten() {
            node.ready(u64::from(count));
        }
        network
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn node(&mut self, at: usize) -> &mut Node {
        self.nodes[at].as_mut().expect("the node runs")
    }

    pub(crate) fn kill(&mut self, at: usize) {
        self.nodes[at].take().expect("the node runs").kill();
    }

    pub(crate) fn restart(&mut self, at: usize) {
        self.nodes[at] = Some(Node::up(&self.homes[at], &[], None));
        self.node(at).ready(1);
    }

    pub(crate) fn polity(&mut self, at: usize, args: &[&str]) -> CommandOutput {
        self.node(at).polity(args)
    }
}

/// Pseudorandom bytes.
pub(crate) fn random_bytes(seed: u64, bytes: usize) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    // Unoptimised, an iterator over single bytes takes ten times as long.
    let mut random = Vec::with_capacity(bytes + 8);
    while random.len() < bytes {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        random.extend_from_slice(&state.to_le_bytes());
    }
    random.truncate(bytes);
    random
}

fn write_tree(dir: &Path) {
    fs::create_dir_all(dir.join("sub/empty")).unwrap();
    fs::write(dir.join("large"), random_bytes(1, (5 << 20) + 77)).unwrap();
    for n in 0..50 {
        fs::write(dir.join(format!("sub/{n}.txt")), format!("{n}\n")).unwrap();
    }
    std::os::unix::fs::symlink("large", dir.join("link")).unwrap();
}

/// The paths and contents in a directory tree.
fn listing(dir: &Path) -> Vec<(String, Vec<u8>)> {
    let (mut found, mut pending) = (Vec::new(), vec![dir.to_path_buf()]);
    while let Some(at) = pending.pop() {
        for entry in fs::read_dir(at).unwrap() {
            let path = entry.unwrap().path();
            let name = path.strip_prefix(dir).unwrap().to_string_lossy().into_owned();
            if path.is_symlink() {
                let target = fs::read_link(&path).unwrap();
                found.push((name, target.to_string_lossy().into_owned().into_bytes()));
            } else if path.is_dir() {
                found.push((name, Vec::new()));
                pending.push(path);
            } else {
                found.push((name, fs::read(&path).unwrap()));
            }
        }
    }
    found.sort();
    found
}
