//! A new node that begins at every checkpoint, and trusts only the genesis.

use super::World;
use ledger::Ledger;
use protocol::{Height, ProvenValidators};

impl World {
    /// Checks that a node which began at the last checkpoint computes the same state as all others.
    /// If this block has a checkpoint, another new node takes its place.
    pub(super) fn check_newcomer(&mut self, height: Height) {
        let made = self.chain.made(height).expect("the block was just made");
        if let Some(ledger) = &mut self.newcomer {
            (*ledger, _) = ledger.apply(&made.block, &made.checked).expect("a final block applies");
            assert!(*ledger == made.after, "a node that began at a checkpoint has another state");
        }
        let Some(mut checkpoint) = made.after.checkpoint() else { return };
        let (header, certificate) = (&made.block.header, made.certify(&self.polity));
        let proven =
            ProvenValidators::new(&self.polity.genesis, &self.chain.hand_overs(&self.polity));
        let is_final = proven.and_then(|proven| {
            let validators = proven.of_header(header, certificate.epoch)?;
            header.check_certificate(&certificate, self.polity.network(), validators)
        });
        is_final.expect("the genesis proves the checkpoint");
        let ledger = Ledger::from_checkpoint(&checkpoint, header.clone());
        self.newcomer = Some(ledger.expect("the header commits to the checkpoint"));
        let at = self.random.index(checkpoint.content.len());
        checkpoint.content[at] ^= 1;
        assert!(Ledger::from_checkpoint(&checkpoint, header.clone()).is_err(), "a liar altered it");
        self.statistics.count("checkpoints");
    }
}
