//! What a node sends to the ledger, and what a state of the ledger means for a prepared commit.
//!
//! These functions are pure. A node's own clock only chooses what to send; it never decides a commit.

use identity::{Digest, PublicKey};
use ledger::{Ledger, WriteStatus};
use protocol::{
    Time,
    kv::{KvTx, LedgerWrite, Operation, Refresh},
};
use work::kv::{Decision, KvTable, MAX_PREPARED};

/// The latest decisions are not acknowledged. A cluster that is recovered from a lagging member or
/// from a backup may have to finish these commits again.
pub(crate) const KEPT_DECISIONS: usize = 256;
/// Another cluster of the owner may still need the decisions that this one does not know. They go only
/// to make room for new commits, because that cluster may be gone.
const KEPT_UNKNOWN_DECISIONS: usize = LedgerWrite::MAX_DECISIONS - MAX_PREPARED;

/// The ledger's part of a new commit. The cluster removes its unfinished commits from the
/// acknowledgements, so `ledger` must be from before the proposal.
pub(crate) fn ledger_part(
    ledger: &Ledger,
    cluster: &KvTable,
    owner: &PublicKey,
    id: Digest,
    operation: Operation,
) -> LedgerWrite {
    let table = ledger.kv_table(owner);
    let older = table.decisions().rev().enumerate().skip(KEPT_DECISIONS);
    let done = older.filter(|(age, id)| *age >= KEPT_UNKNOWN_DECISIONS || cluster.has_finished(id));
    let acknowledged = done.map(|(_, id)| id).collect();
    let write = LedgerWrite::new(id, ledger.tip().time, operation);
    LedgerWrite { rewinds: table.rewinds(), is_prepared: true, acknowledged, ..write }
}

/// `None` while a later block may still hold the commit.
pub(crate) fn decide(ledger: &Ledger, owner: &PublicKey, write: &LedgerWrite) -> Option<Decision> {
    if let Some(version) = ledger.kv_table(owner).decision(&write.id) {
        return Some(Decision::Commit(version));
    }
    match ledger.write_status(owner, write) {
        WriteStatus::Open => None,
        WriteStatus::Decided(Ok(applied), _) => Some(Decision::Commit(applied.version)),
        WriteStatus::Decided(Err(_), _) | WriteStatus::Expired | WriteStatus::Forgotten => {
            Some(Decision::Abort)
        }
    }
}

/// Whether the ledger may have applied a commit and dropped that decision. Only a cluster that has lost
/// its record of finishing the commit can be wrong to abort it.
pub(crate) fn may_be_dropped(ledger: &Ledger, owner: &PublicKey, write: &LedgerWrite) -> bool {
    let table = ledger.kv_table(owner);
    ledger.write_status(owner, write) == WriteStatus::Forgotten
        && table.decision(&write.id).is_none()
        && table.decisions().count() >= KEPT_DECISIONS
}

/// What a node sends while a write is open. An expired write causes no block, and an idle ledger needs
/// one to show the expiry.
pub(crate) fn next_tx(ledger: &Ledger, node: &PublicKey, write: &LedgerWrite, now: Time) -> KvTx {
    match now < write.expires() {
        true => KvTx::Write(write.clone()),
        false => refresh(ledger, node, write.id, now),
    }
}

pub(crate) fn refresh(ledger: &Ledger, node: &PublicKey, nonce: Digest, now: Time) -> KvTx {
    let time = ledger.next_time(now);
    let last = ledger.last_refresh(node).filter(|last| !last.is_ahead_of(time));
    let earliest = last.map_or(Time(0), |last| last.issued.after_ms(1));
    KvTx::Refresh(Refresh { issued: time.max(earliest), nonce })
}
