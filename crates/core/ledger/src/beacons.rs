//! Beacons of recent blocks, for checking draws.

use identity::Digest;
use protocol::{Height, Time};
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, sync::Arc};

const CHUNK: u64 = 1024;

/// The latest beacons. They are stored in shared chunks, so that a copy of the state is cheap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Beacons {
    /// Number of the first chunk, which starts at the height `first` times [`CHUNK`].
    first: u64,
    chunks: VecDeque<Arc<Vec<Digest>>>,
    /// Minimum number of beacons to keep.
    keep: u64,
    /// The first height whose beacon was added under [`crate::draws::DRAW_RULES`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sparse_from: Option<Height>,
    /// One entry for each of the chunks just before `first`.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    sparse: Arc<VecDeque<Arc<SparseChunk>>>,
}

/// The beacons of a dropped chunk that live jobs may have been drawn with.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SparseChunk {
    expires: Time,
    beacons: Vec<(Height, Digest)>,
}

impl Beacons {
    /// Creates the list with the beacon of height 0.
    pub(crate) fn new(of_genesis: Digest, keep: u64) -> Self {
        let chunks = [Arc::new(vec![of_genesis])].into();
        Self { first: 0, chunks, keep, sparse_from: None, sparse: Arc::default() }
    }

    /// Adds the beacon of the next height. Returns the oldest chunk if that makes it surplus.
    pub(crate) fn push(&mut self, beacon: Digest) -> Option<Vec<(Height, Digest)>> {
        match self.chunks.back_mut() {
            Some(last) if (last.len() as u64) < CHUNK => Arc::make_mut(last).push(beacon),
            _ => self.chunks.push_back(Arc::new(vec![beacon])),
        }
        // Enough beacons must remain without the first chunk and the last, incomplete one.
        if (self.chunks.len() as u64).saturating_sub(2) * CHUNK < self.keep {
            return None;
        }
        let dropped = self.chunks.pop_front()?;
        let heights = (self.first * CHUNK..).map(Height);
        self.first += 1;
        Some(heights.zip(dropped.iter().copied()).collect())
    }

    /// Keeps some beacons of the chunk that [`Self::push`] has just returned.
    pub(crate) fn keep_until(&mut self, expires: Time, mut beacons: Vec<(Height, Digest)>) {
        beacons.shrink_to_fit();
        Arc::make_mut(&mut self.sparse).push_back(Arc::new(SparseChunk { expires, beacons }));
    }

    pub(crate) fn prune(&mut self, time: Time) {
        while self.sparse.front().is_some_and(|chunk| chunk.expires < time) {
            Arc::make_mut(&mut self.sparse).pop_front();
        }
    }

    /// The beacon of a height, if it is still kept.
    pub(crate) fn at(&self, height: Height) -> Option<&Digest> {
        let number = height.0 / CHUNK;
        let Some(chunk) = number.checked_sub(self.first) else {
            let index = (number + self.sparse.len() as u64).checked_sub(self.first)?;
            let kept = &self.sparse.get(usize::try_from(index).ok()?)?.beacons;
            return kept.iter().find(|(at, _)| *at == height).map(|(_, beacon)| beacon);
        };
        self.chunks.get(usize::try_from(chunk).ok()?)?.get((height.0 % CHUNK) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_beacons_are_kept_and_old_ones_dropped() {
        let digest = |n: u64| Digest::of("n", &[&n.to_be_bytes()]);
        let mut beacons = Beacons::new(digest(0), 3_000);
        for n in 1..10_000 {
            beacons.push(digest(n));
        }
        for n in [9_999, 9_000, 7_000] {
            assert_eq!(beacons.at(Height(n)), Some(&digest(n)), "{n}");
        }
        assert_eq!(beacons.at(Height(10_000)), None);
        assert_eq!(beacons.at(Height(0)), None);
        assert!(beacons.chunks.len() <= 5);
    }
}
