//! Transactions of this role that are not on the ledger yet. They are submitted again until the
//! ledger has them or would refuse them.

use super::{Parts, TaskId};
use identity::Digest;
use ledger::Refusal;
use protocol::{Time, Tx};
use std::collections::BTreeMap;

const RETRY_MS: u64 = 3_000;
/// Pause between two rounds of submissions: transactions that become ready meanwhile share a block.
const ROUND_MS: u64 = 250;
/// While many tasks are audited, the audits that confirm a result wait for a multiple of this on the
/// clock, so that those of all nodes share a block.
const AUDIT_PERIOD_MS: u64 = 2_000;
/// Number of waiting transactions from which on only verdicts are added; other transactions can be
/// made again later.
const MAX_WAITING: usize = 1_024;

/// The waiting transactions, in the order in which they were made. None is dropped that the ledger
/// could still accept.
#[derive(Default)]
pub(super) struct PendingTxs {
    number: u64,
    waiting: BTreeMap<u64, PendingTx>,
    /// No transaction is submitted before this time.
    not_before: Time,
}

/// A waiting transaction.
struct PendingTx {
    tx: Tx,
    /// The tasks that the transaction concerns.
    tasks: Vec<TaskId>,
    due: Time,
    /// Whether a validator has accepted the transaction.
    is_accepted: bool,
}

impl PendingTxs {
    /// Adds a transaction that concerns these tasks.
    pub(super) fn add(&mut self, tasks: Vec<TaskId>, tx: Tx) {
        self.insert(tasks, tx, Time::default());
    }

    /// Adds an audit that confirms a result, and that the ledger takes until `expires`.
    pub(super) fn add_audit(&mut self, parts: &Parts, task: TaskId, audit: Tx, expires: Time) {
        if self.waiting.is_empty() && parts.chain.ledger().pending_audits().nth(1).is_none() {
            return self.add(vec![task], audit);
        }
        let now = parts.clock.now();
        let wait_ms = (AUDIT_PERIOD_MS - now.0 % AUDIT_PERIOD_MS).min(expires.since_ms(now) / 4);
        self.insert(vec![task], audit, parts.steady.now().after_ms(wait_ms));
    }

    fn insert(&mut self, tasks: Vec<TaskId>, tx: Tx, due: Time) {
        self.number += 1;
        self.waiting.insert(self.number, PendingTx { tx, tasks, due, is_accepted: false });
    }

    /// Whether only verdicts may be added now; the ledger bounds their number.
    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_WAITING
    }

    /// When the next transaction is due.
    pub(super) fn next_due(&self) -> Option<Time> {
        self.waiting.values().map(|pending| pending.due.max(self.not_before)).min()
    }

    /// Submits the transactions that are due, and drops those that the ledger has or would refuse.
    pub(super) async fn submit_due(&mut self, parts: &Parts) {
        let now = parts.steady.now();
        if self.next_due().is_none_or(|next| next > now) {
            return;
        }
        self.not_before = now.after_ms(ROUND_MS);
        let ledger = parts.chain.ledger();
        let (mut done, mut submissions) = (Vec::new(), Vec::new());
        for (number, PendingTx { tx, tasks, due, is_accepted }) in &mut self.waiting {
            if *due > self.not_before {
                continue;
            }
            let refusal = match parts.chain.check(tx) {
                Ok(checked) => ledger.check_tx(&checked, parts.clock.now()).err(),
                Err(error) => Some(error.into()),
            };
            if let Some(refusal) = refusal.filter(|refusal| !refusal.is_temporary()) {
                let digest: Digest = tx.digest();
                // An audit ends the duty to audit: this refusal means that the ledger has the
                // audit.
                let is_audit_done = *is_accepted && matches!(refusal, Refusal::NotAnAuditor(_));
                let is_obsolete = is_audit_done || refusal == Refusal::NothingNew;
                for (job, task) in tasks {
                    if is_obsolete {
                        tracing::debug!(
                            %job, %task, %digest,
                            "dropped a transaction that the ledger has or does not need any more"
                        );
                    } else {
                        tracing::info!(%job, %task, %digest, %refusal,
                            "the ledger refuses the result of this node");
                    }
                }
                done.push(*number);
                continue;
            }
            *due = now.after_ms(RETRY_MS);
            submissions.push(async move {
                match (parts.submit)(tx.clone()).await {
                    Ok(()) => *is_accepted = true,
                    Err(reason) => {
                        for (job, task) in tasks {
                            tracing::info!(%job, %task, reason,
                            "no validator accepted the result of this node; trying again");
                        }
                    }
                }
            });
        }
        futures::future::join_all(submissions).await;
        for number in done {
            self.waiting.remove(&number);
        }
    }
}
