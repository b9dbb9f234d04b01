//! Keeps the last blocks decoded, because neighbours and several parts of this node read each one.

use protocol::{Certificate, HashedBlock, Height};
use std::collections::VecDeque;

const MAX_BLOCKS: usize = 32;
/// The total size of their entries in the journal, without that of the oldest.
const MAX_BYTES: usize = 2 << 20;

/// A block, its own certificate, and the size of both in the journal.
pub(super) type Entry = (HashedBlock, Option<Certificate>, usize);

#[derive(Default)]
pub(super) struct RecentBlocks(VecDeque<Entry>);

impl RecentBlocks {
    pub(super) fn push(&mut self, entry: Entry) {
        self.0.push_back(entry);
        while self.0.len() > MAX_BLOCKS
            || self.0.iter().skip(1).map(|entry| entry.2).sum::<usize>() > MAX_BYTES
        {
            self.0.pop_front();
        }
    }

    pub(super) fn get(&self, height: Height) -> Option<Entry> {
        self.0.iter().rev().find(|entry| entry.0.header.height == height).cloned()
    }
}
