//! Generalises and suppresses the rows of a table until each shares its quasi-identifiers with
//! others.

#![cfg_attr(test, allow(clippy::unwrap_used))]
