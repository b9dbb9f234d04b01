//! Fetches whole files.

use super::{FetchError, Fetcher, arrivals::Goal, session::Session};
use bytes::{Bytes, BytesMut};
use identity::PublicKey;
use objects::{Cid, Codec, FileWalker};
use std::collections::HashMap;

impl Fetcher {
    /// Makes sure that all blocks of a file of at most `limit_bytes` are in the store. Returns the
    /// size of the file. Holds at most as many blocks in memory as one request asks for.
    ///
    /// # Errors
    /// As [`Self::fetch`], and [`FetchError::Content`] if the root is not a file or the file is too
    /// large.
    pub async fn fetch_file(
        &self,
        root: Cid,
        from: &[PublicKey],
        limit_bytes: u64,
    ) -> Result<u64, FetchError> {
        let mut size_bytes = 0;
        self.read_blocks(root, from, limit_bytes, |part| size_bytes += part.len() as u64).await?;
        Ok(size_bytes)
    }

    /// As [`Self::fetch_file`], for a caller that reads the file afterwards, which checks its blocks.
    /// If the store has all blocks of a file with one level, only its root is read. If it lacks many,
    /// they also come from connected members that are not in `from`.
    ///
    /// # Errors
    /// As [`Self::fetch_file`].
    pub async fn fetch_file_unchecked(
        &self,
        root: Cid,
        from: &[PublicKey],
        limit_bytes: u64,
    ) -> Result<u64, FetchError> {
        let block = self.fetch(root, from).await?;
        let mut walker = FileWalker::new(root, limit_bytes);
        walker.give(root, block)?;
        let leaves: Vec<Cid> = walker.upcoming().collect();
        if let Some(size_bytes) = walker.size_bytes()
            && leaves.iter().all(|leaf| leaf.codec() == Codec::Raw)
        {
            let mean_bytes = size_bytes / leaves.len().max(1) as u64;
            let leaves: Vec<_> = leaves.into_iter().map(|leaf| (leaf, mean_bytes)).collect();
            match self.fetch_sized(&leaves, from, size_bytes).await {
                // Reading the file shows which block is too large.
                Err(FetchError::Content(_)) => {}
                fetched => return fetched.map(|()| size_bytes),
            }
        }
        self.fetch_file(root, from, limit_bytes).await
    }

    /// As [`Self::fetch_file`], and returns the content of the file.
    ///
    /// # Errors
    /// As [`Self::fetch_file`].
    pub async fn read_file(
        &self,
        root: Cid,
        from: &[PublicKey],
        limit_bytes: u64,
    ) -> Result<Bytes, FetchError> {
        let mut content = BytesMut::new();
        self.read_blocks(root, from, limit_bytes, |part| content.extend_from_slice(part)).await?;
        Ok(content.freeze())
    }

    async fn read_blocks(
        &self,
        root: Cid,
        from: &[PublicKey],
        limit_bytes: u64,
        mut on_part: impl FnMut(&Bytes),
    ) -> Result<(), FetchError> {
        let mut session = Session::new(self, from);
        let mut walker = FileWalker::new(root, limit_bytes);
        let mut ready: HashMap<Cid, Bytes> = HashMap::new();
        while let Some(cid) = walker.wanted() {
            if !ready.contains_key(&cid) {
                let mut wants: Vec<Cid> = Vec::new();
                for next in walker.upcoming().take(self.inner.config.fetch_window) {
                    if !wants.contains(&next) {
                        wants.push(next);
                    }
                }
                session.is_bulk = cid != root;
                ready = session.get(&wants, Goal::Read).await?;
            }
            on_part(&walker.give(cid, ready[&cid].clone())?);
        }
        Ok(())
    }
}
