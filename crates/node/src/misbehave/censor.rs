//! A validator that never proposes the transactions of one founder.

use identity::PublicKey;
use node_core::chain::Proposing;
use protocol::{Genesis, Job, Tx};

pub(super) struct Censor {
    victim: Option<PublicKey>,
}

impl Censor {
    pub(super) fn new(me: PublicKey, genesis: &Genesis) -> Self {
        let other = genesis.founders.iter().find(|founder| founder.payload.node != me);
        Self { victim: other.map(|founder| founder.by) }
    }
}

impl Proposing for Censor {
    fn considers(&self, tx: &Tx) -> bool {
        let submitter = match tx {
            Tx::Agree(agreements) => Some(Job::submitter(&agreements.order)),
            Tx::Order(order) => Some(Job::submitter(order)),
            _ => None,
        };
        submitter.is_none() || submitter != self.victim
    }
}
