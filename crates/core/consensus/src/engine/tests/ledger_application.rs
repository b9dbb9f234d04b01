//! The real ledger as the application behind the engine, with proposals and checks that a test can
//! replace.

use crate::{Application, BlockValidity, Draft, Parent, ProposalRequest, tests::Chain};
use futures::{FutureExt, future};
use identity::{Digest, SecretKey};
use ledger::{CheckedTx, Ledger};
use protocol::{Block, Certificate, Genesis, HashedBlock, HashedTx, Height, Time, port::Answer};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

/// Answers a request for a proposal.
type Propose = dyn Fn(&LedgerApplication, &ProposalRequest) -> Option<Draft> + Send + Sync;
/// Checks a proposed block.
type Judge =
    dyn Fn(&LedgerApplication, &Parent, &Block, Time) -> Option<BlockValidity> + Send + Sync;

/// How a validator answers the engine; `None` means that it never answers.
#[derive(Clone)]
pub(super) struct Behaviour {
    pub(super) propose: Arc<Propose>,
    pub(super) judge: Arc<Judge>,
}

impl Default for Behaviour {
    /// An honest validator.
    fn default() -> Self {
        Self {
            propose: Arc::new(|application, call| Some(application.draft(call))),
            judge: Arc::new(|application, parent, block, now| {
                Some(application.verdict(parent, block, now))
            }),
        }
    }
}

impl Behaviour {
    /// A validator with other proposals and honest checks.
    pub(super) fn proposing(
        propose: impl Fn(&LedgerApplication, &ProposalRequest) -> Option<Draft> + Send + Sync + 'static,
    ) -> Self {
        Self { propose: Arc::new(propose), ..Self::default() }
    }
}

/// A validator's ledger. Its final blocks are in a [`Chain`], as on a disk.
pub(super) struct LedgerApplication {
    pub(super) key: SecretKey,
    chain: Arc<Chain>,
    genesis: Block,
    behaviour: Behaviour,
    state: Mutex<State>,
}

struct State {
    ledger: Arc<Ledger>,
    /// Ledgers after blocks that are not final yet.
    after: HashMap<Digest, Arc<Ledger>>,
}

impl LedgerApplication {
    /// Restores the ledger from the chain.
    pub(super) fn new(
        genesis: &Genesis,
        key: SecretKey,
        chain: Arc<Chain>,
        behaviour: Behaviour,
    ) -> Self {
        let mut ledger = Ledger::genesis(genesis);
        let genesis = Block { header: ledger.tip().clone(), txs: Vec::new() };
        for entry in chain.blocks() {
            ledger = ledger.apply_final(&entry.block).expect("final blocks apply").0;
        }
        let state = State { ledger: Arc::new(ledger), after: HashMap::new() };
        Self { key, chain, genesis, behaviour, state: Mutex::new(state) }
    }

    pub(super) fn ledger(&self) -> Arc<Ledger> {
        self.state.lock().unwrap().ledger.clone()
    }

    /// The state after a block that follows `state`.
    fn after(&self, state: &Ledger, block: &Block) -> Result<Arc<Ledger>, String> {
        let name = block.header.digest();
        if let Some(known) = self.state.lock().unwrap().after.get(&name) {
            return Ok(known.clone());
        }
        let (after, _) = state.apply_final(block).map_err(|error| error.to_string())?;
        let after = Arc::new(after);
        self.state.lock().unwrap().after.insert(name, after.clone());
        Ok(after)
    }

    /// The state on which a proposal is built; none if its height is final already.
    fn state_at(&self, parent: &Parent) -> Result<Option<Arc<Ledger>>, String> {
        let mut state = self.ledger();
        for block in &parent.pending {
            if block.header.height > state.tip().height {
                state = self.after(&state, block)?;
            }
        }
        let same = state.tip().digest() == parent.header.digest();
        Ok(same.then_some(state))
    }

    /// The proposal of an honest validator.
    pub(super) fn draft(&self, call: &ProposalRequest) -> Draft {
        let Ok(Some(state)) = self.state_at(&call.parent) else { return Draft::default() };
        let checked = call.candidates.iter().map(|candidate| {
            CheckedTx::new(candidate.tx().clone(), state.network()).expect("it was checked")
        });
        let checked: Vec<_> = checked.collect();
        let (block, refused) = state.propose(&self.key, call.now, &checked);
        let stale = refused.into_iter().map(|(digest, _)| digest).collect();
        let wanted = call.due || !block.txs.is_empty();
        Draft { block: wanted.then_some(block), stale, ..Draft::default() }
    }

    /// The answer of an honest validator to a proposed block.
    pub(super) fn verdict(&self, parent: &Parent, block: &Block, now: Time) -> BlockValidity {
        let ledger = self.ledger();
        let header = &block.header;
        if header.height <= ledger.tip().height {
            return BlockValidity::Moot;
        }
        let drift_ms = ledger.params().clock_drift_ms;
        if header.time > now.after_ms(drift_ms) {
            return BlockValidity::NotBefore(Time(header.time.0 - drift_ms));
        }
        match self.state_at(parent) {
            Ok(Some(state)) => match self.after(&state, block) {
                Ok(_) => BlockValidity::Valid,
                Err(reason) => BlockValidity::Invalid(reason),
            },
            Ok(None) => BlockValidity::Moot,
            Err(reason) => BlockValidity::Invalid(reason),
        }
    }

    /// Takes a final block. The test fails if it does not apply.
    fn take(
        &self,
        block: Arc<HashedBlock>,
        certificate: Option<Certificate>,
    ) -> Result<(), String> {
        let ledger = self.ledger();
        if block.header.height > ledger.tip().height {
            let after = self.after(&ledger, &block).expect("a final block applies");
            let mut state = self.state.lock().unwrap();
            state.after.retain(|_, known| known.tip().height > block.header.height);
            state.ledger = after;
        }
        self.chain.take(block, certificate)
    }
}

/// A future with this value, or one that never resolves.
fn answer_or_never<T: Send + 'static>(value: Option<T>) -> Answer<'static, T> {
    match value {
        Some(value) => future::ready(value).boxed(),
        None => future::pending().boxed(),
    }
}

impl Application for LedgerApplication {
    fn genesis(&self) -> Block {
        self.genesis.clone()
    }

    fn height(&self) -> Height {
        self.ledger().tip().height
    }

    fn reaches(&self, height: Height) -> Answer<'static, ()> {
        let chain = self.chain.clone();
        async move { chain.reaches(height.0).await }.boxed()
    }

    fn check(&self, txs: &[Arc<HashedTx>]) -> Vec<Result<protocol::TxTicket, String>> {
        let ledger = self.ledger();
        let check = |tx: &Arc<HashedTx>| {
            let checked = CheckedTx::new(tx.tx().clone(), ledger.network());
            let checked = checked.map_err(|error| error.to_string())?;
            ledger.ticket(&checked, ledger.tip().time).map_err(|refusal| refusal.to_string())
        };
        txs.iter().map(check).collect()
    }

    fn propose(&self, call: ProposalRequest) -> Answer<'static, Draft> {
        answer_or_never((self.behaviour.propose)(self, &call))
    }

    fn verify(
        &self,
        parent: Parent,
        block: Arc<HashedBlock>,
        now: Time,
    ) -> Answer<'static, BlockValidity> {
        answer_or_never((self.behaviour.judge)(self, &parent, &block, now))
    }

    fn finalized(
        &self,
        block: Arc<HashedBlock>,
        certificate: Option<Certificate>,
    ) -> Answer<'static, Result<(), String>> {
        future::ready(self.take(block, certificate)).boxed()
    }

    fn wants_block(&self) -> bool {
        self.ledger().needs_next_block()
    }
}
