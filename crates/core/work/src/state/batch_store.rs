//! The signed batches of a job. Each stays whole, because one signature covers all its leaves.

use super::CandidateIndex;
use protocol::pairs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Useless leaves (repeated, late or wrong) of one node of a job that the home keeps because they
/// share a batch with useful ones, in bytes.
pub const WASTE_BYTES: u64 = 1 << 20;

/// Maximum number of stored contradictions of a job, one for each node.
pub(crate) const CONTRADICTIONS: usize = 64;

/// A batch and the length of its canonical encoding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredBatch<B> {
    batch: B,
    size_bytes: u64,
}

/// The batches of a job, numbered in the order in which they arrived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BatchStore<B> {
    /// `None` for those that only the ledger still has.
    batches: Vec<Option<Box<StoredBatch<B>>>>,
    #[serde(with = "pairs")]
    waste_bytes: BTreeMap<CandidateIndex, u64>,
}

impl<B> Default for BatchStore<B> {
    fn default() -> Self {
        Self { batches: Vec::new(), waste_bytes: BTreeMap::new() }
    }
}

impl<B: Serialize> BatchStore<B> {
    /// Stores a batch of which `useful` of `leaves` leaves are needed, and returns its number.
    /// Returns `None` if the node has sent too many useless ones.
    pub(crate) fn keep(
        &mut self,
        from: CandidateIndex,
        batch: B,
        useful: usize,
        leaves: usize,
    ) -> Option<u32> {
        let size_bytes = identity::canonical::encode(&batch).len() as u64;
        let useless = (leaves - useful) as u64 * size_bytes / leaves.max(1) as u64;
        let wasted = self.waste_bytes.entry(from).or_default();
        if *wasted + useless > WASTE_BYTES {
            return None;
        }
        *wasted += useless;
        let number = u32::try_from(self.batches.len()).ok()?;
        self.batches.push(Some(Box::new(StoredBatch { batch, size_bytes })));
        Some(number)
    }

    pub(crate) fn get(&self, number: u32) -> &B {
        &self.stored(number).batch
    }

    fn stored(&self, number: u32) -> &StoredBatch<B> {
        self.batches[number as usize].as_deref().expect("nothing refers to a released batch")
    }

    pub(crate) fn release_if(&mut self, number: u32, is_unused: impl FnOnce(&B) -> bool) {
        self.batches[number as usize].take_if(|stored| is_unused(&stored.batch));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &B> {
        self.batches.iter().flatten().map(|stored| &stored.batch)
    }

    /// Length of the batch's canonical encoding.
    pub(crate) fn size_bytes(&self, number: u32) -> usize {
        self.stored(number).size_bytes as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_cannot_fill_the_store_with_useless_leaves() {
        let mut store = BatchStore::default();
        let batch = || vec![0_u64; 1_000];
        let kept =
            (0..2_000).filter_map(|_| store.keep(CandidateIndex(1), batch(), 1, 1_000)).count();
        assert!((1_000..1_100).contains(&kept), "{kept}");
        assert!(
            store.keep(CandidateIndex(1), batch(), 1_000, 1_000).is_some(),
            "useful ones go on"
        );
        assert!(store.keep(CandidateIndex(2), batch(), 1, 1_000).is_some(), "others go on");
    }
}
