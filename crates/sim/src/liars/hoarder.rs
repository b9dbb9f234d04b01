//! A member that declares a million tasks for each job and settles one, so that every node stores more.

use super::{Liar, NodeContext, usurper::agreed_by};
use crate::world::truth;
use identity::Signed;
use protocol::{Block, Job, PROOF_RULES, Placement, TaskIndex, Tx, Verification, limits};
use std::slice;

/// The height after which the node stops.
const ACTIVE: u64 = 12;

pub(super) struct Hoarder;

impl Liar for Hoarder {
    fn files(&self, context: &NodeContext<'_>, block: &Block) -> Vec<Tx> {
        let (me, header) = (context.key.public(), &block.header);
        let seen = block.txs.iter().find_map(|tx| match tx {
            Tx::Agree(agreements) => Some(&agreements.order.payload),
            _ => None,
        });
        let Some(seen) = seen.filter(|_| header.height.0 <= ACTIVE) else { return Vec::new() };
        let job = Job {
            home: me,
            tasks: limits::TASKS,
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            nonce: header.beacon,
            owner: None,
            ..seen.clone()
        };
        let outcome = truth::outcome(job.id(), TaskIndex(0), "");
        let order = Signed::new(job, context.network, context.owner);
        let mut agreements =
            agreed_by(slice::from_ref(context.key), &order, header.height, &outcome);
        agreements.tasks[0].first = Some(me);
        if context.ledger.rules() >= PROOF_RULES {
            agreements.sign(context.key);
        }
        vec![Tx::Agree(agreements.into())]
    }
}
