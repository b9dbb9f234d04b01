//! Checks submitted transactions in batches before they enter the mempool.

use crate::{Application, SubmitError, mempool::Mempool};
use bytes::Bytes;
use identity::PublicKey;
use protocol::HashedTx;
use std::{collections::HashSet, sync::Arc};
use tokio::sync::{mpsc, oneshot};

/// The maximum number of transactions of one batch. No other submission is checked meanwhile.
const BATCH_TXS: usize = 1_024;

/// A submitted transaction.
pub(crate) struct Submission {
    pub(crate) tx: Arc<HashedTx>,
    pub(crate) from: Origin,
}

/// The source of a transaction.
pub(crate) enum Origin {
    /// A caller on this node, which waits for the result.
    Local(oneshot::Sender<Result<(), SubmitError>>),
    /// Another validator, which does not wait.
    Peer(PublicKey),
}

/// The task that checks submissions. It ends when no sender is left.
pub(crate) struct TxValidator {
    pub(crate) app: Arc<dyn Application>,
    pub(crate) mempool: Arc<Mempool>,
    /// Transactions to send to the other validators.
    pub(crate) fresh: mpsc::Sender<Bytes>,
}

impl TxValidator {
    pub(crate) async fn run(self, mut submissions: mpsc::Receiver<Submission>) -> &'static str {
        let mut batch = Vec::with_capacity(BATCH_TXS);
        while submissions.recv_many(&mut batch, BATCH_TXS).await > 0 {
            self.check_batch(std::mem::take(&mut batch));
        }
        "the channel for submitted transactions is closed"
    }

    /// Checks a batch, inserts the valid transactions into the mempool and answers the callers.
    fn check_batch(&self, submissions: Vec<Submission>) {
        let mut names = HashSet::new();
        let (new, known): (Vec<_>, Vec<_>) = submissions.into_iter().partition(|submission| {
            let name = submission.tx.digest();
            !self.mempool.contains(&name) && names.insert(name)
        });
        let txs: Vec<_> = new.iter().map(|submission| submission.tx.clone()).collect();
        let answers = self.app.check(&txs);
        let mut any_inserted = false;
        for (Submission { tx, from }, answer) in new.into_iter().zip(answers) {
            let party = answer.as_ref().ok().and_then(|ticket| ticket.party);
            let result = answer.map_err(SubmitError::Refused).and_then(|ticket| {
                let peer = match from {
                    Origin::Local(_) => None,
                    Origin::Peer(peer) => Some(peer),
                };
                self.mempool.insert(tx.clone(), ticket, peer)
            });
            any_inserted |= matches!(result, Ok(true));
            self.answer(&tx, party, from, result);
        }
        if any_inserted {
            self.mempool.notify();
        }
        // A duplicate within the batch gets its answer after the first copy was checked.
        for Submission { tx, from } in known {
            let refused = || SubmitError::Refused("it was refused a moment ago".into());
            let result = self.mempool.contains(&tx.digest()).then_some(false).ok_or_else(refused);
            self.answer(&tx, None, from, result);
        }
    }

    fn answer(
        &self,
        tx: &HashedTx,
        party: Option<PublicKey>,
        from: Origin,
        result: Result<bool, SubmitError>,
    ) {
        match from {
            Origin::Local(waiting) => {
                if result == Ok(true)
                    && !self.mempool.hold_back(tx, party)
                    && let Err(error) = self.fresh.try_send(tx.bytes().clone())
                {
                    tracing::debug!(%error, "a transaction is sent with the next repetition");
                }
                // The caller may have stopped waiting.
                let _gone = waiting.send(result.map(|_| ()));
            }
            // A transaction that does not apply here may apply on the validator that sent it, which
            // can be at another height.
            Origin::Peer(peer) => {
                if let Err(error) = result {
                    tracing::debug!(?peer, %error, "refused the transaction of another validator");
                }
            }
        }
    }
}
