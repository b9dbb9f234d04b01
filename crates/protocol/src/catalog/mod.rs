//! The catalog: names for content, as signed records that every node merges in any order.
//!
//! A [`Name`] and a [`Version`] identify an entry of an owner, and a [`Record`] sets or deletes it.
//! Nodes repair their replicas with the messages of [`sync`]. An [`Attestation`] puts a request
//! that a program has signed on the ledger.

mod attestation;
mod name;
mod record;
pub mod sync;
mod version;

pub use attestation::{Attestation, AttestationType};
pub use name::{Name, is_below};
pub use record::{CLOCK_DRIFT_MS, DELETION_KEPT_MS, Entry, EntryType, Record, RecordNumber};
pub use version::{Version, VersionChoice};

/// The first rules of the ledger under which nodes write to the catalog.
pub const CATALOG_RULES: u32 = 6;
