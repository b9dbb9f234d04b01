//! [`Application`], the ledger as consensus uses it. The crate `node` implements it, and tests fake
//! it.

use identity::{Digest, PublicKey};
use protocol::{
    Block, Certificate, HashedBlock, HashedTx, Header, Height, Time, TxTicket, VotePair,
    port::Answer,
};
use std::sync::Arc;

/// The block on which a new one is built.
#[derive(Clone, Debug)]
pub struct Parent {
    pub header: Header,
    /// The blocks after the last one that the application confirmed as final, up to and including
    /// `header`, oldest first. Empty if the parent itself is final. The application may have
    /// finalized some of the oldest already, and skips these.
    pub pending: Vec<Arc<HashedBlock>>,
}

/// The answer to a [`ProposalRequest`].
#[derive(Clone, Debug, Default)]
pub struct Draft {
    /// None if no candidate applies. A block without transactions counts only if it was
    /// [`ProposalRequest::due`].
    pub block: Option<Block>,
    /// Candidates that will never apply. They leave the mempool.
    pub stale: Vec<Digest>,
    /// Candidates that may apply later. The mempool parks them.
    pub deferred: Vec<Digest>,
}

/// A request to this validator to propose a block.
#[derive(Clone, Debug)]
pub struct ProposalRequest {
    pub parent: Parent,
    /// The waiting transactions that are not in `parent`. Together they fit into a block.
    pub candidates: Vec<Arc<HashedTx>>,
    /// The clock of this validator.
    pub now: Time,
    /// Whether a block is due even without transactions, because of the heartbeat or
    /// [`Application::wants_block`].
    pub due: bool,
}

/// What the application says of a proposed block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlockValidity {
    Valid,
    /// The block must never become final. The reason is logged.
    Invalid(String),
    /// The time of the block is in the future; ask again at this time.
    NotBefore(Time),
    /// The question no longer matters, because a block of this height is final already.
    Moot,
}

/// The ledger behind the engine.
///
/// Consensus may drop a future before it is done, except those of [`Application::finalized`], which
/// it drops only when it stops.
pub trait Application: Send + Sync + 'static {
    /// Block 0.
    fn genesis(&self) -> Block;

    /// The last final block that the ledger holds durably, from the engine or from elsewhere. Must
    /// not wait.
    fn height(&self) -> Height;

    /// The last block of this epoch, once the validators have elected others: in the ledger, or in
    /// a proposal. The engine proposes no later block, and ends nothing by itself. Must not wait.
    fn last_height(&self) -> Option<Height> {
        None
    }

    /// Resolves when the ledger holds the block of this height, wherever it came from.
    fn reaches(&self, height: Height) -> Answer<'static, ()>;

    /// Checks whether transactions may wait: their form, their signatures, and whether each could
    /// apply to the current state. Returns one result for each, in order; the submitter gets the
    /// reason of a refusal. Must not wait.
    fn check(&self, txs: &[Arc<HashedTx>]) -> Vec<Result<TxTicket, String>>;

    /// Builds a block on `request.parent`, with this validator as its proposer.
    fn propose(&self, call: ProposalRequest) -> Answer<'static, Draft>;

    /// Checks a block that `leader` proposed on `parent`. All validators must give the same answer
    /// for the same parent and block. The future may wait while the answer can still change, for
    /// instance for missing data. Consensus has checked before that the block follows the parent,
    /// is of this network, names `leader` as its proposer and commits to its transactions.
    fn verify(
        &self,
        parent: Parent,
        block: Arc<HashedBlock>,
        now: Time,
    ) -> Answer<'static, BlockValidity>;

    /// Takes a final block. Consensus calls this in the order of heights, from 1 on, at least once
    /// for each height; after a restart it repeats some. A block whose certificate is `None` became
    /// final through a later one. When the result is `Ok`, the block is durable.
    ///
    /// An error stops consensus for good, because this node can no longer follow.
    fn finalized(
        &self,
        block: Arc<HashedBlock>,
        certificate: Option<Certificate>,
    ) -> Answer<'static, Result<(), String>>;

    /// Whether the ledger wants its next block although no transaction waits, for instance because
    /// the beacon of that block decides a draw. Consensus asks at the start and after each final
    /// block. While this is true, engine time runs at full speed, and a leader whose parent is
    /// final must propose at once ([`ProposalRequest::due`]).
    ///
    /// All validators must give the same answer for the same final block, so it follows only from
    /// the state after that block. A bounded number of blocks must satisfy it, or an idle chain
    /// never rests. Must not wait.
    fn wants_block(&self) -> bool {
        false
    }
}

/// An event that is not a block.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "events are rare, and their queue is short")]
pub enum Event {
    /// A validator signed two votes that contradict each other. Both signatures were checked.
    Evidence(VotePair),
    /// A node behaves as a validator of a later epoch. The ledger may lack the end of this one.
    LaterEpoch(PublicKey),
    /// A validator broke the protocol. This node exchanges nothing more with it until it restarts.
    Blocked(PublicKey),
}

/// The progress of this validator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ValidatorProgress {
    /// The last block that the application confirmed.
    pub applied: Height,
    /// The highest block that is known to be final.
    pub tip: Height,
    pub stage: Stage,
}

/// Whether a validator votes, and why not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The engine is opening its files.
    #[default]
    Opening,
    /// The ledger is behind the engine, and the engine no longer has this block. The ledger must
    /// get it from elsewhere before this validator votes.
    Lacking(Height),
    Voting,
}
