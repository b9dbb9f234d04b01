//! A node that accuses honest nodes, disputes correct outcomes, and signs rulings although it is
//! not a validator.

use super::{Liar, NodeContext, colluders::claim_of, invented};
use identity::Signed;
use protocol::{
    Accusation, Agreements, Attempt, Block, Claim, Contradiction, Dispute, Ruling, TaskIndex, Tx,
    Verdicts,
};

/// The height after which the node stops.
const ACTIVE: u64 = 12;

pub(super) struct FalseAccuser;

impl Liar for FalseAccuser {
    fn files(&self, context: &NodeContext<'_>, block: &Block) -> Vec<Tx> {
        let mut filed = Vec::new();
        if block.header.height.0 > ACTIVE {
            return filed;
        }
        for tx in &block.txs {
            match tx {
                Tx::Agree(agreements) => {
                    filed.extend(accuse(context, agreements));
                    filed.extend(dispute(context, agreements));
                }
                Tx::Dispute(dispute) => {
                    let (job, task) = (dispute.payload.statement_id(), dispute.payload.task);
                    let outcome = Some(invented(job, task, " (I say)"));
                    let ruling = Ruling { job, task, outcome };
                    let verdicts = Verdicts::sign(vec![ruling], context.network, context.key);
                    filed.push(Tx::Verdict(Box::new(verdicts)));
                }
                _ => {}
            }
        }
        filed
    }
}

/// An accusation that quotes one commitment of another node twice.
fn accuse(context: &NodeContext<'_>, agreements: &Agreements) -> Option<Tx> {
    let me = context.key.public();
    let batch = agreements.commits.iter().find(|batch| batch.statement.by != me)?;
    let leaf = batch.leaves.first()?;
    let quote = batch.prove(leaf.task, leaf.attempt)?;
    let accusation = Accusation {
        against: quote.by(),
        contradiction: Contradiction::Commits { first: quote.clone(), second: quote },
        issued: context.ledger.tip().time,
        job: None,
    };
    Some(Tx::Accuse(Box::new(Signed::new(accusation, context.network, context.key))))
}

/// A dispute about a final task, with an invented claim of its own and the claim of an executor.
fn dispute(context: &NodeContext<'_>, agreements: &Agreements) -> Option<Tx> {
    let task = agreements.tasks.first()?.task;
    let (job, addition) = (agreements.statement_ids()?.get(task)?, agreements.addition_of(task));
    let mut claims = vec![claim_of(
        context.network,
        context.key,
        job,
        task,
        Attempt(60),
        invented(job, task, " (I say)"),
    )];
    claims.extend(claim_in(agreements, task, context));
    claims.sort_by_key(Claim::node);
    let (order, drawn) = (agreements.order.clone(), agreements.drawn);
    let dispute = Dispute { order, addition, drawn, task, claims, audits: Vec::new() };
    Some(Tx::Dispute(Box::new(Signed::new(dispute, context.network, context.key))))
}

fn claim_in(agreements: &Agreements, task: TaskIndex, context: &NodeContext<'_>) -> Option<Claim> {
    let me = context.key.public();
    crate::world::claims_in(agreements, task).into_iter().find(|claim| claim.node() != me)
}
