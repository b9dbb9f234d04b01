//! Keeps the last blocks decoded, because neighbours and several parts of this node read each one.

use protocol::{Block, Certificate, Height};
use std::{collections::VecDeque, sync::Arc};

const MAX_BLOCKS: usize = 32;
/// The total size of their entries in the journal.
const MAX_BYTES: usize = 2 << 20;

/// A block, its own certificate, and the size of both in the journal.
pub(super) type Entry = (Block, Option<Certificate>, usize);

#[derive(Default)]
pub(super) struct RecentBlocks(VecDeque<Arc<Entry>>);

impl RecentBlocks {
    pub(super) fn push(&mut self, entry: Entry) {
        self.0.push_back(Arc::new(entry));
        while self.0.len() > MAX_BLOCKS || self.size_bytes() > MAX_BYTES {
            self.0.pop_front();
        }
    }

    pub(super) fn get(&self, height: Height) -> Option<Arc<Entry>> {
        self.0.iter().rev().find(|entry| entry.0.header.height == height).cloned()
    }

    fn size_bytes(&self) -> usize {
        self.0.iter().map(|entry| entry.2).sum()
    }
}
