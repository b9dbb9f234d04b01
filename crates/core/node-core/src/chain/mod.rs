//! The chain on this node: the journal of final blocks, the state after the last one, and proofs
//! that transactions are final.

mod announce;
mod application;
mod block_sync;
mod catch_up;
mod certified_block;
mod checked_txs;
mod checkpoint;
mod checkpoint_exchange;
mod config;
mod dispute_records;
mod double_votes;
mod engine_events;
mod engine_recovery;
mod epochs;
mod follow;
mod history;
mod member_proofs;
mod members;
mod network_height;
mod peer_heights;
mod peer_streams;
mod peer_tx;
mod peers;
mod recent_blocks;
mod recovery;
mod recovery_exchange;
mod serve;
mod stopwatch;
#[cfg(test)]
mod tests;
mod throttle;

pub use announce::announce;
pub use application::{Fair, Proposer, Proposing};
pub use catch_up::catch_up;
pub use checkpoint_exchange::{CHECKPOINTS, serve_checkpoints};
pub use config::Config;
pub use engine_events::handle_engine_events;
pub use engine_recovery::unblock_engine;
pub use follow::follow;
pub use member_proofs::MemberProofs;
pub(crate) use network_height::network_height;
pub use peers::any_online;
pub use recovery_exchange::{OpenRecovery, RECOVERIES, RecoveryExchange};
pub(crate) use serve::ask;
pub use serve::{CHAIN, Submit, serve, submit_to_validators};

use announce::Announcements;
use bytes::Bytes;
use checked_txs::CheckedTxCache;
use concurrency::IsAdmitted;
use history::History;
use identity::{Digest, NetworkId, PublicKey, canonical};
use ledger::{CheckedTx, Ledger, propagation::Head};
use peer_heights::PeerHeights;
use protocol::{
    Block, Certificate, Finality, Genesis, HashedBlock, HashedTx, Header, Height, Tx, limits,
    port::{Log, LogError},
};
use recent_blocks::{Entry, RecentBlocks};
use recovery::RecoveryState;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};
use throttle::Throttle;
use tokio::sync::watch;

const SNAPSHOT_BLOCKS: u64 = 512;
/// Key of the snapshot in the journal.
const SNAPSHOT: &str = "state";
/// Key of the height of the last checkpoint that this node took from a peer.
const START: &str = "start";
/// Key of the [`History`] in the journal.
const HISTORY: &str = "history";
/// Transactions whose height is cached; for others the journal is searched.
const MAX_TX_HEIGHTS: usize = 100_000;

#[derive(Debug, thiserror::Error)]
pub enum ChainError {
    #[error("the journal of the chain: {0}")]
    Log(#[from] LogError),
    /// The journal does not hold a valid continuation of this chain.
    #[error(
        "the journal of the chain does not continue at block {height}: {reason}; set the directory 'chain' aside and start again, the node will fetch the chain from its peers"
    )]
    Damaged { height: Height, reason: String },
    /// A final block does not apply to the state: the validators follow other rules than this node.
    #[error(
        "block {height} is certified, but cannot be applied here: {reason}; this node stops rather \
         than follow a chain it cannot check"
    )]
    Broken { height: Height, reason: String },
    /// A block does not follow the last one.
    #[error("block {got} does not follow block {tip}")]
    Gap { tip: Height, got: Height },
}

impl ChainError {
    /// Logs a failure while serving a peer, and converts it into the error that ends the request.
    fn for_peer(self) -> std::io::Error {
        tracing::error!(error = %self, "the stored ledger cannot be read");
        std::io::Error::other(self)
    }
}

/// The chain. Cheap to clone.
#[derive(Clone)]
pub struct Chain(Arc<Inner>);

struct Inner {
    genesis: Genesis,
    network: NetworkId,
    log: Arc<dyn Log>,
    state: Mutex<State>,
    /// Held while blocks are written: there is one writer, and readers never wait for the disk.
    writing: tokio::sync::Mutex<()>,
    head: watch::Sender<Height>,
    peer_heights: PeerHeights,
    takes_checkpoints: AtomicBool,
    leads_cluster: AtomicBool,
    /// See [`Config::retention_ms`].
    retention_ms: Option<u64>,
    /// When this node last tried to get past blocks that peers have deleted. Held during an
    /// attempt.
    last_gap_attempt: tokio::sync::Mutex<Option<Instant>>,
    /// Held while a new node receives its first state.
    fetching_checkpoint: tokio::sync::Mutex<()>,
    recovery: watch::Sender<RecoveryState>,
    throttle: Throttle,
    announcements: Announcements,
}

/// What some consecutive blocks change.
struct WrittenBlocks {
    after: Arc<Ledger>,
    checkpoint: Option<Arc<Ledger>>,
    /// The transactions of each block.
    txs: Vec<(Height, Vec<Digest>)>,
}

struct State {
    ledger: Arc<Ledger>,
    /// States after proposals that are not final, by the digest of the proposal's header.
    proposals: BTreeMap<Digest, Arc<Ledger>>,
    checked: CheckedTxCache,
    tx_heights: HashMap<Digest, Height>,
    history: Arc<History>,
    recent: RecentBlocks,
    /// See [`Head::last_urgent`].
    last_urgent: Height,
}

impl Chain {
    /// Opens the journal and computes the state after its last block.
    ///
    /// # Errors
    /// If the journal cannot be read, or belongs to another genesis.
    pub async fn open(
        genesis: Genesis,
        log: Arc<dyn Log>,
        config: &Config,
    ) -> Result<Self, ChainError> {
        let snapshot = read_value_with(log.as_ref(), SNAPSHOT, Ledger::decode).await?;
        let ledger = snapshot.unwrap_or_else(|| Ledger::genesis(&genesis));
        let (network, height) = (genesis.network(), ledger.tip().height);
        if ledger.network() != network {
            let reason = format!("it belongs to network {}", ledger.network());
            return Err(ChainError::Damaged { height, reason });
        }
        if log.range().end <= height.0 {
            let start: Option<Height> = read_value(log.as_ref(), START).await?;
            if height > Height(0) && start != Some(height) {
                let reason = format!("its blocks end before its state of block {height}");
                return Err(ChainError::Damaged { height: Height(log.range().end), reason });
            }
            // The node took over a checkpoint, and ended before it emptied the journal.
            log.purge(height.next().0).await?;
        }
        let agreed = read_value(log.as_ref(), recovery::AGREED).await?;
        let history = read_value(log.as_ref(), HISTORY).await?.unwrap_or_default();
        let peer_heights = PeerHeights::new(ledger.validators(), height);
        let state = State {
            ledger: Arc::new(ledger),
            proposals: BTreeMap::new(),
            checked: CheckedTxCache::default(),
            tx_heights: HashMap::new(),
            history: Arc::new(history),
            recent: RecentBlocks::default(),
            last_urgent: height,
        };
        let chain = Self(Arc::new(Inner {
            peer_heights,
            retention_ms: config.retention_ms(&genesis),
            genesis,
            network,
            log,
            state: Mutex::new(state),
            writing: tokio::sync::Mutex::new(()),
            head: watch::Sender::new(height),
            leads_cluster: AtomicBool::new(false),
            takes_checkpoints: AtomicBool::new(false),
            last_gap_attempt: tokio::sync::Mutex::new(None),
            fetching_checkpoint: tokio::sync::Mutex::new(()),
            recovery: watch::Sender::new(RecoveryState::new(agreed)),
            throttle: Throttle::default(),
            announcements: Announcements::new(),
        }));
        chain.replay().await?;
        Ok(chain)
    }

    /// Applies the blocks that the journal has after the snapshot.
    async fn replay(&self) -> Result<(), ChainError> {
        for height in (self.ledger().tip().height.next().0..self.0.log.range().end).map(Height) {
            let damaged = |reason: String| ChainError::Damaged { height, reason };
            let block = self
                .hashed_block(height)
                .await?
                .ok_or_else(|| damaged("the entry is missing".into()))?;
            let after = self.after(&self.ledger(), &block).map_err(|error| match error {
                ChainError::Broken { reason, .. } => damaged(reason),
                other => other,
            })?;
            let checkpoint = after.is_checkpoint().then(|| after.clone());
            let txs = vec![(height, block.tx_digests().to_vec())];
            self.advance(WrittenBlocks { after, checkpoint, txs }).await?;
        }
        Ok(())
    }

    pub fn genesis(&self) -> &Genesis {
        &self.0.genesis
    }

    pub fn network(&self) -> NetworkId {
        self.0.network
    }

    pub fn ledger(&self) -> Arc<Ledger> {
        self.state().ledger.clone()
    }

    /// [`Self::admits`] as a function, for callers that check many peers.
    pub fn is_admitted(&self) -> IsAdmitted {
        let chain = self.clone();
        Arc::new(move |node| chain.admits(node))
    }

    /// The heights of the chain that other nodes report.
    pub fn peer_heights(&self) -> &PeerHeights {
        &self.0.peer_heights
    }

    /// Lets this node begin at the latest checkpoint if it has no blocks. Otherwise it takes all
    /// blocks that its peers have.
    pub fn allow_checkpoints(&self) {
        self.0.takes_checkpoints.store(true, Ordering::Relaxed);
    }

    fn takes_checkpoints(&self) -> bool {
        self.0.takes_checkpoints.load(Ordering::Relaxed)
    }

    /// The height of the last final block, now and whenever it grows.
    pub fn head(&self) -> watch::Receiver<Height> {
        self.0.head.subscribe()
    }

    /// Applies a final block and stores it durably. A block that is already stored changes nothing.
    ///
    /// # Errors
    /// If the journal fails or the block does not apply: then this node must stop.
    pub async fn extend(
        &self,
        block: &HashedBlock,
        certificate: Option<Certificate>,
    ) -> Result<(), ChainError> {
        self.extend_all(&[(block, certificate)], None).await
    }

    /// Applies final blocks that follow each other, with one write to disk for all of them. The
    /// caller must wait for the end: journal and state would differ. `fetched_by` is this node, if
    /// it has the blocks from a peer and has checked their certificates.
    ///
    /// # Errors
    /// As [`Self::extend`]. If one of them does not apply, none is taken.
    pub(crate) async fn extend_all(
        &self,
        blocks: &[(&HashedBlock, Option<Certificate>)],
        fetched_by: Option<PublicKey>,
    ) -> Result<(), ChainError> {
        let _writing = self.0.writing.lock().await;
        let before = self.ledger();
        let tip = before.tip().height;
        let mut written = WrittenBlocks { after: before, checkpoint: None, txs: Vec::new() };
        let (mut entries, mut recent, mut last_urgent) = (Vec::new(), Vec::new(), None);
        for (block, certificate) in blocks.iter().filter(|(block, _)| block.header.height > tip) {
            let (tip, got) = (written.after.tip().height, block.header.height);
            if got != tip.next() {
                return Err(ChainError::Gap { tip, got });
            }
            let after = match fetched_by {
                Some(me) => self.after_certified(&written.after, block, me)?,
                None => self.after(&written.after, block)?,
            };
            if Head::is_urgent(&written.after, block, &after) {
                last_urgent = Some(got);
            }
            written.after = after;
            if written.after.is_checkpoint() {
                written.checkpoint = Some(written.after.clone());
            }
            written.txs.push((got, block.tx_digests().to_vec()));
            let entry = Bytes::from(block.encode_with(certificate.as_ref()));
            recent.push((HashedBlock::clone(block), certificate.clone(), entry.len()));
            entries.push(entry);
        }
        if entries.is_empty() {
            return Ok(());
        }
        self.0.log.append(tip.next().0, entries).await?;
        {
            let mut state = self.state();
            recent.into_iter().for_each(|entry| state.recent.push(entry));
            state.last_urgent = last_urgent.unwrap_or(state.last_urgent);
        }
        self.advance(written).await
    }

    /// Moves the state to the end of blocks that are in the journal.
    async fn advance(&self, written: WrittenBlocks) -> Result<(), ChainError> {
        let WrittenBlocks { after, checkpoint, txs } = written;
        let (before, height) = (self.ledger(), after.tip().height);
        let tip = before.tip().height;
        {
            let mut state = self.state();
            state.ledger = after.clone();
            state.proposals.retain(|_, ledger| ledger.tip().height > height);
            for (height, digests) in txs {
                digests.iter().for_each(|digest| state.checked.remove(digest));
                state.checked.count_block();
                cache_tx_heights(&mut state.tx_heights, height, digests.into_iter());
            }
        }
        if checkpoint.is_some() || height.0 / SNAPSHOT_BLOCKS > tip.0 / SNAPSHOT_BLOCKS {
            let snapshot = after.encode();
            self.0.log.set(SNAPSHOT, snapshot.into()).await?;
        }
        if let Some(state) = checkpoint {
            self.store_checkpoint(&state).await?;
        }
        if after.epoch() != before.epoch() {
            self.0.peer_heights.set_validators(after.validators());
        }
        self.0.peer_heights.set_head(height);
        self.0.head.send_replace(height);
        Ok(())
    }

    /// The state after a block: known if the block was verified as a proposal, else computed now.
    fn after(&self, tip: &Ledger, block: &HashedBlock) -> Result<Arc<Ledger>, ChainError> {
        if let Some(known) = self.state().proposals.get(&block.header.digest()) {
            return Ok(known.clone());
        }
        let height = block.header.height;
        let broken = |reason: String| ChainError::Broken { height, reason };
        let checked = self.check_block(block).map_err(|e| broken(e.to_string()))?;
        let (next, _) = tip.apply(block, &checked).map_err(|e| broken(e.to_string()))?;
        Ok(Arc::new(next))
    }

    /// The first block that this node has, or will have.
    pub fn first_block(&self) -> Height {
        Height(self.0.log.range().start.max(1))
    }

    /// A final block with its own certificate, if it has one; `None` above the head and below
    /// [`Self::first_block`].
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn block(
        &self,
        height: Height,
    ) -> Result<Option<(Block, Option<Certificate>)>, ChainError> {
        Ok(self
            .entry(height)
            .await?
            .map(|(block, certificate, _)| (block.into_block(), certificate)))
    }

    /// As [`Self::block`], without the cost of a copy.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn hashed_block(&self, height: Height) -> Result<Option<HashedBlock>, ChainError> {
        Ok(self.entry(height).await?.map(|(block, ..)| block))
    }

    /// As [`Self::block`], and the size of the stored entry in bytes.
    async fn entry(&self, height: Height) -> Result<Option<Entry>, ChainError> {
        if !self.0.log.range().contains(&height.0) {
            return Ok(None);
        }
        let recent = self.state().recent.get(height);
        if let Some(entry) = recent {
            return Ok(Some(entry));
        }
        match read_entry(self.0.log.as_ref(), height).await {
            // The block was deleted in this moment.
            Err(_) if height < self.first_block() => Ok(None),
            entry => entry.map(Some),
        }
    }

    /// The block of a final transaction and its index there; `None` if the transaction is not
    /// final.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn find(&self, tx: &Digest) -> Result<Option<(HashedBlock, usize)>, ChainError> {
        let known = self.state().tx_heights.get(tx).copied();
        let heights = match known {
            Some(height) => height.0..height.0 + 1,
            None => self.0.log.range(),
        };
        for height in heights.rev() {
            let Some(block) = self.hashed_block(Height(height)).await? else { break };
            if let Some(index) = block.tx_digests().iter().position(|other| other == tx) {
                return Ok(Some((block, index)));
            }
        }
        Ok(None)
    }

    /// The proof that a block is final; `None` if neither this block nor a later one has a
    /// certificate yet.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn finality(&self, block: Height) -> Result<Option<Finality>, ChainError> {
        let mut above: Vec<Header> = Vec::new();
        let mut height = block;
        loop {
            let Some((found, certificate, _)) = self.entry(height).await? else { return Ok(None) };
            if height > block {
                above.push(found.header.clone());
            }
            if let Some(certificate) = certificate {
                return Ok(Some(Finality { above, certificate }));
            }
            height = height.next();
        }
    }

    /// Checks a transaction independently of the state, and caches a valid one.
    ///
    /// # Errors
    /// The rule that the transaction breaks.
    pub fn check(&self, tx: &Tx) -> Result<Arc<CheckedTx>, protocol::Error> {
        let tx = Arc::new(HashedTx::new(tx.clone()));
        self.check_all(&[tx]).pop().expect("`check_all` returns one result for each transaction")
    }

    /// Checks transactions independently of the state, all unknown ones together.
    fn check_all(&self, txs: &[Arc<HashedTx>]) -> Vec<Result<Arc<CheckedTx>, protocol::Error>> {
        self.check_uncached(txs.iter().map(|tx| tx.digest()), |index| txs[index].clone())
    }

    /// As [`Self::check_all`]. It calls `tx_at` only for the transactions that the cache lacks.
    fn check_uncached(
        &self,
        digests: impl Iterator<Item = Digest>,
        tx_at: impl Fn(usize) -> Arc<HashedTx>,
    ) -> Vec<Result<Arc<CheckedTx>, protocol::Error>> {
        let known: Vec<_> = {
            let state = self.state();
            digests.map(|digest| state.checked.get(&digest)).collect()
        };
        let new: Vec<_> =
            (0..known.len()).filter(|index| known[*index].is_none()).map(tx_at).collect();
        let found = CheckedTx::many(&new, self.0.network);
        let mut found = found.into_iter().map(|checked| checked.map(Arc::new));
        let mut state = self.state();
        let checked = known.into_iter().map(|known| match known {
            Some(known) => Ok(known),
            None => found
                .next()
                .expect("`check_all` returns one result for each transaction")
                .inspect(|checked| {
                    state.checked.insert(checked.clone());
                }),
        });
        checked.collect()
    }

    fn check_block(&self, block: &HashedBlock) -> Result<Vec<Arc<CheckedTx>>, protocol::Error> {
        let tx_at = |index| Arc::new(block.hashed_tx(index));
        self.check_uncached(block.tx_digests().iter().copied(), tx_at).into_iter().collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no thread panics while it holds the lock on the state")
    }
}

fn cache_tx_heights(
    tx_heights: &mut HashMap<Digest, Height>,
    height: Height,
    names: impl Iterator<Item = Digest>,
) {
    if tx_heights.len() > MAX_TX_HEIGHTS {
        tx_heights.clear();
    }
    tx_heights.extend(names.map(|name| (name, height)));
}

/// Runs a write to its end even if the caller stops waiting, as at the end of an epoch.
async fn run_to_end(
    write: impl Future<Output = Result<(), ChainError>> + Send + 'static,
) -> Result<(), ChainError> {
    match tokio::spawn(write).await {
        Ok(written) => written,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The node is stopping.
            Err(_) => Ok(()),
        },
    }
}

/// Reads a value that is stored beside the blocks.
async fn read_value<T: Serialize + DeserializeOwned>(
    log: &dyn Log,
    name: &'static str,
) -> Result<Option<T>, ChainError> {
    read_value_with(log, name, canonical::decode).await
}

async fn read_value_with<T>(
    log: &dyn Log,
    name: &'static str,
    decode: fn(&[u8], usize) -> Result<T, identity::Error>,
) -> Result<Option<T>, ChainError> {
    let Some(bytes) = log.value(name).await? else { return Ok(None) };
    decode(&bytes, usize::MAX).map(Some).map_err(|error| ChainError::Damaged {
        height: Height(log.range().start),
        reason: format!("its value '{name}': {error}"),
    })
}

async fn read_entry(log: &dyn Log, height: Height) -> Result<Entry, ChainError> {
    let damaged = |reason: String| ChainError::Damaged { height, reason };
    let entries = log.read(height.0..height.0 + 1).await?;
    let bytes = entries.first().ok_or_else(|| damaged("the entry is missing".into()))?;
    let limit = limits::BLOCK_BYTES + (64 << 10);
    let (block, certificate): (_, Option<Certificate>) =
        canonical::parse(bytes, limit).map_err(|error| damaged(error.to_string()))?;
    let block = HashedBlock::new(block);
    if block.encode_with(certificate.as_ref()) != *bytes {
        return Err(damaged(identity::Error::NotCanonical.to_string()));
    }
    Ok((block, certificate, bytes.len()))
}
