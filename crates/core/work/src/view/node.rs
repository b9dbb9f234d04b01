//! What a home knows about a node.

use crate::{
    NodeHistory, Work,
    state::{Link, NodeState},
};
use identity::PublicKey;
use protocol::{JobId, NodeLoad, Profile, TaskIndex};
use std::collections::BTreeSet;

/// The state of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    pub node: PublicKey,
    pub connected: bool,
    pub load: NodeLoad,
    /// Cores that its replicas reserve.
    pub cpus_taken: u16,
    pub history: NodeHistory,
}

impl Work {
    /// The state of a node; `None` if the home does not know it.
    pub fn node(&self, node: &PublicKey) -> Option<NodeView> {
        self.workers.state(node).map(|state| self.view_of(node, state))
    }

    /// The state of all known nodes, sorted by key.
    pub fn nodes(&self) -> impl Iterator<Item = NodeView> {
        self.workers.nodes().map(|(node, state)| self.view_of(node, state))
    }

    /// The tasks of which a node has a replica that it has not revealed, sorted.
    pub fn tasks_on(&self, node: &PublicKey) -> Vec<(JobId, TaskIndex)> {
        self.workers.open_replicas(node)
    }

    /// The history of a node, if the home knows it.
    pub fn history(&self, node: &PublicKey) -> Option<&NodeHistory> {
        self.workers.history(node)
    }

    /// The last profile of a node in the log.
    pub fn profile(&self, node: &PublicKey) -> Option<&Profile> {
        self.workers.profile(node)
    }

    fn view_of(&self, node: &PublicKey, state: &NodeState) -> NodeView {
        let info = &state.info;
        let waiting: usize = state.queue.values().map(BTreeSet::len).sum();
        NodeView {
            node: *node,
            connected: state.link == Link::Up,
            load: NodeLoad {
                used: state.outstanding,
                slots: self.workers.slots(),
                waiting: u32::try_from(waiting).unwrap_or(u32::MAX),
                fuel_ms: state.fuel_ms(),
                history: info
                    .by_kind
                    .values()
                    .map(NodeHistory::factor)
                    .fold(info.history.factor(), u32::min),
                cordon: info.cordon.clone(),
                windows: info.windows.iter().map(|window| (window.from, window.until)).collect(),
            },
            cpus_taken: state.taken().cpus,
            history: info.history,
        }
    }
}
