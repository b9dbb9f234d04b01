//! Applies ordered transactions to the state of the ledger, and computes its roots.
//!
//! A block applies as a whole or not at all, so a transaction in a block has always been accepted.
//! The state after a block is a value of its own, so a validator can hold the states of several
//! proposals at once.

mod audits;
mod beacons;
mod block;
mod catalog;
mod checked;
mod checkpoint;
mod disputes;
mod draws;
mod effect;
mod effort;
mod election;
mod error;
mod fair_draw;
mod fleet;
mod handle;
mod hashed;
mod intake;
mod jobs;
mod keys;
mod kv;
mod orders;
mod owner_names;
pub mod propagation;
mod quota;
mod recovery;
mod roster_history;
mod rules;
mod standing;
mod state;
mod time;
mod trie;
mod tx_stamp;

pub use audits::PendingAudit;
pub use catalog::Attested;
pub use checked::CheckedTx;
pub use checkpoint::{CHECKPOINT_RULES, Checkpoint};
pub use disputes::{DisputeRecord, DisputeStatus};
pub use effect::Effect;
pub use election::PastEpoch;
pub use error::{Error, Refusal};
pub use fleet::{COMMAND_GRACE_MS, LedgerCommand};
pub use intake::Screening;
pub use kv::{KvTable, WriteStatus};
pub use quota::{Account, Quota};
pub use state::Ledger;
