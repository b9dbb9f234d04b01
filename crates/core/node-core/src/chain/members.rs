//! Questions about nodes and their owners, as of the latest block.

use super::Chain;
use identity::PublicKey;

impl Chain {
    /// Whether a node is in the roster.
    pub fn admits(&self, node: &PublicKey) -> bool {
        self.ledger().roster().node(node).is_some()
    }

    /// Whether a node was admitted only to run tasks.
    pub fn is_temporary(&self, node: &PublicKey) -> bool {
        self.ledger().roster().is_temporary(node)
    }

    /// Whether `node` may act for the owner of `other`.
    pub fn acts_for(&self, node: &PublicKey, other: &PublicKey) -> bool {
        self.has_same_owner(node, other) && !self.is_temporary(node)
    }

    /// Whether two nodes are admitted and belong to one owner.
    pub fn has_same_owner(&self, one: &PublicKey, other: &PublicKey) -> bool {
        self.has_same_owner_if_known(one, other) == Some(true)
    }

    /// Whether two nodes belong to one owner. `None` if one of them is not admitted, which may only
    /// mean that this node lacks blocks.
    pub fn has_same_owner_if_known(&self, one: &PublicKey, other: &PublicKey) -> Option<bool> {
        let ledger = self.ledger();
        let owner = |node: &PublicKey| ledger.roster().owner_of(node);
        Some(owner(one)? == owner(other)?)
    }
}
