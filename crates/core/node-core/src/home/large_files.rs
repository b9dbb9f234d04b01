//! Remembers which blocks large files consist of, so that the home reads a program that many jobs
//! use only once.

use concurrency::lock;
use objects::Cid;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
};

/// Files that are remembered. Each has at most a few thousand blocks.
const MAX_FILES: usize = 64;
/// Files with fewer blocks are read again.
const MIN_BLOCKS: usize = 16;

/// The blocks of valid files by their root, newest first.
#[derive(Default)]
pub(crate) struct LargeFiles(Mutex<VecDeque<(Cid, Arc<[Cid]>)>>);

impl LargeFiles {
    /// All blocks of a file, if it is known.
    pub(super) fn blocks(&self, root: &Cid) -> Option<Arc<[Cid]>> {
        let files = lock(&self.0);
        files.iter().find(|(known, _)| known == root).map(|(_, blocks)| blocks.clone())
    }

    pub(super) fn insert(&self, root: Cid, blocks: Vec<Cid>) {
        if blocks.len() < MIN_BLOCKS {
            return;
        }
        let mut files = lock(&self.0);
        files.retain(|(known, _)| *known != root);
        files.push_front((root, blocks.into()));
        files.truncate(MAX_FILES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    #[test]
    fn the_blocks_of_the_latest_large_files_are_known() {
        let cid = |n: usize| Cid::of(Codec::Raw, &n.to_be_bytes());
        let (files, blocks) = (LargeFiles::default(), vec![cid(99); MIN_BLOCKS]);
        files.insert(cid(0), blocks[1..].to_vec());
        assert_eq!(files.blocks(&cid(0)), None, "a small file");
        for n in 0..=MAX_FILES {
            files.insert(cid(n), blocks.clone());
        }
        assert_eq!(files.blocks(&cid(0)), None);
        assert_eq!(files.blocks(&cid(1)).as_deref(), Some(&blocks[..]));
    }
}
