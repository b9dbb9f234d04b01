//! Lets a client's request wait for outputs that the home is fetching. The request itself does not
//! know their executors, and would search the network.

use super::Home;
use concurrency::lock;
use objects::{Cid, Codec, links};
use protocol::port::{BlobError, Blobs};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{sync::watch, time::timeout};

/// After this time a request looks for the blocks itself.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// For each root, a channel that changes after a request for it, and closes when its fetch ends.
#[derive(Default)]
pub(super) struct IncomingOutputs(Mutex<HashMap<Cid, watch::Receiver<()>>>);

/// Marks roots as incoming until it is dropped.
pub(super) struct Incoming {
    all: Arc<IncomingOutputs>,
    roots: Vec<Cid>,
    open: watch::Sender<()>,
}

impl IncomingOutputs {
    pub(super) fn begin(self: &Arc<Self>, roots: Vec<Cid>) -> Incoming {
        let (open, fetch) = watch::channel(());
        lock(&self.0).extend(roots.iter().map(|root| (*root, fetch.clone())));
        Incoming { all: self.clone(), roots, open }
    }
}

impl Incoming {
    pub(super) fn wake_readers(&self) {
        self.open.send_replace(());
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        let mut all = lock(&self.all.0);
        self.roots.iter().for_each(|root| drop(all.remove(root)));
    }
}

impl Home {
    /// Waits for a fetch that may still bring a block that a search did not find: it outlasts
    /// an outage. Returns whether there was one.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub async fn wait_for_delayed_output(&self, cid: Cid) -> Result<bool, BlobError> {
        let fetches = lock(&self.incoming_outputs.0).clone();
        for (root, mut fetch) in fetches {
            if root == cid || self.has_part(root, cid).await? {
                while fetch.changed().await.is_ok() {}
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the stored nodes of an output link to a block. An output has at most three levels.
    async fn has_part(&self, root: Cid, part: Cid) -> Result<bool, BlobError> {
        let parts = self.stored_links(root).await?;
        for node in parts {
            if node == part || self.stored_links(node).await?.contains(&part) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn stored_links(&self, cid: Cid) -> Result<Vec<Cid>, BlobError> {
        let block = if cid.codec() == Codec::Raw { None } else { self.store.get(cid).await? };
        Ok(block.and_then(|block| links(cid, &block).ok()).unwrap_or_default())
    }

    /// Waits for those of `cids` that the store lacks and that are on their way.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn wait_for_outputs(&self, cids: &[Cid]) -> Result<(), BlobError> {
        let (cids, fetches): (Vec<_>, Vec<_>) = {
            let incoming = lock(&self.incoming_outputs.0);
            cids.iter().filter_map(|cid| Some((*cid, incoming.get(cid)?.clone()))).unzip()
        };
        if cids.is_empty() {
            return Ok(());
        }
        let stored = self.store.has(cids).await?;
        let ended = async {
            for (mut fetch, is_stored) in fetches.into_iter().zip(stored) {
                if !is_stored {
                    let _closed = fetch.changed().await;
                }
            }
        };
        let _in_time = timeout(MAX_WAIT, ended).await;
        Ok(())
    }
}
