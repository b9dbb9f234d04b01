//! The proof that a name had an entry in one node's catalog.

use super::{CheckedMembers, InvalidProof, ProvenMembers, check_challenge};
use crate::{Time, catalog::Record};
use identity::{Digest, Hasher, NetworkId, PublicKey, Sign, Signed, canonical};
use serde::{Deserialize, Serialize};

/// A branch has one child for each value of four bits.
const CHILDREN: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NameProof {
    pub members: ProvenMembers,
    pub record: Signed<Record>,
    pub path: CatalogPath,
    pub statement: Signed<CatalogStatement>,
}

/// What a node says about its replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogStatement {
    pub root: Digest,
    /// The id of the record that wins. The tree also has records that lost against other writers.
    pub record: Digest,
    pub time: Time,
    pub challenge: Option<Digest>,
}

impl Sign for CatalogStatement {
    const DOMAIN: &'static str = "catalog statement";
}

/// The path from the root of the catalog's Merkle tree to one record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogPath {
    /// For each branch, the hashes of the 15 children that are not on the path. The root comes
    /// first.
    pub siblings: Vec<Vec<Digest>>,
    /// The ids of all records in the leaf.
    pub leaf: Vec<Digest>,
}

impl NameProof {
    /// Checks the proof, and also returns the owner of the node that made it.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(
        &self,
        pinned: Option<NetworkId>,
        challenge: Option<Digest>,
    ) -> Result<(CheckedMembers, PublicKey), InvalidProof> {
        let members = self.members.verify(pinned)?;
        let (record, statement) = (&self.record.payload, &self.statement.payload);
        if members.owner_behind(&self.record)? != record.owner {
            return Err(InvalidProof::forged("no node of the name's owner wrote the record"));
        }
        if record.entry.is_none() {
            return Err(InvalidProof::forged("the record deletes the name"));
        }
        let signer_owner = members.owner_behind(&self.statement)?;
        let id = CatalogPath::record_id(&canonical::encode(&self.record));
        if statement.record != id || self.path.root(&id) != Some(statement.root) {
            return Err(InvalidProof::forged("the record is not the one in the signed catalog"));
        }
        check_challenge(statement.challenge, challenge)?;
        Ok((members, signer_owner))
    }
}

impl CatalogPath {
    /// The id of a signed record with these canonical bytes.
    pub fn record_id(bytes: &[u8]) -> Digest {
        Digest::of("polity catalog record", &[bytes])
    }

    pub fn leaf_hash(ids: &[Digest]) -> Digest {
        hash_all("polity catalog leaf", ids)
    }

    pub fn branch_hash(children: &[Digest]) -> Digest {
        hash_all("polity catalog branch", children)
    }

    /// The root of the tree in which this path leads to the record; `None` if it leads elsewhere.
    pub fn root(&self, id: &Digest) -> Option<Digest> {
        let mut hash = self.leaf.contains(id).then(|| Self::leaf_hash(&self.leaf))?;
        for (depth, siblings) in self.siblings.iter().enumerate().rev() {
            let byte = id.0.get(depth / 2).filter(|_| siblings.len() == CHILDREN - 1)?;
            let position = if depth.is_multiple_of(2) { byte >> 4 } else { byte & 0xf };
            let mut children = siblings.clone();
            children.insert(usize::from(position), hash);
            hash = Self::branch_hash(&children);
        }
        Some(hash)
    }
}

fn hash_all(tag: &str, digests: &[Digest]) -> Digest {
    let mut hasher = Hasher::new(tag);
    digests.iter().for_each(|digest| hasher.part(digest.as_bytes()));
    hasher.finish()
}
