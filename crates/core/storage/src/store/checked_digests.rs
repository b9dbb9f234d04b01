//! Remembers the BLAKE3 digests of large blobs that matched their CIDs when they were put.
//!
//! Bytes with that digest are the same bytes, so they match the CID too. On a processor without
//! instructions for SHA-256, this check takes a tenth of the time. Batches of flows, inputs and
//! outputs are read several times soon after they are put.

use super::recent_blobs::SMALL_BYTES;
use concurrency::lock;
use identity::Digest;
use objects::{Block, Checked, Cid, Hash};
use std::{collections::HashMap, sync::Mutex};

/// All digests are dropped at this count, when they take about 2 MB.
const MAX_DIGESTS: usize = 16_384;

#[derive(Debug)]
pub(super) struct CheckedDigests {
    is_enabled: bool,
    digests: Mutex<HashMap<Cid, Digest>>,
}

impl CheckedDigests {
    /// Where SHA-256 is fast, a second hash would cost puts as much as it saves reads.
    pub(super) fn for_this_processor() -> Self {
        #[cfg(target_arch = "x86_64")]
        let is_enabled = !is_x86_feature_detected!("sha");
        #[cfg(not(target_arch = "x86_64"))]
        let is_enabled = false;
        Self { is_enabled, digests: Mutex::default() }
    }

    pub(super) fn remember(&self, blob: &Checked) {
        let Block { cid, bytes } = blob.block();
        if !self.is_enabled || bytes.len() <= SMALL_BYTES || cid.hash() == Hash::Blake3 {
            return;
        }
        let digest = Hash::Blake3.digest(bytes);
        let mut digests = lock(&self.digests);
        if digests.len() >= MAX_DIGESTS {
            digests.clear();
        }
        digests.insert(*cid, digest);
    }

    /// Whether the bytes match the CID. Only the CID itself can refuse them.
    pub(super) fn matches(&self, cid: &Cid, bytes: &[u8]) -> bool {
        self.recognizes(cid, bytes) || cid.check(bytes).is_ok()
    }

    fn recognizes(&self, cid: &Cid, bytes: &[u8]) -> bool {
        let known = lock(&self.digests).get(cid).copied();
        known.is_some_and(|digest| Hash::Blake3.digest(bytes) == digest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    #[test]
    fn a_remembered_blob_matches_only_unchanged_and_under_its_own_cid() {
        let digests = CheckedDigests { is_enabled: true, digests: Mutex::default() };
        let blob = |byte: u8| {
            Checked::with(Hash::Sha2_256, Codec::Raw, vec![byte; SMALL_BYTES + 1].into())
        };
        let Block { cid, bytes } = blob(1).into_block();
        assert!(digests.matches(&cid, &bytes) && !digests.recognizes(&cid, &bytes));

        digests.remember(&blob(1));
        digests.remember(&blob(2));
        assert!(digests.matches(&cid, &bytes) && digests.recognizes(&cid, &bytes));
        let mut damaged = bytes.to_vec();
        damaged[SMALL_BYTES] ^= 1;
        assert!(!digests.matches(&cid, &damaged));
        assert!(!digests.matches(&cid, &blob(2).block().bytes));
    }
}
