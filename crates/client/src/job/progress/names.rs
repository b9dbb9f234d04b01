//! Names of the owners of nodes, for messages.

use crate::failure::Failure;
use api::NodeApi;
use identity::PublicKey;
use std::collections::BTreeMap;

/// For each node, its owner and the owner's name.
#[derive(Clone, Debug, Default)]
pub struct OwnerNames(BTreeMap<PublicKey, (PublicKey, String)>);

impl OwnerNames {
    /// Reads the names from the node's view of the ledger.
    pub async fn fetch(node: &impl NodeApi) -> Result<Self, Failure> {
        let nodes = crate::nodes::admitted(node).await?;
        Ok(nodes.into_iter().map(|info| (info.node, (info.owner, info.owner_name))).collect())
    }

    /// Whether no names were fetched.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The owner of a node, with the owner's name.
    pub fn owner(&self, node: &PublicKey) -> Option<(PublicKey, &str)> {
        self.0.get(node).map(|(owner, name)| (*owner, name.as_str()))
    }

    /// The name of an owner that has a node.
    pub fn owner_name(&self, owner: &PublicKey) -> Option<&str> {
        self.0.values().find(|(of, _)| of == owner).map(|(_, name)| name.as_str())
    }

    /// Formats a node with its owner: `…abcd1234 (run by Elm)`.
    pub fn node(&self, node: &PublicKey) -> String {
        match self.owner(node) {
            Some((_, name)) => format!("…{} (run by {name})", node.short()),
            None => format!("…{}", node.short()),
        }
    }
}

impl FromIterator<(PublicKey, (PublicKey, String))> for OwnerNames {
    fn from_iter<I: IntoIterator<Item = (PublicKey, (PublicKey, String))>>(all: I) -> Self {
        Self(all.into_iter().collect())
    }
}
