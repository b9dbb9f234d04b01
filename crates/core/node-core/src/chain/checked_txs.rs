//! A cache of checked transactions, so that a block does not check them again.

use identity::Digest;
use ledger::CheckedTx;
use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
};

/// Maximum total size of the cached transactions.
const MAX_BYTES: usize = 64 << 20;
/// A transaction stays for this many blocks. One that is not final by then has usually left the
/// pool.
const MAX_BLOCKS: u64 = 2 * protocol::TxPool::PARKED_BLOCKS;

/// The last checked transactions; the oldest one is dropped first.
#[derive(Default)]
pub(super) struct CheckedTxCache {
    known: HashMap<Digest, Arc<CheckedTx>>,
    /// With the value of `blocks` at the time of the check.
    order: VecDeque<(Digest, u64)>,
    /// Known transactions that applied when they were submitted, until their sender has its refund.
    useful: HashSet<Digest>,
    blocks: u64,
    size_bytes: usize,
}

impl CheckedTxCache {
    pub(super) fn get(&self, digest: &Digest) -> Option<Arc<CheckedTx>> {
        self.known.get(digest).cloned()
    }

    pub(super) fn insert(&mut self, checked: Arc<CheckedTx>) {
        let (digest, size_bytes) = (checked.digest(), checked.size_bytes());
        if self.known.insert(digest, checked).is_none() {
            self.size_bytes += size_bytes;
            self.order.push_back((digest, self.blocks));
        }
        self.evict();
    }

    pub(super) fn count_block(&mut self) {
        self.blocks += 1;
        self.evict();
    }

    pub(super) fn mark_useful(&mut self, digest: Digest) {
        if self.known.contains_key(&digest) {
            self.useful.insert(digest);
        }
    }

    pub(super) fn take_useful(&mut self, digest: &Digest) -> bool {
        self.useful.remove(digest)
    }

    fn evict(&mut self) {
        while let Some(&(oldest, checked_at)) = self.order.front()
            && (self.size_bytes > MAX_BYTES || checked_at + MAX_BLOCKS < self.blocks)
        {
            self.order.pop_front();
            self.remove(&oldest);
        }
    }

    pub(super) fn remove(&mut self, digest: &Digest) {
        self.useful.remove(digest);
        if let Some(checked) = self.known.remove(digest) {
            self.size_bytes -= checked.size_bytes();
        }
        // The digests of removed transactions stay in `order`. They are few and small, and their
        // number is bounded here.
        if self.order.len() > 2 * self.known.len() + 1024 {
            let known = &self.known;
            self.order.retain(|(digest, _)| known.contains_key(digest));
        }
    }
}
