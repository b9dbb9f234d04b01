//! Submits a transaction of this node, and waits until it is final.

use super::NodeContext;
use crate::errors::internal;
use api::{ApiError, Code};
use data_dir::stall::Stall;
use ledger::{Ledger, Refusal};
use protocol::Tx;
use std::time::Duration;

/// How long a transaction may take to become final.
const FINALITY_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause before the transaction is submitted again.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

impl NodeContext {
    /// Submits a transaction until the ledger shows its effect.
    ///
    /// # Errors
    /// If the ledger refuses it, or takes too long.
    pub async fn submit_until_final(
        &self,
        tx: &Tx,
        is_done: impl Fn(&Ledger) -> bool,
    ) -> Result<(), ApiError> {
        let done = tokio::time::timeout(FINALITY_TIMEOUT, self.repeat_until_done(tx, is_done));
        match done.await {
            Ok(done) => done,
            Err(_) => Err(self.timeout_error().await),
        }
    }

    async fn timeout_error(&self) -> ApiError {
        let (chain, ledger) = (&self.home.chain, self.home.chain.ledger());
        let nodes = chain.reach_validators(self.home.streams.as_ref()).await;
        let message = if chain.peer_heights().sync_status(&nodes).block_is_overdue() {
            let stall = Stall::of_validators(nodes.len(), ledger.validators().len());
            stall.unwrap_or(Stall::NoBlock).cause()
        } else {
            "the validators did not order it in time".into()
        };
        ApiError::new(Code::Unavailable, message)
            .next("it may still take effect later; see what to do with: polity doctor")
    }

    async fn repeat_until_done(
        &self,
        tx: &Tx,
        is_done: impl Fn(&Ledger) -> bool,
    ) -> Result<(), ApiError> {
        let chain = &self.home.chain;
        let checked = chain.check(tx).map_err(internal)?;
        let mut head = chain.head();
        let mut retry = tokio::time::interval(RETRY_INTERVAL);
        loop {
            head.borrow_and_update();
            let ledger = chain.ledger();
            if is_done(&ledger) {
                return Ok(());
            }
            match ledger.check_tx(&checked, self.home.clock.now()) {
                // Unlike the ledger, the home can name the nodes to update.
                Err(Refusal::OlderRules(rules)) => self.home.require_rules(rules).await?,
                Err(refusal) if !refusal.is_temporary() => {
                    return Err(ApiError::new(Code::Refused, refusal.to_string()));
                }
                Err(_) => {}
                Ok(()) => chain.peer_heights().expect_block_after(ledger.tip().height),
            }
            tokio::select! {
                changed = head.changed() => changed.map_err(internal)?,
                _ = retry.tick() => {
                    if let Err(reason) = (self.home.submit)(tx.clone()).await {
                        tracing::info!(reason, "a request waits for the ledger");
                    }
                }
            }
        }
    }
}
