//! Connects `storage::erasure`, which keeps content available when machines are lost, with this
//! node's store, peers and ledger.

use crate::{
    chain::Chain,
    peer_info_cache::{PATIENCE, PeerInfoCache},
    restrictions::Restrictions,
};
use anyhow::Context;
use futures::{FutureExt, future::try_join_all};
use identity::PublicKey;
use objects::Cid;
use protocol::{
    durability::{Candidate, fill_slots},
    port::{Answer, BlobError, Clock, Presence, Streams},
};
use std::{collections::BTreeMap, sync::Arc};
use storage::{
    Label, Pin, PinMode, Store,
    erasure::{
        LendingQuota, PinStore, Server, ShardManager,
        repair::{Neighbours, Repairer},
    },
};

/// Pins that are written at the same time: they share their syncs to disk.
const MAX_PARALLEL_PINS: usize = 64;
/// Pins that are read in one request.
const PAGE_PINS: usize = 1_000;

/// Keeps the blocks of protected objects, as pins of the store.
#[derive(Clone)]
pub struct Pins {
    pub store: Store,
    pub clock: Arc<dyn Clock>,
}

impl Pins {
    async fn replace(self, label: String, blocks: Vec<Cid>) -> Result<(), BlobError> {
        let label = parsed(&label)?;
        let since_ms = self.clock.now().0;
        let pins: Vec<_> = (0..)
            .zip(&blocks)
            .map(|(index, root): (u32, _)| Pin {
                label: label.clone(),
                root: *root,
                mode: PinMode::Direct,
                since_ms,
                // Pins have no order, but the blocks under a label have one.
                note: Some(format!("{index:08}")),
            })
            .collect();
        for chunk in pins.chunks(MAX_PARALLEL_PINS) {
            try_join_all(chunk.iter().map(|pin| self.store.pin(pin.clone())))
                .await
                .map_err(blob_error)?;
        }
        for pin in self.with_prefix(label.as_str()).await? {
            if pin.label == label && !blocks.contains(&pin.root) {
                self.store.unpin(pin.label, pin.root).await.map_err(blob_error)?;
            }
        }
        Ok(())
    }

    /// All pins whose label starts with `prefix`.
    async fn with_prefix(&self, prefix: &str) -> Result<Vec<Pin>, BlobError> {
        let mut pins: Vec<Pin> = Vec::new();
        loop {
            let after = pins.last().map(|pin| (pin.label.clone(), pin.root));
            let page = self.store.pins(prefix, after, PAGE_PINS).await.map_err(blob_error)?;
            let is_last = page.len() < PAGE_PINS;
            pins.extend(page);
            if is_last {
                return Ok(pins);
            }
        }
    }
}

impl PinStore for Pins {
    fn keep(&self, label: String, blocks: Vec<Cid>) -> Answer<'static, Result<(), BlobError>> {
        self.clone().replace(label, blocks).boxed()
    }

    fn release(&self, label: String) -> Answer<'static, Result<(), BlobError>> {
        self.clone().replace(label, Vec::new()).boxed()
    }

    fn kept(&self, prefix: String) -> Answer<'static, Result<Vec<(String, Vec<Cid>)>, BlobError>> {
        let pins = self.clone();
        async move {
            let mut by_label: BTreeMap<String, Vec<(Option<String>, Cid)>> = BTreeMap::new();
            for pin in pins.with_prefix(&escaped(&prefix)).await? {
                let label = unescaped(pin.label.as_str());
                by_label.entry(label).or_default().push((pin.note, pin.root));
            }
            let ordered = |(label, mut blocks): (String, Vec<_>)| {
                blocks.sort();
                (label, blocks.into_iter().map(|(_, cid)| cid).collect())
            };
            Ok(by_label.into_iter().map(ordered).collect())
        }
        .boxed()
    }
}

/// Labels of pins cannot contain a plus; a colon stands for it.
fn escaped(label: &str) -> String {
    label.replace('+', ":")
}

fn unescaped(label: &str) -> String {
    label.replace(':', "+")
}

fn parsed(label: &str) -> Result<Label, BlobError> {
    escaped(label).parse().map_err(blob_error)
}

fn blob_error(error: storage::Error) -> BlobError {
    match error {
        storage::Error::Blob(error) => error,
        error => BlobError::Io(error.to_string()),
    }
}

/// The nodes of the roster, as candidates to hold shards and as peers for which this node holds
/// some.
#[derive(Clone)]
pub struct Members {
    pub chain: Chain,
    pub peers: Arc<dyn Streams>,
    /// Bytes that every node is assumed to lend until it refuses.
    pub lend_bytes: u64,
    pub restrictions: Restrictions,
}

impl Members {
    /// The candidates for an object with this many slots. Dials those that would get one.
    pub async fn dial_candidates(&self, slots: usize, peer_info: &PeerInfoCache) -> Vec<Candidate> {
        let (streams, mut candidates) = (self.peers.as_ref(), self.candidates());
        let empty = vec![None; slots];
        // Every round rules out a candidate or is the last one.
        while let Some(mut chosen) = fill_slots(&empty, &candidates, 0) {
            chosen.retain(|node| streams.presence(node) != Presence::Online);
            peer_info.survey(streams, chosen.clone(), PATIENCE).await;
            chosen.retain(|node| peer_info.presence(streams, node) != Presence::Online);
            if chosen.is_empty() {
                break;
            }
            candidates.iter_mut().for_each(|it| it.is_connected &= !chosen.contains(&it.node));
        }
        candidates
    }

    /// The party of a node: nodes of one party fail together.
    pub fn owner_of(&self, node: &PublicKey) -> PublicKey {
        self.chain.ledger().roster().party_of_node(node).unwrap_or(*node)
    }
}

impl Neighbours for Members {
    fn candidates(&self) -> Vec<Candidate> {
        let ledger = self.chain.ledger();
        let (roster, me) = (ledger.roster(), self.peers.me());
        let is_alone = self.peers.peers().is_empty();
        let candidate = |node: &PublicKey| Candidate {
            node: *node,
            owner: roster.party_of_node(node).unwrap_or(*node),
            free_bytes: self.lend_bytes,
            // This decides only who gets new shards. Those of an excluded node stay readable.
            is_connected: *node == me
                || (!is_alone
                    && !self.restrictions.of(node).is_excluded
                    && self.peers.presence(node) != Presence::Offline),
        };
        roster.nodes().map(|(node, _)| candidate(node)).collect()
    }
}

impl LendingQuota for Members {
    fn may_keep(&self, peer: PublicKey, maker: PublicKey) -> bool {
        let ledger = self.chain.ledger();
        let roster = ledger.roster();
        roster.node(&peer).is_some() && roster.node(&maker).is_some()
    }
}

/// The background services. They end when this value is dropped.
pub struct Services {
    _server: Server,
    _repairer: Repairer,
}

/// Starts to serve shards to other nodes and to repair protected objects.
///
/// # Errors
/// If the protocol is already served, or the network is closed.
pub fn start(
    shard_manager: &ShardManager,
    members: &Members,
    gate: Arc<dyn storage::exchange::Serve>,
) -> anyhow::Result<Services> {
    let server = shard_manager.serve(Arc::new(members.clone()), gate).context("keeping shards")?;
    Ok(Services { _server: server, _repairer: shard_manager.repair(Arc::new(members.clone())) })
}
