//! Decides which peers a node tells of its last block, and when.

use crate::Ledger;
use identity::PublicKey;
use protocol::{Block, Height, Time, Tx};
use std::collections::{BTreeMap, BTreeSet};

/// The block time that one batch spans, for each node of the roster. Batches save little in a small
/// network.
const BATCH_MS_PER_NODE: u64 = 20;
const MAX_BATCH_MS: u64 = 1_000;
/// How long a peer hears of each block after it has submitted a transaction.
const WAIT_MS: u64 = 10_000;
/// Further submitters hear from their neighbours.
const MAX_SUBMITTERS: usize = 64;

/// The last final block of a node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Head {
    pub height: Height,
    pub time: Time,
    /// The last block for which [`Head::is_urgent`] holds.
    pub last_urgent: Height,
    /// The size of the roster.
    pub nodes: usize,
}

impl Head {
    /// Whether all nodes should get a block at once. Only its submitter waits for an agreement, and
    /// nobody for an audit that confirms one.
    pub fn is_urgent(before: &Ledger, block: &Block, after: &Ledger) -> bool {
        let terms = |ledger: &Ledger| (ledger.epoch(), ledger.rules(), ledger.roster_since());
        block.txs.iter().any(|tx| !matches!(tx, Tx::Agree(_) | Tx::Audit(_)))
            || terms(before) != terms(after)
    }
}

/// Tells submitters of each block, and neighbours of each batch of blocks. Block time divides the
/// batches, so all nodes end them at the same block, and a batch crosses the network without a
/// pause.
#[derive(Debug, Default)]
pub struct Announcer {
    head: Head,
    /// The end of the last batch, and when this node announced it.
    batch: (Head, Time),
    neighbours: BTreeSet<PublicKey>,
    /// Peers that submitted a transaction, with the time until which each waits.
    submitters: BTreeMap<PublicKey, Time>,
    /// The height that each listener has, or has been told.
    known: BTreeMap<PublicKey, Height>,
}

impl Announcer {
    pub fn set_head(&mut self, head: Head) {
        self.head = head;
    }

    pub fn set_neighbours(&mut self, neighbours: BTreeSet<PublicKey>) {
        self.neighbours = neighbours;
    }

    /// Records that a peer has submitted a transaction to this node.
    pub fn add_submitter(&mut self, now: Time, peer: PublicKey) {
        if self.submitters.len() < MAX_SUBMITTERS || self.submitters.contains_key(&peer) {
            self.submitters.insert(peer, now.after_ms(WAIT_MS));
        }
    }

    /// Records the announcement of a peer, which needs none of that height in return.
    pub fn hear(&mut self, peer: PublicKey, height: Height) {
        if self.is_listener(&peer) {
            let known = self.known.entry(peer).or_default();
            *known = height.max(*known);
        }
    }

    pub fn is_listener(&self, peer: &PublicKey) -> bool {
        self.neighbours.contains(peer) || self.submitters.contains_key(peer)
    }

    /// The announcements to send now. Call it after each change, and at [`Self::wake_at`].
    pub fn poll(&mut self, now: Time) -> Vec<(PublicKey, Height)> {
        let number = |head: Head| head.time.0 / self.batch_ms();
        if self.head.last_urgent > self.batch.0.height
            || number(self.head) != number(self.batch.0)
            || self.batch_deadline().is_some_and(|deadline| deadline <= now)
        {
            self.batch = (self.head, now);
        }
        let Self { head, batch, neighbours, submitters, known } = self;
        submitters.retain(|_, until| *until > now);
        known.retain(|peer, _| neighbours.contains(peer) || submitters.contains_key(peer));
        let of_blocks = submitters.keys().map(|peer| (*peer, head.height));
        let of_batches = neighbours.iter().map(|peer| (*peer, batch.0.height));
        let mut announcements = Vec::new();
        for (peer, height) in of_blocks.chain(of_batches) {
            let known = known.entry(peer).or_default();
            if *known < height {
                *known = height;
                announcements.push((peer, height));
            }
        }
        announcements
    }

    pub fn wake_at(&self) -> Option<Time> {
        self.submitters.values().copied().chain(self.batch_deadline()).min()
    }

    /// When the open batch ends if no further block ends it.
    fn batch_deadline(&self) -> Option<Time> {
        let (last, announced) = self.batch;
        (self.head.height > last.height).then(|| announced.after_ms(self.batch_ms() * 3 / 2))
    }

    fn batch_ms(&self) -> u64 {
        (self.head.nodes.max(1) as u64 * BATCH_MS_PER_NODE).min(MAX_BATCH_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEIGHBOUR: PublicKey = PublicKey([1; 32]);
    const SUBMITTER: PublicKey = PublicKey([2; 32]);

    /// The peers that hear of a block at once.
    fn grow(announcer: &mut Announcer, height: u64, ms: u64, urgent: u64) -> Vec<PublicKey> {
        let (height, time, last_urgent) = (Height(height), Time(ms), Height(urgent));
        announcer.set_head(Head { height, time, last_urgent, nodes: 50 });
        announcer.poll(time).into_iter().map(|(peer, _)| peer).collect()
    }

    #[test]
    fn submitters_hear_of_each_block_and_neighbours_of_batches_and_urgent_blocks() {
        let announcer = &mut Announcer::default();
        announcer.set_neighbours([NEIGHBOUR].into());
        announcer.add_submitter(Time(1_000), SUBMITTER);
        assert_eq!(grow(announcer, 1, 1_000, 0), [SUBMITTER, NEIGHBOUR]);
        assert_eq!(grow(announcer, 2, 1_200, 0), [SUBMITTER]);
        assert_eq!(grow(announcer, 3, 1_400, 3), [SUBMITTER, NEIGHBOUR]);
        assert_eq!(grow(announcer, 4, 1_600, 3), [SUBMITTER]);
        assert_eq!(announcer.wake_at(), Some(Time(2_900)));
        assert_eq!(announcer.poll(Time(2_900)), [(NEIGHBOUR, Height(4))]);
        announcer.hear(NEIGHBOUR, Height(5));
        assert_eq!(grow(announcer, 5, 5_000, 5), [SUBMITTER]);
        assert_eq!(grow(announcer, 6, 11_000, 5), [NEIGHBOUR]);
        assert_eq!(announcer.wake_at(), None);
    }

    #[test]
    fn the_number_of_submitters_is_bounded() {
        let announcer = &mut Announcer::default();
        (0..200).for_each(|n| announcer.add_submitter(Time(0), PublicKey([n; 32])));
        assert_eq!(grow(announcer, 1, 1, 0).len(), MAX_SUBMITTERS);
    }
}
