//! Lets the transactions of a [`Cohort`] share a block.
//!
//! While they wait, they are no reason to propose a block, and no timeout runs for them. They go
//! along with any block that is made for another reason.

use crate::mempool::Mempool;
use commonware_macros::select;
use commonware_runtime::Clock;
use identity::Digest;
use protocol::{Cohort, TxPool};
use std::{collections::HashSet, sync::Arc, time::Duration};

/// A cohort waits at most this many times its patience, even if transactions keep arriving.
const MAX_WAIT_FACTOR: u32 = 4;

/// The transactions of the mempool that wait for others. All commands share this set, and the latest
/// transaction sets its size and patience.
#[derive(Default)]
pub(crate) struct WaitingCohort {
    txs: HashSet<Digest>,
    patience_ms: u32,
}

impl WaitingCohort {
    /// Releases the cohort if that completes it.
    pub(crate) fn add(&mut self, tx: Digest, cohort: Cohort) {
        self.txs.insert(tx);
        self.patience_ms = cohort.patience_ms;
        if self.txs.len() >= cohort.size as usize {
            self.release();
        }
    }

    pub(crate) fn release(&mut self) {
        self.txs.clear();
    }

    pub(crate) fn keep_pooled(&mut self, pool: &TxPool) {
        self.txs.retain(|tx| pool.contains(tx));
    }

    pub(crate) fn contains(&self, tx: &Digest) -> bool {
        self.txs.contains(tx)
    }

    pub(crate) fn len(&self) -> usize {
        self.txs.len()
    }

    /// How long to wait for the next transaction, if any are waiting.
    pub(crate) fn patience(&self) -> Option<Duration> {
        (!self.txs.is_empty()).then(|| Duration::from_millis(self.patience_ms.into()))
    }
}

/// Releases each cohort that stays incomplete, because a sender is dead or slow.
pub(crate) async fn release_incomplete(clock: impl Clock, mempool: Arc<Mempool>) -> &'static str {
    let arrivals = mempool.cohort_arrivals();
    let mut deadline = None;
    loop {
        let seen = arrivals.count();
        let Some(patience) = mempool.patience() else {
            deadline = None;
            arrivals.after(seen).await;
            continue;
        };
        let now = clock.current();
        let latest = *deadline.get_or_insert(now + patience * MAX_WAIT_FACTOR);
        let left = latest.duration_since(now).unwrap_or_default();
        select! {
            _ = clock.sleep(patience.min(left)) => {
                mempool.release_cohort();
                deadline = None;
            },
            _ = arrivals.after(seen) => {},
        }
    }
}
