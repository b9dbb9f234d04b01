//! What the ledger keeps for the catalog: attested requests, and when nodes were removed.

use crate::{
    CheckedTx, Ledger, Quota, Refusal,
    trie::{Expires, Trie},
};
use identity::{Digest, PublicKey, Signed, canonical};
use protocol::{
    Height, Time,
    catalog::{Attestation, CATALOG_RULES},
    fleet::GrantChain,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CatalogState {
    attested: Trie<Attested>,
    /// The records that a node wrote before its removal stay valid, so these never expire.
    removals: Trie<RemovedAt>,
}

/// Where the ledger has recorded an attested request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attested {
    pub tx: Digest,
    pub height: Height,
    expires: Time,
}

impl Expires for Attested {
    fn expires(&self) -> Time {
        self.expires
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct RemovedAt(Time);

impl Expires for RemovedAt {
    fn expires(&self) -> Time {
        Time(u64::MAX)
    }
}

impl CatalogState {
    pub(crate) fn is_empty(&self) -> bool {
        self.attested.is_empty() && self.removals.is_empty()
    }

    pub(crate) fn prune(&mut self, time: Time) {
        self.attested.prune(time);
    }

    pub(crate) fn root(&self) -> Digest {
        let roots = [self.attested.root(), self.removals.root()];
        Digest::of("polity catalog state", &[&canonical::encode(&roots)])
    }
}

fn request_key(owner: &PublicKey, request: &Digest) -> Digest {
    Digest::of("polity request of an owner", &[&owner.0, request.as_bytes()])
}

impl Ledger {
    /// The owner for whom a node writes to the catalog, and the last time at which it may.
    pub fn catalog_writer(&self, node: &PublicKey) -> Option<(PublicKey, Time)> {
        self.ownership(node).filter(|_| !self.roster.is_temporary(node))
    }

    /// The owner of a node, and the time until which the node belongs to it.
    pub fn ownership(&self, node: &PublicKey) -> Option<(PublicKey, Time)> {
        if let Some(record) = self.roster.node(node) {
            return Some((record.owner, Time(u64::MAX)));
        }
        let RemovedAt(time) = self.catalog.removals.get(&Digest(node.0))?;
        Some((self.roster.removed_node(node)?.owner, *time))
    }

    /// The transaction of a request that a node of this owner has attested within its lifetime.
    pub fn attested(&self, owner: &PublicKey, request: &Digest) -> Option<Attested> {
        self.catalog.attested.get(&request_key(owner, request)).copied()
    }

    pub(crate) fn note_removal(&mut self, node: &PublicKey, time: Time) {
        if self.rules() >= CATALOG_RULES {
            self.catalog.removals.insert(Digest(node.0), RemovedAt(time));
        }
    }

    /// Refuses grants that validators under older rules could not read.
    pub(crate) fn check_rules_of(&self, chain: &GrantChain) -> Result<(), Refusal> {
        match chain.rules() {
            rules if rules > self.rules() => Err(Refusal::OlderRules(rules)),
            _ => Ok(()),
        }
    }

    pub(crate) fn attest(
        &mut self,
        height: Height,
        time: Time,
        signed: &Signed<Attestation>,
        checked: &CheckedTx,
    ) -> Result<(), Refusal> {
        if self.rules() < CATALOG_RULES {
            return Err(Refusal::OlderRules(CATALOG_RULES));
        }
        let owner = self.represented_owner(&signed.by)?;
        let issued = signed.payload.issued;
        let expires = issued.after_ms(Attestation::LIFETIME_MS);
        if expires <= time || issued > time.after_ms(Attestation::LIFETIME_MS) {
            return Err(Refusal::AttestedAtAnotherTime(issued));
        }
        let key = request_key(&owner, &signed.payload.request_id(self.network));
        if self.catalog.attested.get(&key).is_some() {
            return Err(Refusal::NothingNew);
        }
        self.charge(self.account(&owner), &[(Quota::Attestations, 1)], time)?;
        self.catalog.attested.insert(key, Attested { tx: checked.digest(), height, expires });
        Ok(())
    }
}
