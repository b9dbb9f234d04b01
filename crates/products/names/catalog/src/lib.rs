//! Merges signed records into one set of names, answers queries, and finds what two replicas differ
//! in.
//!
//! A [`Catalog`] keeps, for each version of a name, the highest deletion and above it the highest
//! record of each writer. That is a join: every order, loss and repetition of records ends in the
//! same state. [`Query`] searches it. A [`Reconciliation`] says what to ask another replica, which
//! responds with [`Catalog::answer`].

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod config;
mod index;
mod key_log;
mod merkle;
mod query;
mod reconciliation;
mod record;
mod refusal;
mod search;
mod state;
mod term;

pub use config::Config;
pub use key_log::{FreeEntries, KV_NAMES, KeyLog};
pub use query::Query;
pub use reconciliation::{Next, Reconciliation};
pub use record::{CheckedRecord, EntryKey};
pub use refusal::Refusal;
pub use search::Page;
pub use state::{Catalog, SyncState};
