//! How a program starts a node in a data directory, and what it learns about a stopped one.

use crate::data::DataDir;
use api::JoinLine;
use identity::{Digest, PublicKey};
use protocol::Time;
use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf};

/// Options for starting a node.
#[derive(Debug)]
pub struct NodeOptions {
    /// The node's data directory, which exists.
    pub data: DataDir,
    /// The genesis of the network to join, if given. Otherwise the directory has one.
    pub genesis: Option<PathBuf>,
    /// The invitation to join with.
    pub join: Option<JoinLine>,
    /// The node is a new machine of an owner that has lost all others: the owner's key in the
    /// directory admits the node, and no invitation is used.
    pub returns: bool,
    /// The ids of recoveries of the ledger that the node follows when it meets them.
    pub recoveries: Vec<Digest>,
    /// The owner's display name, sent when joining.
    pub owner_name: String,
    /// Where to listen: multiaddr texts. If empty, the network's defaults.
    pub listen: Vec<String>,
    /// Further addresses under which others reach this node: multiaddr texts.
    pub announce: Vec<String>,
    /// Peers to dial at the start: multiaddr texts that end in `/p2p/…`.
    pub bootstrap: Vec<String>,
    /// Where the local API listens. If `None`, the settings decide.
    pub api: Option<SocketAddr>,
    /// The URL of the MQTT broker of the node's edge devices. If `None`, the settings decide.
    pub mqtt: Option<String>,
}

impl NodeOptions {
    /// Options for the node of a directory that belongs to a network already.
    pub fn new(data: DataDir) -> Self {
        Self {
            data,
            genesis: None,
            join: None,
            returns: false,
            recoveries: Vec::new(),
            owner_name: String::new(),
            listen: Vec::new(),
            announce: Vec::new(),
            bootstrap: Vec::new(),
            api: None,
            mqtt: None,
        }
    }
}

/// What the settings of a data directory would make a node do.
#[derive(Clone, Debug)]
pub struct NodePlan {
    /// Addresses that the node would listen on: multiaddr texts.
    pub listen: Vec<String>,
    /// Free disk space that the node's store leaves for its journals.
    pub reserve_bytes: u64,
    /// Whether it runs the boxed services of every member.
    pub accepts_all_boxes: bool,
}

/// A damaged or missing file in a data directory.
#[derive(Clone, Debug)]
pub struct Damage {
    /// Names the file and what is lost, without a full stop.
    pub problem: String,
    /// What to do. A command for the shell has its own line, indented by two spaces.
    pub cure: String,
    /// Whether the node needs the cure to run.
    pub stops_node: bool,
}

/// The saved state of a cluster, from the log of a stopped node or from a backup.
#[derive(Clone, Debug)]
pub struct SavedCluster {
    /// The id that is unique among all clusters.
    pub cluster: String,
    /// The name that the owner gave it.
    pub name: String,
    /// The node of the directory.
    pub me: PublicKey,
    /// The members, and whether each one votes.
    pub members: BTreeMap<PublicKey, bool>,
    /// The term of the last log entry.
    pub term: u64,
    /// The index of the last log entry.
    pub index: u64,
    /// When the last entry was written.
    pub at: Time,
    /// Jobs that had not ended.
    pub jobs: usize,
}

/// A cluster with one member that continues from a saved state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestartedCluster {
    /// Its new id.
    pub cluster: String,
    /// The directory that keeps the previous log, if there was one.
    pub kept: Option<PathBuf>,
}

/// Asks the user whether to continue from a saved state.
pub type Confirm<'a> = &'a mut dyn FnMut(&SavedCluster) -> bool;

/// A simulated network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SimulationOptions {
    pub nodes: u16,
    pub liars: u16,
    pub seed: u64,
}

/// Whose API the view in a browser shows.
pub enum ViewedNode {
    Real { data: DataDir, connect: Box<dyn api::client::Connect> },
    Simulated(SimulationOptions),
}

/// A server of the view in a browser. It stops when this is dropped.
pub trait RunningView {
    fn addr(&self) -> std::net::SocketAddr;

    /// A code that lets one browser in with the rights of the owner.
    fn new_entry_code(&self) -> std::io::Result<String>;
}
