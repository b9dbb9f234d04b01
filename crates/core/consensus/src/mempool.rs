//! The transactions that wait for a block, and whether the ledger wants a block without any.

use crate::{Config, SubmitError, cohort::WaitingCohort, holdback::Holdback, signal::Signal};
use bytes::Bytes;
use commonware_utils::sync::Mutex;
use identity::{Digest, PublicKey};
use protocol::{Budgets, HashedTx, Height, PoolSize, TxPool, TxTicket};
use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// The rate and burst of useless gossip that one validator may send.
const WASTED_BYTES_PER_MS: u64 = 500;
const WASTED_BURST_BYTES: u64 = 16 << 20;
/// The fixed cost of a transaction, added to its size.
const TX_OVERHEAD_BYTES: u64 = 500;

/// The pool that the tasks of the engine share.
pub(crate) struct Mempool {
    state: Mutex<State>,
    gossip_budgets: Mutex<Budgets<PublicKey>>,
    /// Whether the ledger wants a block even without transactions.
    wanted: AtomicBool,
    changes: Signal,
    /// Raised when transactions that were held back are due.
    releases: Signal,
    cohort_arrivals: Signal,
}

struct State {
    pool: TxPool,
    holdback: Holdback,
    cohort: WaitingCohort,
    closed: bool,
}

impl Mempool {
    pub(crate) fn new(config: &Config) -> Self {
        let pool = TxPool::new(PoolSize { txs: config.pool_txs, bytes: config.pool_bytes });
        let (holdback, cohort) = (Holdback::default(), WaitingCohort::default());
        Self {
            state: Mutex::new(State { pool, holdback, cohort, closed: false }),
            gossip_budgets: Mutex::new(Budgets::new(WASTED_BYTES_PER_MS, WASTED_BURST_BYTES)),
            wanted: AtomicBool::new(false),
            changes: Signal::default(),
            releases: Signal::default(),
            cohort_arrivals: Signal::default(),
        }
    }

    pub(crate) fn contains(&self, digest: &Digest) -> bool {
        self.state.lock().pool.contains(digest)
    }

    /// Charges another validator for a transaction before that is decoded. Returns `false` if its
    /// budget is spent. [`Self::insert`] refunds the cost of a transaction that applies.
    pub(crate) fn charge(&self, peer: PublicKey, tx: &[u8], now_ms: u64) -> bool {
        let mut budgets = self.gossip_budgets.lock();
        let can_pay = !budgets.is_spent(&peer, now_ms);
        if can_pay {
            budgets.charge(peer, gossip_cost(tx), now_ms);
        }
        can_pay
    }

    /// Adds a checked transaction. Returns `false` if it is here already. The caller must call
    /// [`Self::notify`] afterwards, once for all transactions that it inserts.
    ///
    /// # Errors
    /// [`SubmitError::Full`] or [`SubmitError::Closed`].
    pub(crate) fn insert(
        &self,
        tx: Arc<HashedTx>,
        ticket: TxTicket,
        from: Option<PublicKey>,
    ) -> Result<bool, SubmitError> {
        let mut state = self.state.lock();
        if state.closed {
            return Err(SubmitError::Closed);
        }
        let (digest, cost) = (tx.digest(), gossip_cost(tx.bytes()));
        let inserted = state.pool.insert(tx, ticket, from.is_none());
        let is_new =
            inserted.map_err(|PoolSize { txs, bytes }| SubmitError::Full { txs, bytes })?;
        if let Some(peer) = from.filter(|_| !ticket.is_parked) {
            self.gossip_budgets.lock().refund(&peer, cost);
        }
        if is_new && let Some(cohort) = ticket.cohort {
            state.cohort.add(digest, cohort);
            self.cohort_arrivals.raise();
        }
        Ok(is_new)
    }

    /// Reports that there are new transactions.
    pub(crate) fn notify(&self) {
        self.changes.raise();
    }

    /// Transactions that are not in `except` and together fit into `budget_bytes`.
    pub(crate) fn candidates(
        &self,
        except: &HashSet<Digest>,
        budget_bytes: usize,
    ) -> Vec<Arc<HashedTx>> {
        self.state.lock().pool.candidates(|tx| !except.contains(&tx.digest()), budget_bytes)
    }

    /// The oldest transactions that were submitted on this node, at most `count`.
    pub(crate) fn local_txs(&self, count: usize) -> Vec<Bytes> {
        self.state.lock().pool.local_txs().take(count).map(|tx| tx.bytes().clone()).collect()
    }

    /// Keeps a new local transaction from the other validators if they are busy. Returns `false` if
    /// the caller must send it.
    pub(crate) fn hold_back(&self, tx: &HashedTx, party: Option<PublicKey>) -> bool {
        let mut state = self.state.lock();
        // The leader must see all of a cohort, or it would wait in vain.
        !state.cohort.contains(&tx.digest()) && state.holdback.hold(tx, party)
    }

    /// Waits for transactions that were held back and must be sent now.
    pub(crate) async fn released(&self) -> Vec<Bytes> {
        loop {
            let seen = self.releases.count();
            let txs = self.state.lock().holdback.take_due();
            if !txs.is_empty() {
                return txs;
            }
            self.releases.after(seen).await;
        }
    }

    /// Holds nothing back until the next final block.
    pub(crate) fn release_all(&self) {
        self.state.lock().holdback.release_all();
        self.releases.raise();
    }

    /// Whether one of these transactions waits for no cohort.
    pub(crate) fn has_urgent(&self, txs: &[Arc<HashedTx>]) -> bool {
        let state = self.state.lock();
        txs.iter().any(|tx| !state.cohort.contains(&tx.digest()))
    }

    /// See [`WaitingCohort::patience`].
    pub(crate) fn patience(&self) -> Option<Duration> {
        self.state.lock().cohort.patience()
    }

    /// Raised for each new transaction of a cohort.
    pub(crate) fn cohort_arrivals(&self) -> &Signal {
        &self.cohort_arrivals
    }

    pub(crate) fn release_cohort(&self) {
        self.state.lock().cohort.release();
        self.changes.raise();
    }

    /// Parks transactions that do not apply now.
    pub(crate) fn park(&self, digests: &[Digest]) {
        let mut state = self.state.lock();
        let State { pool, cohort, .. } = &mut *state;
        let mut has_changed = false;
        for digest in digests {
            has_changed |= pool.park(digest);
        }
        cohort.keep_pooled(pool);
        drop(state);
        if has_changed {
            self.changes.raise();
        }
    }

    /// Removes transactions that are final or will never apply.
    pub(crate) fn remove(&self, digests: impl IntoIterator<Item = Digest>) {
        let mut state = self.state.lock();
        let State { pool, cohort, .. } = &mut *state;
        digests.into_iter().for_each(|digest| pool.remove(&digest));
        cohort.keep_pooled(pool);
        drop(state);
        self.changes.raise();
    }

    /// Removes the transactions of a final block and those that have expired.
    pub(crate) fn finalize(&self, height: u64, digests: impl IntoIterator<Item = Digest>) {
        let digests: Vec<_> = digests.into_iter().collect();
        let mut state = self.state.lock();
        let State { pool, holdback, cohort, .. } = &mut *state;
        let foreign_txs = digests.iter().filter(|digest| !pool.is_local(digest)).count();
        pool.finalize(Height(height), digests);
        cohort.keep_pooled(pool);
        let is_due = holdback.count_block(foreign_txs, |digest| pool.contains(digest));
        drop(state);
        if is_due {
            self.releases.raise();
        }
        self.changes.raise();
    }

    /// Refuses further transactions.
    pub(crate) fn close(&self) {
        self.state.lock().closed = true;
    }

    /// Sets whether the ledger wants a block, with or without transactions.
    pub(crate) fn set_block_wanted(&self, wanted: bool) {
        if self.wanted.swap(wanted, Ordering::AcqRel) || wanted {
            self.changes.raise();
        }
    }

    pub(crate) fn is_block_wanted(&self) -> bool {
        self.wanted.load(Ordering::Acquire)
    }

    /// Whether there is a reason to make a block.
    pub(crate) fn has_work(&self) -> bool {
        let state = self.state.lock();
        self.is_block_wanted() || state.pool.len() > state.cohort.len()
    }

    /// Raised whenever the transactions or the wish for a block change, and for each block after
    /// which another one is wanted.
    pub(crate) fn changes(&self) -> &Signal {
        &self.changes
    }
}

fn gossip_cost(tx: &[u8]) -> u64 {
    tx.len() as u64 + TX_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{key, tx};

    fn mempool(txs: usize, bytes: usize) -> Mempool {
        Mempool::new(&Config { pool_txs: txs, pool_bytes: bytes, ..Config::default() })
    }

    fn put(mempool: &Mempool, number: u64, from: Option<PublicKey>) -> Result<bool, SubmitError> {
        let ticket = TxTicket { party: from, ..TxTicket::default() };
        mempool.insert(Arc::new(HashedTx::new(tx(number))), ticket, from)
    }

    fn names(mempool: &Mempool, except: &[u64], budget: usize) -> Vec<Digest> {
        let except = except.iter().map(|n| tx(*n).digest()).collect();
        mempool.candidates(&except, budget).iter().map(|c| c.digest()).collect()
    }

    #[test]
    fn candidates_are_the_oldest_within_the_budget_and_not_yet_in_a_block() {
        let mempool = mempool(10, 1 << 20);
        for number in 0..4 {
            assert_eq!(put(&mempool, number, None), Ok(true));
        }
        assert_eq!(put(&mempool, 2, None), Ok(false), "the same twice");
        let name = |n: u64| tx(n).digest();
        assert_eq!(names(&mempool, &[], 1 << 20), [name(0), name(1), name(2), name(3)]);
        assert_eq!(names(&mempool, &[0, 2], 1 << 20), [name(1), name(3)]);
        let two = tx(0).encode().len() + tx(1).encode().len();
        assert_eq!(names(&mempool, &[], two), [name(0), name(1)]);
        mempool.remove([name(0), name(3)]);
        assert_eq!(names(&mempool, &[], 1 << 20), [name(1), name(2)]);
    }

    #[test]
    fn a_full_mempool_accepts_again_after_a_final_block() {
        let mempool = mempool(2, 1 << 20);
        put(&mempool, 0, None).unwrap();
        put(&mempool, 1, Some(key(1).public())).unwrap();
        assert!(matches!(put(&mempool, 2, None), Err(SubmitError::Full { txs: 2, .. })));
        mempool.finalize(1, [tx(0).digest()]);
        assert_eq!(put(&mempool, 2, None), Ok(true));
    }

    #[test]
    fn one_party_cannot_fill_the_mempool() {
        let mempool = mempool(4, 1 << 20);
        let peer = key(1).public();
        put(&mempool, 0, Some(peer)).unwrap();
        put(&mempool, 1, Some(peer)).unwrap();
        assert!(matches!(put(&mempool, 2, Some(peer)), Err(SubmitError::Full { .. })));
        assert_eq!(put(&mempool, 2, None), Ok(true));
        assert_eq!(put(&mempool, 3, Some(key(2).public())), Ok(true));
        assert_eq!(mempool.local_txs(9), [Bytes::from(tx(2).encode())]);
    }

    #[test]
    fn a_transaction_that_no_leader_includes_expires() {
        let mempool = mempool(4, 1 << 20);
        put(&mempool, 0, None).unwrap();
        mempool.finalize(1, []);
        mempool.finalize(TxPool::LIFETIME_BLOCKS, []);
        assert!(mempool.has_work());
        put(&mempool, 1, None).unwrap();
        mempool.finalize(TxPool::LIFETIME_BLOCKS + 1, []);
        assert_eq!(names(&mempool, &[], 1 << 20), [tx(1).digest()]);
    }

    #[test]
    fn a_wanted_block_counts_as_work_and_raises_the_signal() {
        let mempool = mempool(4, 1 << 20);
        let changes = || mempool.changes().count();
        mempool.set_block_wanted(false);
        assert_eq!((mempool.has_work(), changes()), (false, 0));
        mempool.set_block_wanted(true);
        mempool.set_block_wanted(true);
        assert_eq!((mempool.has_work(), changes()), (true, 2));
        mempool.set_block_wanted(false);
        assert_eq!((mempool.has_work(), changes()), (false, 3));
    }

    #[test]
    fn a_closed_mempool_refuses_transactions() {
        let mempool = mempool(4, 1 << 20);
        mempool.close();
        assert_eq!(put(&mempool, 0, None), Err(SubmitError::Closed));
    }

    #[test]
    fn a_validator_pays_for_useless_gossip_only() {
        let (mempool, peer, bytes) = (mempool(4, 1 << 20), key(1).public(), tx(0).encode());
        let affordable = WASTED_BURST_BYTES.div_ceil(gossip_cost(&bytes));
        assert!((0..affordable).all(|_| mempool.charge(peer, &bytes, 0)));
        assert!(!mempool.charge(peer, &bytes, 0));
        assert!(mempool.charge(key(2).public(), &bytes, 0));
        put(&mempool, 0, Some(peer)).unwrap();
        assert!(mempool.charge(peer, &bytes, 0));
    }
}
