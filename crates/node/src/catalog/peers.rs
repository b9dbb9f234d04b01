//! What this node has found out about the replicas of its peers.

use super::{Merged, Replica};
use ::catalog::Refusal;
use api::{CatalogStatus, ReplicaAgreement, ReplicaInfo};
use identity::PublicKey;
use protocol::port::Offence;
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

/// Has an entry for admitted nodes only.
#[derive(Default)]
pub(super) struct Peers(Mutex<BTreeMap<PublicKey, ReplicaInfo>>);

impl Peers {
    pub(super) fn change(&self, node: PublicKey, change: impl FnOnce(&mut ReplicaInfo)) {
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
        change(
            self.0
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .entry(node)
                .or_insert_with(unknown),
        );
    }

    pub(super) fn note_problem(&self, node: PublicKey, problem: String) {
        self.change(node, |info| info.problem = Some(protocol::printable(&problem, 300)));
    }
}

impl Replica {
    /// Counts a refused record against the peer that brought it.
    pub(super) fn note_merged(&self, peer: PublicKey, merged: &Merged) {
        let Err(refusal) = merged else { return };
        // Honest nodes differ in their clocks, ledgers and versions, but never pass on a forgery.
        let is_forged = matches!(refusal, Refusal::Forged(_));
        if is_forged {
            self.streams.penalise(peer, Offence::BadSignature);
        }
        self.peers.change(peer, |info| {
            info.refused += 1;
            info.forged += u64::from(is_forged);
            info.problem = Some(refusal.to_string());
        });
    }

    pub(crate) fn status(&self) -> CatalogStatus {
        let ledger = self.chain.ledger();
        let with_name = |info: &ReplicaInfo| {
            let owner = ledger.roster().owner(&ledger.roster().node(&info.node)?.owner)?;
            Some(ReplicaInfo { owner_name: owner.name.clone(), ..info.clone() })
        };
        let peers = self.peers.0.lock().unwrap_or_else(PoisonError::into_inner);
        let peers = peers.values().filter_map(with_name).collect();
        let mut catalog = self.lock();
        let clock = catalog.history().clock.0.iter();
        CatalogStatus {
            vector_clock: clock.map(|(writer, number)| (writer.to_string(), *number)).collect(),
            node: self.key.public(),
            root: catalog.root(),
            records: catalog.record_count() as u64,
            deletions: catalog.deletion_count() as u64,
            outdated: catalog.is_outdated(self.clock.now()),
            equivocators: catalog.equivocators().iter().copied().collect(),
            peers,
        }
    }
}
