//! Sends writes to the ledger and waits for their outcomes, and gets fresh blocks for reads.

use crate::{
    Kv, QUORUM_TIMEOUT, decision,
    errors::{SEE_DOCTOR, outcome_unknown},
    random_id,
    read_pace::ReadPace,
};
use api::{ApiError, Code};
use identity::Signed;
use ledger::{Ledger, WriteStatus};
use protocol::{
    Height, Tx,
    kv::{KV_RULES, KvTx, LedgerWrite, Operation, Outcome},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

/// Pause before a transaction is submitted again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Long enough for a working ledger to show that a write has expired.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_millis(LedgerWrite::LIFETIME_MS + 5_000);

/// Lets all readers that arrive during one refresh share the next one.
#[derive(Default)]
pub(crate) struct Refreshes {
    started: AtomicU64,
    /// The number of the last refresh that became final. Held during a refresh.
    finished: Mutex<u64>,
    shared_pace: Mutex<ReadPace>,
    /// Challenges cannot share a refresh, so they wait apart and do not hold up other readers.
    challenge_pace: Mutex<ReadPace>,
}

pub(crate) fn no_block() -> ApiError {
    let message = "this needs a new block, and this node got none from the validators";
    ApiError::new(Code::Unavailable, message).next(SEE_DOCTOR)
}

impl Kv {
    /// A state of the ledger with every block that was final anywhere when this call began.
    pub(crate) async fn fresh_ledger(&self) -> Result<Arc<Ledger>, ApiError> {
        self.home().require_rules(KV_RULES).await?;
        timeout(QUORUM_TIMEOUT, self.join_refresh()).await.map_err(|_| no_block())??;
        Ok(self.home().chain.ledger())
    }

    /// A state of the ledger in which this node's last refresh has this nonce.
    pub(crate) async fn ledger_with_nonce(
        &self,
        nonce: identity::Digest,
    ) -> Result<Arc<Ledger>, ApiError> {
        self.home().require_rules(KV_RULES).await?;
        let refreshed = async {
            let Refreshes { started, finished, challenge_pace, .. } = &self.refreshes;
            challenge_pace.lock().await.wait().await;
            let mut finished = finished.lock().await;
            let number = started.fetch_add(1, SeqCst) + 1;
            self.submit_refresh(nonce).await;
            *finished = number;
            self.home().chain.ledger()
        };
        timeout(QUORUM_TIMEOUT, refreshed).await.map_err(|_| no_block())
    }

    async fn submit_refresh(&self, nonce: identity::Digest) {
        let (me, clock) = (self.context.me(), &self.home().clock);
        let next = |ledger: &Ledger| decision::refresh(ledger, &me, nonce, clock.now());
        let is_final =
            |ledger: &Ledger| ledger.last_refresh(&me).is_some_and(|last| last.nonce == nonce);
        self.submit_until(next, is_final).await;
    }

    async fn join_refresh(&self) -> Result<(), ApiError> {
        let Refreshes { started, finished, shared_pace, .. } = &self.refreshes;
        // A refresh that is under way began too early.
        let needed = started.load(SeqCst) + 1;
        let mut finished = finished.lock().await;
        if *finished < needed {
            shared_pace.lock().await.wait().await;
            let number = started.fetch_add(1, SeqCst) + 1;
            self.submit_refresh(random_id()?).await;
            *finished = number;
        }
        Ok(())
    }

    /// Applies an operation to the ledger's keys. Also gives the block that decided it.
    pub(crate) async fn write_ledger(
        &self,
        operation: Operation,
    ) -> Result<(Outcome, Height), ApiError> {
        let (mut ledger, clock) = (self.home().chain.ledger(), &self.home().clock);
        // The block whose time goes back would end the write.
        if ledger.next_time(clock.now()) < ledger.tip().time {
            ledger = self.fresh_ledger().await?;
        }
        let issued = ledger.next_time(clock.now());
        let write = LedgerWrite::new(random_id()?, issued, operation);
        outcome_of(self.submit_write(&write, WRITE_TIMEOUT).await?)
    }

    /// Submits a write until it is decided or has expired. Gives [`WriteStatus::Open`] if neither
    /// happens within `max_wait`.
    pub(crate) async fn submit_write(
        &self,
        write: &LedgerWrite,
        max_wait: Duration,
    ) -> Result<WriteStatus, ApiError> {
        let (owner, me, clock) = (self.owner()?, self.context.me(), &self.home().clock);
        // A prepared commit stays as the cluster has logged it.
        let rewinds = match write.is_prepared {
            true => write.rewinds,
            false => self.home().chain.ledger().kv_table(&owner).rewinds(),
        };
        let write = &LedgerWrite { rewinds, ..write.clone() };
        let next = |ledger: &Ledger| decision::next_tx(ledger, &me, write, clock.now());
        let is_closed = |ledger: &Ledger| ledger.write_status(&owner, write) != WriteStatus::Open;
        let closed = timeout(max_wait, self.submit_until(next, is_closed)).await;
        Ok(closed.map_or(WriteStatus::Open, |ledger| ledger.write_status(&owner, write)))
    }

    /// Submits transactions until the ledger is in the wanted state, and gives that state. The caller
    /// limits the time.
    async fn submit_until(
        &self,
        next: impl Fn(&Ledger) -> KvTx,
        is_done: impl Fn(&Ledger) -> bool,
    ) -> Arc<Ledger> {
        tokio::select! {
            biased;
            ledger = self.await_state(is_done) => ledger,
            () = self.keep_submitting(next) => unreachable!("submitting has no end"),
        }
    }

    async fn await_state(&self, is_done: impl Fn(&Ledger) -> bool) -> Arc<Ledger> {
        let mut head = self.home().chain.head();
        loop {
            head.mark_unchanged();
            let ledger = self.home().chain.ledger();
            if is_done(&ledger) {
                return ledger;
            }
            head.changed().await.expect("this node holds the chain, and so the sender");
        }
    }

    async fn keep_submitting(&self, next: impl Fn(&Ledger) -> KvTx) {
        loop {
            let tx = next(&self.home().chain.ledger());
            self.submit(tx).await;
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Signs a transaction, and hands it to a validator. A refusal proves nothing: another validator may
    /// have the transaction already.
    pub(crate) async fn submit(&self, tx: KvTx) {
        let home = self.home();
        let tx = Tx::Kv(Box::new(Signed::new(tx, home.chain.network(), &home.key)));
        home.chain.peer_heights().expect_block_after(home.chain.ledger().tip().height);
        if let Err(reason) = (home.submit)(tx).await {
            tracing::debug!(reason, "a request about keys waits for the ledger");
        }
    }
}

pub(crate) fn outcome_of(status: WriteStatus) -> Result<(Outcome, Height), ApiError> {
    match status {
        WriteStatus::Decided(outcome, height) => Ok((outcome, height)),
        WriteStatus::Expired => {
            let message = "the write expired before a block took it, and has changed nothing";
            Err(ApiError::new(Code::Unavailable, message)
                .next("try again; check the validators and this clock with: polity doctor"))
        }
        WriteStatus::Open => Err(outcome_unknown("this node got no block that decides the write")),
        WriteStatus::Forgotten => {
            Err(outcome_unknown("this node lagged behind the ledger, or a clock was wrong"))
        }
    }
}
