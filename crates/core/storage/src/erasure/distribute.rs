//! Sends the shards of a protected object to the nodes that are to hold them.

use super::{
    Error, ShardManager, pages::slot_bytes, shard_manager::Inner, store_shards::StoreRequest, wire,
};
use futures::{StreamExt, stream};
use identity::{PublicKey, Signed};
use objects::Cid;
use protocol::durability::{Candidate, KeepReply, KeepRequest, Placement, Tolerance, fill_slots};
use std::collections::{BTreeMap, BTreeSet};

/// The result of [`ShardManager::distribute`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Distribution {
    pub placement: Signed<Placement>,
    /// How many nodes or owners may be lost before the object is.
    pub tolerance: Tolerance,
    /// Nodes that did not take shards, each with its reason. Other nodes took their place.
    pub failed: Vec<(PublicKey, String)>,
}

impl ShardManager {
    /// Gives the shards of an object to candidates: to different owners as far as there are enough,
    /// then to different nodes. Several nodes get shards at the same time. When one refuses, the
    /// next round chooses another. Slots that have a holder keep it. When this returns, every shard
    /// is durable with its holder. This node can be a candidate, too.
    ///
    /// # Errors
    /// [`Error::NotPlaced`] with the nodes that refused, [`Error::Unknown`], [`Error::Store`].
    pub async fn distribute(
        &self,
        manifest: Cid,
        candidates: &[Candidate],
    ) -> Result<Distribution, Error> {
        let inner = &*self.inner;
        let record = inner.record(&manifest)?;
        let durability = record.manifest.payload.durability;
        let bytes = slot_bytes(&*inner.parts.blobs, &record.manifest.payload).await?;
        let largest = bytes.into_iter().max().unwrap_or_default();
        let (mut slots, mut sequence) = match &record.placement {
            Some(known) => {
                let slots = known.payload.slots.iter().copied().map(Some).collect();
                (slots, known.payload.sequence + 1)
            }
            None => (vec![None; durability.total()], 0),
        };
        let mut candidates = candidates.to_vec();
        let mut placed: BTreeMap<PublicKey, Vec<usize>> = BTreeMap::new();
        let mut failed: Vec<(PublicKey, String)> = Vec::new();
        // Every round removes a candidate or is the last one.
        loop {
            let Some(filled) = fill_slots(&slots, &candidates, largest) else {
                let slots = durability.total();
                return Err(Error::NotPlaced { slots, bytes: largest, failed });
            };
            let placement = Placement { manifest, sequence, slots: filled };
            let placement = Signed::new(placement, inner.parts.network, &inner.parts.key);
            let nodes: BTreeSet<PublicKey> = placement.payload.slots.iter().copied().collect();
            let new =
                |node: &PublicKey| placed.get(node) != Some(&placement.payload.slots_of(node));
            let asked: Vec<PublicKey> = nodes.iter().copied().filter(new).collect();
            let results = inner.send_shards(&asked, &placement).await;
            slots = placement.payload.slots.iter().copied().map(Some).collect();
            let mut all_accepted = true;
            for (node, result) in asked.into_iter().zip(results) {
                match result {
                    Ok(_) => drop(placed.insert(node, placement.payload.slots_of(&node))),
                    Err(error) => {
                        all_accepted = false;
                        failed.push((node, reason(error)));
                        candidates.retain(|candidate| candidate.node != node);
                        slots
                            .iter_mut()
                            .filter(|slot| **slot == Some(node))
                            .for_each(|slot| *slot = None);
                    }
                }
            }
            sequence += 1;
            if all_accepted {
                return inner.finish(placement, &candidates, failed).await;
            }
        }
    }
}

impl Inner {
    /// Asks nodes to store their shards of a placement. The results are in the order of the nodes.
    async fn send_shards(
        &self,
        nodes: &[PublicKey],
        placement: &Signed<Placement>,
    ) -> Vec<Result<u64, Error>> {
        let ask = |node| self.store_at(node, placement.clone(), Vec::new(), None);
        let asks = nodes.iter().copied().map(ask);
        stream::iter(asks).buffered(self.parts.config.peers_at_once.max(1)).collect().await
    }

    /// Makes a node, this one or another, store its shards of a placement. It may fetch them from
    /// the nodes in `from`, with at most `pace` bytes per second.
    pub(super) async fn store_at(
        &self,
        node: PublicKey,
        placement: Signed<Placement>,
        from: Vec<PublicKey>,
        pace: Option<u64>,
    ) -> Result<u64, Error> {
        if node == self.me() {
            let request = StoreRequest { node, lending: None, from, pace, stream: None };
            let held = self.store_shards(placement, request).await;
            return held.map_err(|why| Error::Peer { node, reason: why.to_string() });
        }
        match self.ask(node, &KeepRequest::Keep { placement, from, pace }).await? {
            KeepReply::Kept { bytes } => Ok(bytes),
            _ => Err(wire::unexpected_reply(&*self.parts.streams, node)),
        }
    }

    /// Records the final placement and sends it to every holder.
    async fn finish(
        &self,
        placement: Signed<Placement>,
        candidates: &[Candidate],
        failed: Vec<(PublicKey, String)>,
    ) -> Result<Distribution, Error> {
        let manifest = placement.payload.manifest;
        let record = self.record(&manifest)?;
        let payload = record.manifest.payload.clone();
        self.replace(manifest, record, placement.clone()).await?;
        self.announce(&placement, &placement.payload.slots).await;
        self.release_parity(&payload).await?;
        let owner_of = |node: &PublicKey| {
            candidates
                .iter()
                .find(|candidate| candidate.node == *node)
                .map_or(*node, |candidate| candidate.owner)
        };
        let slots = placement.payload.slots.iter();
        let holders: Vec<_> = slots.map(|node| (*node, owner_of(node))).collect();
        let need = payload.durability.data();
        let tolerance = Tolerance::of(&holders, need).expect("every slot has a holder");
        Ok(Distribution { placement, tolerance, failed })
    }

    /// Sends a placement to nodes. A node that misses it learns it from other nodes later.
    pub(super) async fn announce(&self, placement: &Signed<Placement>, nodes: &[PublicKey]) {
        let nodes: BTreeSet<PublicKey> =
            nodes.iter().copied().filter(|node| *node != self.me()).collect();
        let asks = nodes.into_iter().map(|node| async move {
            let request = KeepRequest::Note { placement: placement.clone() };
            (node, self.ask(node, &request).await)
        });
        let mut results =
            stream::iter(asks).buffer_unordered(self.parts.config.peers_at_once.max(1));
        while let Some((node, result)) = results.next().await {
            if let Err(error) = result {
                tracing::debug!(node = %node.short(), %error, "a node missed the new placement");
            }
        }
    }
}

/// The reason of an error, without the name of the node.
fn reason(error: Error) -> String {
    match error {
        Error::Peer { reason, .. } => reason,
        other => other.to_string(),
    }
}
