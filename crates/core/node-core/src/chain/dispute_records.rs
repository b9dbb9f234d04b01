//! Reads disputes, verdicts and admissions from the chain, for receipts and evidence files.

use super::{Chain, ChainError, member_proofs::with_first_nodes};
use identity::{PublicKey, Signed};
use ledger::{DisputeRecord, DisputeStatus};
use protocol::{Admission, Dispute, Height, Tx, Verdicts};
use std::collections::{BTreeMap, BTreeSet};

impl Chain {
    /// The disputes that were filed about a task, in the order of the ledger.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn filings(
        &self,
        record: &DisputeRecord,
    ) -> Result<Vec<Signed<Dispute>>, ChainError> {
        let mut filings = Vec::new();
        for (digest, height) in &record.txs {
            let Some((block, _)) = self.block(*height).await? else { continue };
            let filed = block.txs.into_iter().find(|tx| tx.digest() == *digest);
            if let Some(Tx::Dispute(dispute)) = filed {
                filings.push(*dispute);
            }
        }
        Ok(filings)
    }

    /// Verdicts on these disputes, at most one of each validator for a task: those with the decided
    /// outcome, and with `all` also those with another outcome.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn verdicts_on(
        &self,
        records: &[DisputeRecord],
        all: bool,
    ) -> Result<Vec<Signed<Verdicts>>, ChainError> {
        let decided: Vec<_> = records
            .iter()
            .filter_map(|record| match record.status {
                DisputeStatus::Decided { outcome, height } => Some((record, outcome, height)),
                DisputeStatus::Open | DisputeStatus::Undecided { .. } => None,
            })
            .collect();
        let Some(first) = decided.iter().map(|(record, ..)| record.opened).min() else {
            return Ok(Vec::new());
        };
        let last = decided.iter().map(|(_, _, height)| *height).max().unwrap_or(first);
        let mut counted = BTreeSet::new();
        let mut verdicts = Vec::new();
        let mut height = first.max(self.first_block());
        while height <= last {
            let Some((block, _)) = self.block(height).await? else { break };
            for tx in block.txs {
                let Tx::Verdict(verdict) = tx else { continue };
                let new = decided.iter().filter(|(record, outcome, _)| {
                    let ruling = verdict.payload.on(&record.job, record.task);
                    let found = ruling.and_then(|ruling| ruling.outcome);
                    found.is_some_and(|found| all || found == *outcome)
                        && counted.insert((verdict.by, record.job, record.task))
                });
                if new.count() > 0 {
                    verdicts.push(*verdict);
                }
            }
            height = height.next();
        }
        Ok(verdicts)
    }

    /// The admissions of these nodes, and of one node of each of these owners, sorted by key. Nodes
    /// that the genesis names have none.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn vouchers(
        &self,
        nodes: &BTreeSet<PublicKey>,
        owners: &[PublicKey],
    ) -> Result<Vec<Signed<Admission>>, ChainError> {
        let ledger = self.ledger();
        let roster = ledger.roster();
        let mut found = BTreeMap::new();
        for node in with_first_nodes(roster, nodes, owners) {
            let record = roster.node(&node).or_else(|| roster.removed_node(&node));
            let since = record.map_or(Height(0), |record| record.since);
            let Some((block, _)) = self.block(since).await? else {
                let history = self.state().history.clone();
                found.extend(history.admission(&node).map(|known| (known.by, known.clone())));
                continue;
            };
            for tx in block.txs {
                match tx {
                    Tx::Admit(admission) if admission.payload.voucher.payload.node == node => {
                        found.insert(admission.by, *admission);
                    }
                    _ => {}
                }
            }
        }
        Ok(found.into_values().collect())
    }
}
