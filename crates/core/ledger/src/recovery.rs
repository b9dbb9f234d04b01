//! The block with which a ledger continues after it has lost its quorum.

use crate::{Effect, Error, Ledger, Refusal};
use identity::{Digest, PublicKey};
use protocol::{Block, Header, Recovery, Tx, limits, validators_digest};

impl Ledger {
    /// The recovery that hands over to these validators after the last block.
    pub fn recovery(&self, validators: Vec<PublicKey>) -> Recovery {
        Recovery { after: self.tip.height, parent: self.tip.digest(), validators }
    }

    /// The block of such a recovery. It follows from the state alone, so every remaining validator
    /// computes and signs the same one.
    ///
    /// # Errors
    /// If these nodes cannot be the validators.
    pub fn recovery_block(&self, validators: &[PublicKey]) -> Result<Block, Refusal> {
        self.recover(validators, &mut Vec::new()).map(|(block, _)| block)
    }

    /// The ids of all recoveries that the ledger has gone through, in order.
    pub fn recoveries(&self) -> impl Iterator<Item = Digest> {
        self.election.past.iter().filter_map(|epoch| epoch.recovery)
    }

    /// Computes the state after the block of a recovery. The caller has checked its certificate,
    /// and that the owner of this node agrees.
    pub(crate) fn apply_recovery(&self, block: &Block) -> Result<(Self, Vec<Effect>), Error> {
        let height = block.header.height;
        let [tx @ Tx::Recover(validators)] = block.txs.as_slice() else {
            return Err(Error::Recovery(height));
        };
        let mut effects = Vec::new();
        let (expected, next) = self
            .recover(validators, &mut effects)
            .map_err(|refusal| Error::Tx { height, digest: tx.digest(), refusal })?;
        if expected == *block { Ok((next, effects)) } else { Err(Error::Recovery(height)) }
    }

    fn recover(
        &self,
        validators: &[PublicKey],
        effects: &mut Vec<Effect>,
    ) -> Result<(Block, Self), Refusal> {
        let most = limits::VALIDATORS;
        if !(1..=most).contains(&validators.len()) || !validators.is_sorted_by(|a, b| a < b) {
            let reason = format!("it needs 1 to {most} different validators, in order");
            return Err(protocol::Error::Invalid { noun: "recovery of the ledger", reason }.into());
        }
        validators.iter().try_for_each(|node| self.represented_owner(node).map(drop))?;
        let (height, time) = (self.tip.height.next(), self.tip.time.after_ms(1));
        let beacon = Digest::of("polity beacon of a recovery", &[self.tip.beacon.as_bytes()]);
        let mut next = self.start_block(height, time, beacon, None, effects);
        let id = self.recovery(validators.to_vec()).id();
        next.hand_over(validators.to_vec(), Some(id), effects);
        let txs = vec![Tx::Recover(validators.to_vec())];
        next.tip = Header {
            network: self.network,
            height,
            parent: self.tip.digest(),
            time,
            proposer: None,
            beacon,
            beacon_proof: Vec::new(),
            tx_root: Block::tx_root(&txs),
            state_root: next.root_of_block(),
            validators: validators_digest(&self.validators),
            next_validators: Some(validators_digest(validators)),
            rules: next.rules_of_header(),
            members_root: next.members_root(self),
        };
        Ok((Block { header: next.tip.clone(), txs }, next))
    }
}
