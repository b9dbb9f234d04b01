//! Accounts between two owners. There is no coin, and the ledger holds no balance.
//!
//! An account is a set of [`Entry`]s that only grows. Each gives a [`Posting`], whose lines count
//! once, and these add up to an [`Account`]. A [`Statement`] holds the entries of one period.

mod account;
mod amount;
mod entry;
mod posting;
mod statement;

pub use account::{Account, Turnover};
pub use amount::{Amount, Sum};
pub use entry::{
    Bill, Credit, Entry, Item, MAX_BILL_TASKS, MAX_REFERENCE_CHARS, OwnerOf, RecordedWork,
    Settlement,
};
pub use posting::{CountedLines, Line, LineKey, Posting, Replica, Subject};
pub use statement::{Period, Statement, StatementHead, StatementWriter};

/// The first rules of the ledger under which orders, services and grants may name amounts.
pub const ACCOUNT_RULES: u32 = 8;
