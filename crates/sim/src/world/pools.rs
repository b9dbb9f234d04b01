//! The waiting transactions of all validators, in real pools behind the ledger's real intake.

use crate::liars::stranger;
use identity::{Digest, PublicKey};
use ledger::{CheckedTx, Ledger, Refusal};
use protocol::{HashedTx, Height, PoolSize, Time, Tx, TxPool, limits};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

#[derive(Default)]
pub(super) struct Pools {
    pools: BTreeMap<PublicKey, TxPool>,
    /// The validators share the checks of signatures, which keeps a run short.
    checked: BTreeMap<Digest, CheckedTx>,
}

impl Pools {
    pub(super) fn is_empty(&self) -> bool {
        self.pools.values().all(TxPool::is_empty)
    }

    /// Gives the transaction of a peer to these validators. Returns false if one has no room for it.
    pub(super) fn submit(
        &mut self,
        ledger: &Ledger,
        now: Time,
        peer: &PublicKey,
        tx: Tx,
        validators: &BTreeSet<PublicKey>,
    ) -> Result<bool, Refusal> {
        let Some(receiver) = validators.first() else { return Ok(true) };
        let terms = ledger.screen(peer, receiver, &tx)?;
        let tx = Arc::new(HashedTx::new(tx));
        let checked = match self.checked.get(&tx.digest()) {
            Some(checked) => checked.clone(),
            None => CheckedTx::new(tx.tx().clone(), ledger.network())?,
        };
        if terms.must_apply_now {
            ledger.check_tx(&checked, now)?;
        }
        let ticket = ledger.ticket(&checked, now)?;
        self.checked.insert(tx.digest(), checked);
        let mut has_room = true;
        for validator in validators {
            let new = || TxPool::new(PoolSize::DEFAULT_LIMIT);
            let pool = self.pools.entry(*validator).or_insert_with(new);
            has_room &= pool.insert(tx.clone(), ticket, true).is_ok();
        }
        Ok(has_room)
    }

    /// Removes the transactions that a validator had in memory.
    pub(super) fn forget(&mut self, validator: &PublicKey) {
        self.pools.remove(validator);
    }

    /// Shares the waiting transactions among these validators.
    pub(super) fn gossip(&mut self, ledger: &Ledger, now: Time, group: &BTreeSet<PublicKey>) {
        let mut waiting = BTreeMap::new();
        for (validator, pool) in self.pools.iter().filter(|(key, _)| group.contains(key)) {
            waiting.extend(pool.local_txs().map(|tx| (tx.digest(), (*validator, tx.clone()))));
        }
        for (validator, tx) in waiting.into_values() {
            // A validator gets no answer to its gossip.
            let _refused = self.submit(ledger, now, &validator, tx.tx().clone(), group);
        }
    }

    /// The transactions for the proposal of a leader, among those that it `want`s.
    ///
    /// # Panics
    /// If a flood has taken more than the places for the parked transactions of one party.
    pub(super) fn candidates(
        &self,
        leader: &PublicKey,
        want: impl Fn(&Tx) -> bool,
    ) -> Vec<&CheckedTx> {
        let Some(pool) = self.pools.get(leader) else { return Vec::new() };
        let candidates = pool.candidates(|tx| want(tx.tx()), limits::BLOCK_BYTES);
        if candidates.len() > TxPool::PARKED.txs {
            let stranger = stranger().public();
            let is_junk = |tx: &Tx| matches!(tx, Tx::Second(signed) if signed.by == stranger);
            let junk = candidates.iter().filter(|tx| is_junk(tx.tx())).count();
            assert!(junk <= TxPool::PARKED.txs, "{junk} transactions of nobody wait for a block");
        }
        candidates.iter().map(|tx| &self.checked[&tx.digest()]).collect()
    }

    /// Handles a candidate that did not apply. Returns whether it was dropped for good.
    pub(super) fn refuse(&mut self, leader: &PublicKey, tx: &Digest, why: &Refusal) -> bool {
        if why.is_temporary() {
            if let Some(pool) = self.pools.get_mut(leader) {
                pool.park(tx);
            }
            return false;
        }
        self.pools.values_mut().for_each(|pool| pool.remove(tx));
        self.checked.remove(tx).is_some()
    }

    /// Takes out the transactions of a final block.
    pub(super) fn finalize(&mut self, height: Height, txs: &[Tx]) -> Vec<CheckedTx> {
        let taken: Vec<_> = txs.iter().filter_map(|tx| self.checked.remove(&tx.digest())).collect();
        for pool in self.pools.values_mut() {
            pool.finalize(height, taken.iter().map(CheckedTx::digest));
        }
        self.checked.retain(|digest, _| self.pools.values().any(|pool| pool.contains(digest)));
        taken
    }
}
