//! Connects the ledger to the consensus engine: it proposes blocks, verifies those of other
//! validators, and applies final ones.

use super::{Chain, ChainError};
use consensus::{Application, BlockValidity, Draft, Parent, ProposalRequest};
use identity::SecretKey;
use ledger::{CheckedTx, Ledger};
use protocol::{
    Block, Certificate, HashedBlock, HashedTx, Header, Height, Time, Tx, TxTicket,
    port::{Answer, Clock},
};
use std::sync::Arc;

/// Behaviour of a validator that proposes blocks, where demonstration nodes can misbehave. The
/// defaults are honest.
pub trait Proposing: Send + Sync + 'static {
    /// Whether a waiting transaction may go into a proposal.
    fn considers(&self, _tx: &Tx) -> bool {
        true
    }

    /// The block to propose, given a valid one; `None` to propose no block.
    fn proposes(&self, fair: Block) -> Option<Block> {
        Some(fair)
    }
}

/// Proposes all transactions that apply.
pub struct Fair;

impl Proposing for Fair {}

/// The ledger, as the application of one validator's consensus engine.
pub struct Proposer {
    chain: Chain,
    key: SecretKey,
    proposing: Arc<dyn Proposing>,
    clock: Arc<dyn Clock>,
    /// The epoch in which this validator votes.
    epoch: u64,
    /// The runtime of the node. That of the engine ends with the epoch, and a write must not.
    runtime: tokio::runtime::Handle,
}

impl Proposer {
    pub fn new(
        chain: Chain,
        epoch: u64,
        key: SecretKey,
        proposing: Arc<dyn Proposing>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self { chain, key, proposing, clock, epoch, runtime: tokio::runtime::Handle::current() }
    }
}

impl Chain {
    /// The state after `parent`, on which a proposal builds; `Ok(None)` if the height of the
    /// proposal is final already.
    fn state_at(&self, parent: &Parent) -> Result<Option<Arc<Ledger>>, ChainError> {
        let mut state = self.ledger();
        for block in &parent.pending {
            if block.header.height > state.tip().height {
                state = self.after(&state, block)?;
                self.remember_proposal(block, &state);
            }
        }
        let is_parent = state.tip().digest() == parent.header.digest();
        Ok(is_parent.then_some(state))
    }

    fn remember_proposal(&self, block: &Block, after: &Arc<Ledger>) {
        self.state().proposals.insert(block.header.digest(), after.clone());
    }

    fn verify_proposal(
        &self,
        epoch: u64,
        parent: &Parent,
        block: &HashedBlock,
        now: Time,
    ) -> BlockValidity {
        let header = &block.header;
        let final_ledger = self.ledger();
        if header.height <= final_ledger.tip().height {
            return BlockValidity::Moot;
        }
        let drift_ms = final_ledger.params().clock_drift_ms;
        if header.time > now.after_ms(drift_ms) {
            return BlockValidity::NotBefore(Time(header.time.0.saturating_sub(drift_ms)));
        }
        let state = match self.state_at(parent) {
            Ok(Some(state)) => state,
            Ok(None) => return BlockValidity::Moot,
            Err(error) => return BlockValidity::Invalid(error.to_string()),
        };
        if state.epoch() != epoch {
            return BlockValidity::Invalid(format!("epoch {epoch} has ended before"));
        }
        match self.after(&state, block) {
            Ok(after) => {
                self.remember_proposal(block, &after);
                BlockValidity::Valid
            }
            Err(error) => BlockValidity::Invalid(error.to_string()),
        }
    }

    fn draft(
        &self,
        epoch: u64,
        key: &SecretKey,
        proposing: &dyn Proposing,
        call: &ProposalRequest,
    ) -> Draft {
        let state = match self.state_at(&call.parent) {
            Ok(Some(state)) if state.epoch() == epoch => state,
            Ok(_) => return Draft::default(),
            Err(error) => {
                tracing::error!(%error, "this validator could not build a block");
                return Draft::default();
            }
        };
        let (mut stale, mut deferred) = (Vec::new(), Vec::new());
        let mut checked = Vec::with_capacity(call.candidates.len());
        let considers = |waiting: &&Arc<HashedTx>| proposing.considers(waiting.tx());
        let candidates: Vec<_> = call.candidates.iter().filter(considers).cloned().collect();
        for (candidate, check) in candidates.iter().zip(self.check_all(&candidates)) {
            match check {
                Ok(tx) => checked.push(tx),
                Err(_) => stale.push(candidate.digest()),
            }
        }
        let (block, refused, after) =
            state.draft_with_state(key, call.now, checked.iter().map(AsRef::as_ref));
        // The leader then need not apply its own block again.
        if refused.is_empty() && !block.txs.is_empty() {
            self.remember_proposal(&block, &Arc::new(after));
        }
        for (digest, refusal) in refused {
            if refusal.is_temporary() {
                deferred.push(digest);
                continue;
            }
            tracing::debug!(
                %digest, %refusal,
                "dropped a waiting transaction that does not apply any more"
            );
            stale.push(digest);
        }
        let wanted = call.due || !block.txs.is_empty();
        let block = wanted.then_some(block).and_then(|fair| proposing.proposes(fair));
        Draft { block, stale, deferred }
    }
}

impl Application for Proposer {
    fn genesis(&self) -> Block {
        let genesis = Ledger::genesis(self.chain.genesis());
        let header: Header = genesis.tip().clone();
        Block { header, txs: Vec::new() }
    }

    fn height(&self) -> Height {
        *self.chain.head().borrow()
    }

    fn last_height(&self) -> Option<Height> {
        self.chain.last_height(self.epoch)
    }

    fn reaches(&self, height: Height) -> Answer<'static, ()> {
        let mut head = self.chain.head();
        Box::pin(async move {
            if head.wait_for(|head| *head >= height).await.is_err() {
                // The chain closed: the node is stopping.
                std::future::pending().await
            }
        })
    }

    fn check(&self, txs: &[Arc<HashedTx>]) -> Vec<Result<TxTicket, String>> {
        let (ledger, now) = (self.chain.ledger(), self.clock.now());
        let check = |checked: Result<Arc<CheckedTx>, protocol::Error>| {
            let checked = checked.map_err(|error| error.to_string())?;
            let ticket = ledger.ticket(&checked, now);
            let cache = &mut self.chain.state().checked;
            match ticket {
                Ok(TxTicket { is_parked: false, .. }) => cache.mark_useful(checked.digest()),
                _ => cache.remove(&checked.digest()),
            }
            ticket.map_err(|refusal| refusal.to_string())
        };
        self.chain.check_all(txs).into_iter().map(check).collect()
    }

    fn wants_block(&self) -> bool {
        self.chain.ledger().needs_next_block()
    }

    fn propose(&self, call: ProposalRequest) -> Answer<'static, Draft> {
        let (chain, key) = (self.chain.clone(), self.key.clone());
        let (proposing, epoch) = (self.proposing.clone(), self.epoch);
        Box::pin(async move { chain.draft(epoch, &key, proposing.as_ref(), &call) })
    }

    fn verify(
        &self,
        parent: Parent,
        block: Arc<HashedBlock>,
        now: Time,
    ) -> Answer<'static, BlockValidity> {
        let (chain, epoch) = (self.chain.clone(), self.epoch);
        Box::pin(async move { chain.verify_proposal(epoch, &parent, &block, now) })
    }

    fn finalized(
        &self,
        block: Arc<HashedBlock>,
        certificate: Option<Certificate>,
    ) -> Answer<'static, Result<(), String>> {
        let chain = self.chain.clone();
        let write = self.runtime.spawn(async move { chain.extend(&block, certificate).await });
        Box::pin(async move {
            write.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
        })
    }
}
