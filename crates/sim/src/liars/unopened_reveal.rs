//! An executor that reveals a different outcome from the one it committed to.

use super::{Liar, NodeContext};
use crate::world::truth;
use protocol::{Outcome, Reveal, RevealBatch};

pub(super) struct UnopenedReveal;

impl Liar for UnopenedReveal {
    fn reveals(
        &self,
        context: &NodeContext<'_>,
        batch: RevealBatch,
        _outcomes: Vec<Outcome>,
    ) -> (RevealBatch, Vec<Outcome>) {
        let job = batch.statement.payload.job;
        let outcomes: Vec<_> =
            batch.leaves.iter().map(|leaf| truth::outcome(job, leaf.task, " (rather)")).collect();
        let other =
            |(leaf, outcome): (&Reveal, &Outcome)| Reveal { outcome: outcome.digest(), ..*leaf };
        let leaves = batch.leaves.iter().zip(&outcomes).map(other).collect();
        (RevealBatch::sign(job, leaves, context.network, context.key), outcomes)
    }
}
