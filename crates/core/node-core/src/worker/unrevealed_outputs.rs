//! Output blocks that peers may not fetch yet: a node serves them only after their reveal.

use identity::{Digest, PublicKey};
use objects::Cid;
use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard},
};

/// Blocks of unrevealed outputs, with the number of replicas that hold each one back. Blocks that
/// were public before are not among them.
#[derive(Default)]
pub struct UnrevealedOutputs {
    blocks: Mutex<HashMap<Digest, u32>>,
}

impl UnrevealedOutputs {
    /// Holds back the blocks that are new or already held back, and returns them. `known` says for
    /// each block whether it was in the store before. A known block that is not held back is
    /// public.
    pub(crate) fn hold_new(&self, blocks: &[Cid], known: &[bool]) -> Vec<Cid> {
        let mut held = self.lock();
        let mut hidden = Vec::new();
        for (block, known) in blocks.iter().zip(known) {
            if !known || held.contains_key(&block.digest()) {
                *held.entry(block.digest()).or_default() += 1;
                hidden.push(*block);
            }
        }
        hidden
    }

    /// Holds blocks back for one more replica.
    pub fn hold(&self, blocks: &[Cid]) {
        let mut held = self.lock();
        for block in blocks {
            *held.entry(block.digest()).or_default() += 1;
        }
    }

    /// Releases the hold of one replica on each of these blocks. Another replica in this process
    /// may still hold the same block back.
    pub fn withdraw(&self, blocks: &[Cid]) {
        let mut held = self.lock();
        for block in blocks {
            let Some(count) = held.get_mut(&block.digest()) else { continue };
            *count -= 1;
            if *count == 0 {
                held.remove(&block.digest());
            }
        }
    }

    /// Makes blocks public: they have been revealed.
    pub fn release(&self, blocks: &[Cid]) {
        let mut held = self.lock();
        for block in blocks {
            held.remove(&block.digest());
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Digest, u32>> {
        self.blocks.lock().expect("no thread panics while it holds the lock on the blocks")
    }
}

/// Blocks are compared by digest, because the same bytes have a CID under every codec.
impl storage::exchange::Serve for UnrevealedOutputs {
    fn may_serve(&self, _: PublicKey, block: &Cid) -> bool {
        let held = self.lock();
        !held.contains_key(&block.digest())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;
    use storage::exchange::Serve;

    #[test]
    fn an_output_is_served_only_after_its_reveal_under_any_codec() {
        let unrevealed = UnrevealedOutputs::default();
        let peer = PublicKey([1; 32]);
        let (output, other) = (Cid::of(Codec::Raw, b"output"), Cid::of(Codec::Raw, b"input"));
        let same = Cid::from_digest(Codec::DagPb, output.digest());
        unrevealed.hold(&[output]);
        assert!(!unrevealed.may_serve(peer, &output) && !unrevealed.may_serve(peer, &same));
        assert!(unrevealed.may_serve(peer, &other));
        unrevealed.release(&[output]);
        assert!(unrevealed.may_serve(peer, &output) && unrevealed.may_serve(peer, &same));
    }

    #[test]
    fn an_output_of_two_replicas_is_held_back_until_one_reveals_or_both_are_closed() {
        let unrevealed = UnrevealedOutputs::default();
        let peer = PublicKey([1; 32]);
        let output = Cid::of(Codec::Raw, b"output");
        // The second replica writes the same block after the first one. So the block is known, but
        // still not public.
        assert_eq!(unrevealed.hold_new(&[output], &[false]), [output]);
        assert_eq!(unrevealed.hold_new(&[output], &[true]), [output]);
        unrevealed.withdraw(&[output]);
        assert!(!unrevealed.may_serve(peer, &output), "the second replica has not revealed it");
        unrevealed.withdraw(&[output]);
        assert!(unrevealed.may_serve(peer, &output));

        unrevealed.hold_new(&[output], &[false]);
        unrevealed.hold_new(&[output], &[true]);
        unrevealed.release(&[output]);
        assert!(unrevealed.may_serve(peer, &output), "a revealed block is public");
        unrevealed.withdraw(&[output]);
        assert!(unrevealed.hold_new(&[output], &[true]).is_empty(), "and stays public");
    }
}
