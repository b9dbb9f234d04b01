//! Applies a certified block on a follower, which leaves the agreements of other owners to the
//! validators. It checks all that it acts on: its own jobs, orders, commands, keys and members.

use super::{Chain, ChainError};
use identity::PublicKey;
use ledger::{CheckedTx, Ledger};
use protocol::{HashedBlock, Tx};
use std::sync::Arc;

impl Chain {
    /// The state of the node `me` after a block whose certificate it has checked.
    pub(super) fn after_certified(
        &self,
        tip: &Ledger,
        block: &HashedBlock,
        me: PublicKey,
    ) -> Result<Arc<Ledger>, ChainError> {
        let owner = |node: &PublicKey| tip.roster().node(node).map(|record| record.owner);
        let is_foreign = |tx: &Tx| {
            let Tx::Agree(agreements) = tx else { return false };
            let owners = owner(&me).zip(owner(&agreements.order.payload.home));
            owners.is_some_and(|(ours, theirs)| ours != theirs)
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
