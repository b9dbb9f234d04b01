//! What the chain says about the epochs of the network: their validators, and the proofs that they
//! followed each other.

use super::{Chain, ChainError};
use consensus::{Anchor, EarlierEpoch, Settings};
use protocol::{Certificate, HandOver, Header, Height};

impl Chain {
    /// The settings with which a validator of the present epoch starts.
    ///
    /// # Errors
    /// If the journal fails, or lacks the end of the epoch before.
    pub async fn consensus_settings(&self) -> Result<Settings, ChainError> {
        let ledger = self.ledger();
        let past = ledger.past_epochs();
        let earlier = past
            .iter()
            .map(|epoch| EarlierEpoch {
                last: epoch.last,
                validators: epoch.validators.clone(),
                is_recovered: epoch.recovery.is_some(),
            })
            .collect();
        let mut anchor = None;
        if let Some(epoch) = past.last() {
            let (header, certificate) = self.end_of_epoch(epoch.last).await?;
            anchor = Some(match self.block(epoch.last).await? {
                Some((block, _)) => Anchor::Block(Box::new(block), certificate),
                None => Anchor::Pruned(header.digest()),
            });
        }
        let validators = ledger.validators().to_vec();
        Ok(Settings { validators, earlier, anchor, ..Settings::of(self.genesis()) })
    }

    /// The epoch of a block.
    pub fn epoch_of(&self, height: Height) -> u64 {
        self.ledger().past_epochs().partition_point(|epoch| epoch.last < height) as u64
    }

    /// The proofs of the validators up to this epoch.
    ///
    /// # Errors
    /// If the journal fails, or lacks the end of an epoch.
    pub async fn hand_overs(&self, epoch: u64) -> Result<Vec<HandOver>, ChainError> {
        let ledger = self.ledger();
        let past = ledger.past_epochs();
        let sets = past.iter().skip(1).map(|epoch| epoch.validators.as_slice());
        let sets = sets.chain([ledger.validators()]);
        let mut found = Vec::new();
        for (ended, validators) in past.iter().zip(sets).take(epoch as usize) {
            let (header, certificate) = self.end_of_epoch(ended.last).await?;
            found.push(HandOver { header, certificate, validators: validators.to_vec() });
        }
        Ok(found)
    }

    /// The header of the last block of an epoch, which always has a certificate of its own.
    async fn end_of_epoch(&self, height: Height) -> Result<(Header, Certificate), ChainError> {
        if let Some((block, Some(certificate))) = self.block(height).await? {
            return Ok((block.header, certificate));
        }
        let history = self.state().history.clone();
        let known = history.hand_overs.get(self.epoch_of(height) as usize).cloned();
        known.map(|known| (known.header, known.certificate)).ok_or_else(|| {
            let reason = "the certificate of the last block of an epoch is missing".into();
            ChainError::Damaged { height, reason }
        })
    }

    /// The last block of an epoch, once other validators are elected: in the ledger, or in a
    /// proposal that may become final.
    pub(super) fn last_height(&self, epoch: u64) -> Option<Height> {
        let state = self.state();
        let ended = usize::try_from(epoch).ok().and_then(|at| state.ledger.past_epochs().get(at));
        if let Some(ended) = ended {
            return Some(ended.last);
        }
        let states = [&state.ledger].into_iter().chain(state.proposals.values());
        let elected = states.filter_map(|ledger| match ledger.epoch() == epoch {
            true => ledger.next_validators().map(|(last, _)| last),
            false => ledger.past_epochs().get(epoch as usize).map(|ended| ended.last),
        });
        elected.min()
    }
}
