//! Applies a certified block on a follower, which leaves the agreements of other homes to the
//! validators. It checks all that it acts on: its own jobs, orders, commands, keys and members.

use super::{Chain, ChainError};
use identity::PublicKey;
use ledger::{CheckedTx, Ledger};
use protocol::{HashedBlock, Tx};
use std::sync::{Arc, atomic::Ordering};

impl Chain {
    /// The leader of a cluster acts as the home of all its owner's jobs, so it checks their
    /// agreements.
    pub(crate) fn set_leads_cluster(&self, leads: bool) {
        self.0.leads_cluster.store(leads, Ordering::Relaxed);
    }

    /// The state of the node `me` after a block whose certificate it has checked.
    pub(super) fn after_certified(
        &self,
        tip: &Ledger,
        block: &HashedBlock,
        me: PublicKey,
    ) -> Result<Arc<Ledger>, ChainError> {
        let owner = |node: &PublicKey| tip.roster().owner_of(node);
        let leads = self.0.leads_cluster.load(Ordering::Relaxed);
        let is_foreign = |tx: &Tx| {
            let Tx::Agree(agreements) = tx else { return false };
            let home = agreements.order.payload.home;
            let owners = owner(&me).zip(owner(&home));
            home != me && owners.is_some_and(|(ours, theirs)| !leads || ours != theirs)
        };
        if tip.validators().contains(&me) || !block.txs.iter().any(is_foreign) {
            return self.after(tip, block);
        }
        let txs: Vec<_> = block.hashed_txs().map(Arc::new).collect();
        let others: Vec<_> = txs.iter().filter(|tx| !is_foreign(tx.tx())).cloned().collect();
        let mut others = self.check_all(&others).into_iter();
        // Only transactions that were checked in full enter the cache.
        let checked = txs.into_iter().map(|tx| match is_foreign(tx.tx()) {
            true => CheckedTx::certified(tx, self.network()).map(Arc::new),
            false => others.next().expect("`check_all` returns one result for each transaction"),
        });
        let broken = |reason: String| ChainError::Broken { height: block.header.height, reason };
        let checked = checked.collect::<Result<Vec<_>, _>>().map_err(|e| broken(e.to_string()))?;
        let (next, _) = tip.apply(block, &checked).map_err(|e| broken(e.to_string()))?;
        Ok(Arc::new(next))
    }
}
