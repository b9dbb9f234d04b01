//! Keeps the accounts between one owner and the others: usage, debts, credit and settlements.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod accounts;
mod exposure;

pub use accounts::Accounts;
pub use exposure::Delivery;
