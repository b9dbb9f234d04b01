//! Keys and locks that an owner's programs share.
//!
//! Every key lies below one of the owner's [`Prefixes`], which fixes its [`Consistency`]. The
//! cluster's log and the ledger each keep a [`Table`], and apply the same [`Operation`]s to it.
//! Readers get a [`View`]. A [`KvTx`] takes an operation to the ledger.

mod operation;
mod prefix;
mod table;
mod tx;
mod view;

pub use operation::{
    Action, Applied, Change, InvalidOperation, LEASE_MS, Limits, MAX_CHANGES, MAX_HOLDER_BYTES,
    MAX_OPERATION_BYTES, Operation, Outcome, Rejection,
};
pub use prefix::{Consistency, Prefixes};
pub use table::{Entries, Entry, Lock, Plan, Table, TableState};
pub use tx::{KvTx, LedgerWrite, Refresh};
pub use view::{Cursor, PAGE_KEYS, Selection, Updates, View};

/// The first rules under which the ledger, and every member of a cluster, knows keys.
pub const KV_RULES: u32 = 8;

/// The first rules under which a full table still takes locks.
pub const LOCK_RESERVE_RULES: u32 = 9;
