//! All records by their ids, seen as a Merkle tree. Its shape and root depend only on the ids.

use crate::CheckedRecord;
use identity::Digest;
use protocol::{
    catalog::sync::{Branch, Prefix},
    proofs::CatalogPath,
};
use std::{collections::BTreeMap, ops::Bound, sync::Arc};

/// A branch with no more ids than this is a leaf.
pub(crate) const LEAF_IDS: usize = 32;
/// A prefix has at most this many groups of four bits. No honest tree is nearly as deep.
pub(crate) const MAX_DEPTH: u8 = 15;
pub(crate) const CHILDREN: u64 = 16;
/// Bytes of a child's hash that a message carries.
pub(crate) const SHORT_HASH_BYTES: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct MerkleSet {
    records: BTreeMap<Digest, Arc<CheckedRecord>>,
    /// The hashes of the branches that have not changed since they were computed. Leaves have none.
    hashes: BTreeMap<Prefix, Digest>,
}

pub(crate) fn child(Prefix(depth, bits): Prefix, index: u64) -> Prefix {
    Prefix(depth + 1, bits * CHILDREN + index)
}

pub(crate) fn prefix_of(id: &Digest, depth: u8) -> Prefix {
    let first = u64::from_be_bytes(*id.0.first_chunk().expect("a digest has 32 bytes"));
    Prefix(depth, first.checked_shr(64 - 4 * u32::from(depth)).unwrap_or(0))
}

pub(crate) fn is_valid(Prefix(depth, bits): Prefix) -> bool {
    depth <= MAX_DEPTH && bits >> (4 * depth) == 0
}

impl MerkleSet {
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn get(&self, id: &Digest) -> Option<&Arc<CheckedRecord>> {
        self.records.get(id)
    }

    pub(crate) fn after(&self, id: Option<Digest>) -> impl Iterator<Item = &Arc<CheckedRecord>> {
        let start = id.map_or(Bound::Unbounded, Bound::Excluded);
        self.records.range((start, Bound::Unbounded)).map(|(_, record)| record)
    }

    pub(crate) fn insert(&mut self, record: Arc<CheckedRecord>) {
        self.forget_hashes(&record.id);
        self.records.insert(record.id, record);
    }

    pub(crate) fn remove(&mut self, id: &Digest) {
        self.forget_hashes(id);
        self.records.remove(id);
    }

    fn forget_hashes(&mut self, id: &Digest) {
        let deepest = self.hashes.last_key_value().map_or(0, |(Prefix(depth, _), _)| *depth);
        for depth in 0..=deepest {
            self.hashes.remove(&prefix_of(id, depth));
        }
    }

    pub(crate) fn ids(&self, prefix: Prefix) -> impl Iterator<Item = Digest> {
        let Prefix(depth, bits) = prefix;
        let mut first = Digest::default();
        let high = bits.checked_shl(64 - 4 * u32::from(depth)).unwrap_or(0);
        first.0[..8].copy_from_slice(&high.to_be_bytes());
        let ids = self.records.range(first..).map(|(id, _)| *id);
        ids.take_while(move |id| prefix_of(id, depth) == prefix)
    }

    /// The ids of a leaf; `None` for any other branch.
    fn leaf(&self, prefix: Prefix) -> Option<Vec<Digest>> {
        let ids: Vec<_> = self.ids(prefix).take(LEAF_IDS + 1).collect();
        (ids.len() <= LEAF_IDS || prefix.0 == MAX_DEPTH).then_some(ids)
    }

    pub(crate) fn hash(&mut self, prefix: Prefix) -> Digest {
        if let Some(hash) = self.hashes.get(&prefix) {
            return *hash;
        }
        if let Some(ids) = self.leaf(prefix) {
            return CatalogPath::leaf_hash(&ids);
        }
        let children: Vec<_> = (0..CHILDREN).map(|index| self.hash(child(prefix, index))).collect();
        let hash = CatalogPath::branch_hash(&children);
        self.hashes.insert(prefix, hash);
        hash
    }

    pub(crate) fn path_to(&mut self, id: &Digest) -> CatalogPath {
        let (mut prefix, mut siblings) = (Prefix::default(), Vec::new());
        // Every branch at the greatest depth is a leaf.
        loop {
            if let Some(leaf) = self.leaf(prefix) {
                return CatalogPath { siblings, leaf };
            }
            let next = prefix_of(id, prefix.0 + 1);
            let others = (0..CHILDREN).map(|index| child(prefix, index)).filter(|it| *it != next);
            siblings.push(others.map(|other| self.hash(other)).collect::<Vec<_>>());
            prefix = next;
        }
    }

    pub(crate) fn branch(&mut self, prefix: Prefix) -> Branch {
        if let Some(ids) = self.leaf(prefix) {
            return Branch::Ids(ids);
        }
        let hashes = (0..CHILDREN).map(|index| self.hash(child(prefix, index)));
        Branch::Children(
            hashes.flat_map(|hash| hash.0.into_iter().take(SHORT_HASH_BYTES)).collect(),
        )
    }
}
