//! A cache of checked transactions, so that a block does not check them again.

use identity::Digest;
use ledger::CheckedTx;
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

/// Total size of the cached transactions, at most.
const MAX_BYTES: usize = 64 << 20;

/// The last checked transactions; the oldest one is dropped first.
#[derive(Default)]
pub(super) struct CheckedTxCache {
    known: HashMap<Digest, Arc<CheckedTx>>,
    order: VecDeque<Digest>,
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
            self.order.push_back(digest);
        }
        while self.size_bytes > MAX_BYTES {
            let Some(oldest) = self.order.pop_front() else { break };
            self.remove(&oldest);
        }
    }

    pub(super) fn remove(&mut self, digest: &Digest) {
        if let Some(checked) = self.known.remove(digest) {
            self.size_bytes -= checked.size_bytes();
        }
        // The digests of removed transactions stay in `order`. They are few and small, and their
        // number is bounded here.
        if self.order.len() > 2 * self.known.len() + 1024 {
            let known = &self.known;
            self.order.retain(|digest| known.contains_key(digest));
        }
    }
}
