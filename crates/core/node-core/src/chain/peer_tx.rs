//! A transaction that a peer submits: what the peer pays for it, and whether it is passed on.

use super::{Chain, Submit, throttle::Account};
use consensus::SubmitError;
use identity::PublicKey;
use ledger::{Refusal, Screening};
use protocol::{
    HashedTx, Tx,
    port::{Offence, Streams},
};

/// A transaction whose sender has paid for reading and checking it.
pub(super) struct PeerTx {
    tx: Box<Tx>,
    reading_cost: u64,
    screening: Screening,
}

impl PeerTx {
    /// Charges the cost of the check.
    ///
    /// # Errors
    /// Why the transaction is not worth a check.
    pub(super) fn charge(
        chain: &Chain,
        me: PublicKey,
        account: Account<'_>,
        tx: Box<Tx>,
        reading_cost: u64,
    ) -> Result<Self, String> {
        let screening = chain.ledger().screen(&account.peer, &me, &tx).map_err(refused)?;
        account.charge(screening.cost);
        Ok(Self { tx, reading_cost, screening })
    }

    /// Submits the transaction, and refunds what was not wasted.
    ///
    /// # Errors
    /// Why it does not wait for a block.
    pub(super) async fn submit(
        self,
        chain: &Chain,
        streams: &dyn Streams,
        account: Account<'_>,
        submit: &Submit<HashedTx>,
    ) -> Result<(), String> {
        let tx = HashedTx::new(*self.tx);
        let (ledger, digest) = (chain.ledger(), tx.digest());
        // Auditors do not wait for their blocks, and during a sweep every node is one.
        if !account.is_stranger && !matches!(tx.tx(), Tx::Audit(_)) {
            chain.0.announcements.add_submitter(account.peer);
        }
        if self.screening.must_apply_now {
            let checked = chain.check(tx.tx()).map_err(|error| {
                // This is invalid in every state of the ledger. A member may only have passed it
                // on.
                if account.is_stranger {
                    streams.penalise(account.peer, Offence::BadSignature);
                }
                refused(error.into())
            })?;
            if let Err(refusal) = ledger.check_tx(&checked, ledger.tip().time) {
                chain.state().checked.remove(&digest);
                return Err(refused(refusal));
            }
            return submit(tx).await;
        }
        submit(tx).await?;
        // Reading a repeated or parked transaction stays at the sender's expense.
        let is_useful = chain.state().checked.take_useful(&digest);
        if self.screening.is_refundable {
            account.refund(self.screening.cost + if is_useful { self.reading_cost } else { 0 });
        }
        Ok(())
    }
}

/// A refusal in the words of the engine, which a joining node recognises.
fn refused(refusal: Refusal) -> String {
    SubmitError::Refused(refusal.to_string()).to_string()
}
