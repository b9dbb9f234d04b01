//! The chain of the ledger: its genesis, its blocks, and the validators that make them final.

pub mod beacon;
pub(crate) mod block;
pub(crate) mod budgets;
pub(crate) mod certificate;
pub(crate) mod genesis;
pub(crate) mod hashed_block;
pub(crate) mod recovery;
pub(crate) mod rules;
pub(crate) mod tx_pool;
pub(crate) mod validators;
pub(crate) mod vote;
