//! Decides how many final blocks the engine keeps, by number and by size.

use crate::{Config, engine::RETAINED_VIEWS};
use std::collections::VecDeque;

/// The engine deletes old blocks at intervals of this many heights.
const PRUNE_EVERY: u64 = 16;
/// The newest blocks that stay whatever their size.
const MIN_BLOCKS: usize = 8;
/// The newest blocks, which the engine stores twice: once more for the views that it keeps. It
/// deletes views in groups, so there can be twice as many.
const DUPLICATED_BLOCKS: usize = 2 * RETAINED_VIEWS.get() as usize;

/// The sizes of the final blocks that the engine keeps in addition to the ledger.
pub(crate) struct RetentionWindow {
    limit_blocks: u64,
    limit_bytes: u64,
    /// The height of the newest block.
    height: u64,
    /// The sizes of all blocks, the newest last.
    sizes: VecDeque<u64>,
    sum_bytes: u64,
    /// The sizes of the blocks that are stored twice.
    duplicated: VecDeque<u64>,
    duplicated_bytes: u64,
}

impl RetentionWindow {
    /// Starts with the blocks on the disk, in the order of heights.
    pub(crate) fn new(config: &Config, stored: impl Iterator<Item = (u64, u64)>) -> Self {
        let (limit_blocks, limit_bytes) = (config.retain_blocks, config.retain_bytes);
        let mut window = Self {
            limit_blocks,
            limit_bytes,
            height: 0,
            sizes: VecDeque::new(),
            sum_bytes: 0,
            duplicated: VecDeque::new(),
            duplicated_bytes: 0,
        };
        for (height, size_bytes) in stored {
            window.push(height, size_bytes);
        }
        window
    }

    /// Adds a block that the ledger has. From time to time it returns the height below which blocks
    /// can be deleted.
    pub(crate) fn add(&mut self, height: u64, size_bytes: u64) -> Option<u64> {
        if height <= self.height && !self.sizes.is_empty() {
            return None;
        }
        self.push(height, size_bytes);
        let mut due = height.is_multiple_of(PRUNE_EVERY);
        while self.sizes.len() > MIN_BLOCKS && self.disk_bytes() > self.limit_bytes {
            self.pop();
            due = true;
        }
        while self.sizes.len() as u64 > self.limit_blocks {
            self.pop();
        }
        height.checked_sub(self.sizes.len() as u64).filter(|_| due)
    }

    fn push(&mut self, height: u64, size_bytes: u64) {
        if height != self.height + 1 {
            // The engine continued from a later block and deleted the earlier ones.
            self.sizes.clear();
            self.sum_bytes = 0;
        }
        self.height = height;
        self.sizes.push_back(size_bytes);
        self.sum_bytes += size_bytes;
        self.duplicated.push_back(size_bytes);
        self.duplicated_bytes += size_bytes;
        if self.duplicated.len() > DUPLICATED_BLOCKS {
            self.duplicated_bytes -= self.duplicated.pop_front().unwrap_or_default();
        }
    }

    fn pop(&mut self) {
        self.sum_bytes -= self.sizes.pop_front().unwrap_or_default();
    }

    /// The size of all blocks on the disk.
    fn disk_bytes(&self) -> u64 {
        self.sum_bytes + self.duplicated_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(retain_blocks: u64, retain_bytes: u64) -> RetentionWindow {
        let config = Config { retain_blocks, retain_bytes, ..Config::default() };
        RetentionWindow::new(&config, std::iter::empty())
    }

    #[test]
    fn blocks_beyond_the_count_limit_are_pruned() {
        let mut window = window(300, 1 << 20);
        let prune_heights: Vec<_> = (1..=384).filter_map(|height| window.add(height, 1)).collect();
        assert_eq!(prune_heights[prune_heights.len() - 3..], [352 - 300, 368 - 300, 384 - 300]);
        assert_eq!(window.add(384, 1), None, "the engine repeats the block after a restart");
    }

    #[test]
    fn blocks_beyond_the_size_limit_are_pruned_and_the_newest_count_twice() {
        let mut window = window(10_000, 1_000);
        let prune_heights: Vec<_> =
            (1..=1_000).filter_map(|height| window.add(height, 2)).collect();
        // 372 blocks of two bytes, of which 128 count twice.
        assert_eq!(prune_heights.last(), Some(&(1_000 - 372)));
        assert_eq!(window.add(1_001, 5_000), Some(1_001 - MIN_BLOCKS as u64));
    }

    #[test]
    fn blocks_on_the_disk_at_a_start_count() {
        let config = Config { retain_bytes: 100, ..Config::default() };
        let mut window = RetentionWindow::new(&config, (5..=54).map(|height| (height, 1)));
        assert_eq!(window.add(55, 1), Some(55 - 49));
        // A gap: the engine continued from a later block.
        assert_eq!(window.add(96, 1), Some(95));
    }
}
