//! The IPFS peers that a user names with `--from`, and fetching from them into a node's store.

use super::maintenance;
use crate::terminal::out::Out;
use api::{MaintenanceTask, NodeApi, PinMode};
use client::{content::list::unreadable, failure::Failure};
use objects::{Cid, LinkCid, Resolved};

/// The peers that the node asks first.
#[derive(Debug, clap::Args)]
pub(crate) struct IpfsSources {
    /// Address of an IPFS peer to ask first; repeat the option for more
    #[arg(long = "from", value_name = "PEER")]
    pub(crate) peers: Vec<String>,
}

impl IpfsSources {
    /// Tells the node about the peers. Returns whether nothing needs to be fetched: the user named
    /// no peer, and the node has the root.
    pub(crate) async fn begin(&self, node: &impl NodeApi, root: &LinkCid) -> Result<bool, Failure> {
        if root.inline().is_some() {
            return Ok(self.peers.is_empty());
        }
        let root = root.cid().map_err(|error| Failure::usage(error.to_string()))?;
        if self.peers.is_empty() {
            return Ok(node.has(vec![root]).await? == [true]);
        }
        let (mode, from) = (PinMode::Direct, self.peers.clone());
        maintenance::run_quietly(node, MaintenanceTask::Fetch { root, mode, from }).await?;
        Ok(false)
    }

    /// Makes the node fetch content and everything below it.
    pub(crate) async fn fetch_all(
        &self,
        node: &impl NodeApi,
        link: &LinkCid,
        content: &Resolved,
        out: Out,
    ) -> Result<(), Failure> {
        if link.inline().is_none() {
            return self.fetch(node, content.cid, out).await;
        }
        // The block is in its own CID, so only what it links to can be fetched.
        for below in objects::links(content.cid, &content.bytes).map_err(unreadable)? {
            self.fetch(node, below, out).await?;
        }
        Ok(())
    }

    async fn fetch(&self, node: &impl NodeApi, root: Cid, out: Out) -> Result<(), Failure> {
        let (mode, from) = (PinMode::Recursive, self.peers.clone());
        maintenance::run_with_progress(node, MaintenanceTask::Fetch { root, mode, from }, out)
            .await
            .map(drop)
    }
}
