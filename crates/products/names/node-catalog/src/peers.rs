//! What this node has found out about the replicas of its peers.

use crate::{CatalogReplica, Merged};
use api::{CatalogStatus, ReplicaAgreement, ReplicaInfo};
use catalog::Refusal;
use concurrency::lock;
use identity::PublicKey;
use protocol::port::Offence;
use std::{collections::BTreeMap, sync::Mutex};

/// Has an entry for admitted nodes only.
#[derive(Default)]
pub(crate) struct Peers(Mutex<BTreeMap<PublicKey, ReplicaInfo>>);

impl Peers {
    pub(crate) fn change(&self, node: PublicKey, change: impl FnOnce(&mut ReplicaInfo)) {
        let unknown = || ReplicaInfo {
            node,
            owner_name: String::new(),
            state: ReplicaAgreement::NotCompared,
            compared: None,
            root: None,
            refused: 0,
            forged: 0,
            problem: None,
        };
        change(lock(&self.0).entry(node).or_insert_with(unknown));
    }

    pub(crate) fn note_problem(&self, node: PublicKey, problem: String) {
        self.change(node, |info| info.problem = Some(protocol::printable(&problem, 300)));
    }
}

impl CatalogReplica {
    /// Counts a refused record against the peer that brought it.
    pub(crate) fn note_merged(&self, peer: PublicKey, merged: &Merged) {
        let Err(refusal) = merged else { return };
        // Honest nodes differ in their clocks, ledgers and versions, but never pass on a forgery.
        let is_forged = matches!(refusal, Refusal::Forged(_));
        if is_forged {
            self.context.objects.streams.penalise(peer, Offence::BadSignature);
        }
        self.peers.change(peer, |info| {
            info.refused += 1;
            info.forged += u64::from(is_forged);
            info.problem = Some(refusal.to_string());
        });
    }

    /// Makes the replica current if most admitted nodes have had its root. Otherwise a network that was
    /// switched off for 90 days would stay outdated for good.
    pub(crate) fn confirm_by_majority(&self) {
        let nodes = self.home().chain.ledger().roster().nodes().count();
        let root = self.lock().root();
        let peers = lock(&self.peers.0);
        let equal = 1 + peers.values().filter(|peer| peer.root == Some(root)).count();
        drop(peers);
        if 2 * equal > nodes {
            self.lock().confirm(self.home().clock.now());
        }
    }

    pub(crate) fn status(&self) -> CatalogStatus {
        let ledger = self.home().chain.ledger();
        let connected = self.context.objects.streams.peers();
        let with_name = |info: &ReplicaInfo| {
            let owner = ledger.roster().owner(&ledger.roster().node(&info.node)?.owner)?;
            let state = match info.state {
                ReplicaAgreement::Diverges => info.state,
                state if connected.contains(&info.node) => state,
                _ => ReplicaAgreement::NotConnected,
            };
            Some(ReplicaInfo { owner_name: owner.name.clone(), state, ..info.clone() })
        };
        let peers = lock(&self.peers.0);
        let peers = peers.values().filter_map(with_name).collect();
        let mut catalog = self.lock();
        let clock = catalog.sync_state().clock.0.iter();
        CatalogStatus {
            vector_clock: clock.map(|(writer, number)| (writer.to_string(), *number)).collect(),
            node: self.home().key.public(),
            root: catalog.root(),
            records: catalog.record_count() as u64,
            deletions: catalog.deletion_count() as u64,
            outdated: catalog.is_outdated(self.home().clock.now()),
            equivocators: catalog.equivocators().iter().copied().collect(),
            peers,
        }
    }
}
