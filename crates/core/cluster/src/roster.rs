//! What the cluster needs to know of the ledger's roster.

use identity::PublicKey;
use std::sync::Arc;

/// The roster as this node's ledger has it now. The default is an empty one.
#[derive(Clone)]
pub struct RosterView {
    /// Whether a node was removed from the network. Such a node never returns.
    pub has_left: Arc<dyn Fn(&PublicKey) -> bool + Send + Sync>,
    /// Whether a node was admitted only to run tasks, whatever labels it states.
    pub is_temporary: Arc<dyn Fn(&PublicKey) -> bool + Send + Sync>,
    /// The admitted nodes of this node's owner in all clusters, without temporary ones.
    pub own_nodes: Arc<dyn Fn() -> Vec<PublicKey> + Send + Sync>,
}

impl Default for RosterView {
    fn default() -> Self {
        Self {
            has_left: Arc::new(|_| false),
            is_temporary: Arc::new(|_| false),
            own_nodes: Arc::new(Vec::new),
        }
    }
}
