//! Reports validators that vote twice: puts the evidence of the consensus engine on the ledger.

use super::{Chain, Submit};
use identity::{PublicKey, SecretKey, Signed};
use protocol::{Accusation, Contradiction, Tx, VotePair, port::Clock};
use std::{collections::BTreeSet, sync::Arc};

/// Validators and views whose accusation is remembered, at most, so that one double vote is
/// reported once.
const MAX_ACCUSED: usize = 4096;

/// Accuses validators that contradict themselves.
pub(super) struct Accuser {
    chain: Chain,
    key: SecretKey,
    clock: Arc<dyn Clock>,
    submit: Submit,
    accused: BTreeSet<(PublicKey, u64, u64)>,
}

impl Accuser {
    pub(super) fn new(chain: Chain, key: SecretKey, clock: Arc<dyn Clock>, submit: Submit) -> Self {
        Self { chain, key, clock, submit, accused: BTreeSet::new() }
    }

    /// Puts two votes of a validator that contradict each other on the ledger.
    pub(super) async fn accuse(&mut self, pair: VotePair) {
        let against = pair.first.by;
        let (epoch, view) = (pair.first.epoch, pair.first.view);
        tracing::warn!(%against, view, "a validator voted twice");
        if self.accused.len() >= MAX_ACCUSED {
            self.accused.pop_first();
        }
        if self.accused.insert((against, epoch, view)) {
            let tx = accusation(&self.chain, &self.key, self.clock.as_ref(), pair);
            if let Err(reason) = (self.submit)(tx).await {
                tracing::warn!(%against, view, reason,
                    "no validator accepted the evidence against this one");
                self.accused.remove(&(against, epoch, view));
            }
        }
    }
}

fn accusation(chain: &Chain, key: &SecretKey, clock: &dyn Clock, pair: VotePair) -> Tx {
    let accusation = Accusation {
        against: pair.first.by,
        contradiction: Contradiction::Votes(pair),
        issued: clock.now(),
        job: None,
    };
    Tx::Accuse(Box::new(Signed::new(accusation, chain.network(), key)))
}
