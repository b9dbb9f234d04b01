//! Fits the size of this validator's blocks to its uplink, which must carry a copy to each other
//! validator within the timeout of a view.

use identity::Digest;
use protocol::limits::BLOCK_BYTES;

/// Three copies take 0.16 s at 5 Mbit/s. A smaller block does not fail because of its size.
const MIN_BYTES: usize = 32 << 10;

pub(crate) struct ProposalSize {
    target_bytes: usize,
    /// The last proposal and the size of its transactions, until a block builds on it.
    unconfirmed: Option<(Digest, usize)>,
}

impl Default for ProposalSize {
    fn default() -> Self {
        Self { target_bytes: BLOCK_BYTES, unconfirmed: None }
    }
}

impl ProposalSize {
    /// The size at which the next proposal takes no more transactions.
    pub(crate) fn begin_turn(&mut self) -> usize {
        self.target_bytes = match self.unconfirmed.take() {
            Some((_, bytes)) if bytes >= MIN_BYTES => (bytes / 4).max(MIN_BYTES),
            _ => (self.target_bytes * 3 / 2).min(BLOCK_BYTES),
        };
        self.target_bytes
    }

    pub(crate) fn record_proposal(&mut self, block: Digest, bytes: usize) {
        self.unconfirmed = Some((block, bytes));
    }

    /// Notes that a leader builds on this block, so a quorum has received it in time.
    pub(crate) fn record_parent(&mut self, parent: Digest) {
        self.unconfirmed.take_if(|(block, _)| *block == parent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 40 full proposals arrive, if the uplink carries `capacity_bytes` in time.
    fn arrivals(size: &mut ProposalSize, capacity_bytes: usize) -> usize {
        let mut arrived = 0;
        for turn in 0..40 {
            let bytes = size.begin_turn();
            size.record_proposal(Digest([turn; 32]), bytes);
            if bytes <= capacity_bytes {
                size.record_parent(Digest([turn; 32]));
                arrived += 1;
            }
        }
        arrived
    }

    #[test]
    fn proposals_shrink_to_a_slow_uplink_and_grow_again() {
        let mut size = ProposalSize::default();
        assert!(arrivals(&mut size, 160_000) >= 25);
        assert_eq!(arrivals(&mut size, BLOCK_BYTES), 40);
        assert_eq!(size.begin_turn(), BLOCK_BYTES);
    }
}
