//! Remembers which blobs are live: exactly for blocks with links, approximately for leaves.
//!
//! Each block with links (a node of the graph) is remembered by a salted 128-bit hash, because a
//! missed one would free everything below it. Leaves are in a salted Bloom filter with 16 bits for
//! each blob of the store. In a large store it mistakes about one dead leaf in two thousand for a
//! live one; the next collection has another salt.

use crate::Error;
use objects::{Cid, Codec};
use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

/// Bits of the Bloom filter for each blob of the store.
const BITS_PER_BLOB: u64 = 16;
/// Minimum size of the filter in words of 64 bits: 1 MiB. With it, a store of some thousand blobs
/// frees every dead leaf, as its user expects.
const MIN_WORDS: u64 = 1 << 17;
/// Bits that each leaf sets.
const PROBES: u64 = 8;
/// Maximum memory for one node: its hash with the spare capacity of the set, and its place in the
/// list of pending nodes.
const NODE_BYTES: usize = 96;

/// The blobs that were marked as live.
#[derive(Debug)]
pub(super) struct LiveSet {
    salts: (RandomState, RandomState),
    nodes: HashSet<u128>,
    max_nodes: usize,
    memory_bytes: usize,
    /// The Bloom filter. Its number of bits is a power of two.
    leaves: Vec<u64>,
}

impl LiveSet {
    /// Creates an empty set for a store with this number of blobs. Leaves and nodes get at most
    /// half of the memory each.
    pub(super) fn new(blobs: u64, memory_bytes: usize) -> Self {
        let max_words = (memory_bytes / 2 / 8).max(1);
        let max_words =
            if max_words.is_power_of_two() { max_words } else { max_words.next_power_of_two() / 2 };
        let words = (blobs.saturating_mul(BITS_PER_BLOB) / 64).max(MIN_WORDS);
        let words = words.min(max_words as u64);
        let words = (words as usize).next_power_of_two().min(max_words);
        Self {
            salts: (RandomState::new(), RandomState::new()),
            nodes: HashSet::new(),
            max_nodes: memory_bytes / 2 / NODE_BYTES,
            memory_bytes,
            leaves: vec![0; words],
        }
    }

    /// Marks a node. Returns whether it was not marked before.
    pub(super) fn add_node(&mut self, cid: &Cid) -> Result<bool, Error> {
        let (a, b) = self.hashes(cid);
        let is_new = self.nodes.insert(u128::from(a) << 64 | u128::from(b));
        if self.nodes.len() > self.max_nodes {
            return Err(Error::Marking { nodes: self.nodes.len(), limit_bytes: self.memory_bytes });
        }
        Ok(is_new)
    }

    /// Marks a blob whose links do not count.
    pub(super) fn add_leaf(&mut self, cid: &Cid) {
        for bit in self.bits(cid) {
            self.leaves[(bit / 64) as usize] |= 1 << (bit % 64);
        }
    }

    pub(super) fn is_live(&self, cid: &Cid) -> bool {
        let is_in_filter = self
            .bits(cid)
            .into_iter()
            .all(|bit| self.leaves[(bit / 64) as usize] & (1 << (bit % 64)) != 0);
        if is_in_filter || cid.codec() == Codec::Raw {
            return is_in_filter;
        }
        let (a, b) = self.hashes(cid);
        self.nodes.contains(&(u128::from(a) << 64 | u128::from(b)))
    }

    fn bits(&self, cid: &Cid) -> [u64; PROBES as usize] {
        let (a, b) = self.hashes(cid);
        let mask = self.leaves.len() as u64 * 64 - 1;
        std::array::from_fn(|probe| a.wrapping_add((probe as u64).wrapping_mul(b | 1)) & mask)
    }

    fn hashes(&self, cid: &Cid) -> (u64, u64) {
        (self.salts.0.hash_one(cid), self.salts.1.hash_one(cid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cid(codec: Codec, n: u32) -> Cid {
        Cid::of(codec, &n.to_be_bytes())
    }

    #[test]
    fn marked_blobs_are_live_and_few_others_are() {
        let mut live = LiveSet::new(20_000, 128 << 10);
        for n in 0..10_000 {
            live.add_leaf(&cid(Codec::Raw, n));
        }
        for n in 0..100 {
            assert!(live.add_node(&cid(Codec::DagPb, n)).expect("it fits the memory"));
            assert!(!live.add_node(&cid(Codec::DagPb, n)).expect("it fits the memory"));
        }
        assert!((0..10_000).all(|n| live.is_live(&cid(Codec::Raw, n))));
        assert!((0..100).all(|n| live.is_live(&cid(Codec::DagPb, n))));
        let wrong = (10_000..20_000).filter(|n| live.is_live(&cid(Codec::Raw, *n))).count();
        assert!(wrong < 50, "{wrong}");
    }

    #[test]
    fn a_small_store_takes_no_dead_leaf_for_live() {
        let mut live = LiveSet::new(20, 64 << 20);
        for n in 0..20 {
            live.add_leaf(&cid(Codec::Raw, n));
        }
        assert!(!(20..100_000).any(|n| live.is_live(&cid(Codec::Raw, n))));
    }

    #[test]
    fn more_nodes_than_fit_the_memory_are_an_error() {
        let mut live = LiveSet::new(u64::MAX, 4096);
        assert!(live.leaves.len() * 8 <= 2048);
        let result = (0..1000).try_for_each(|n| live.add_node(&cid(Codec::DagPb, n)).map(drop));
        assert!(matches!(result, Err(Error::Marking { limit_bytes: 4096, .. })));
    }
}
