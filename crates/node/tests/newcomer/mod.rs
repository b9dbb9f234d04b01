//! Follows the documentation for new users, on a machine where Polity was never used.
//!
//! `cargo xtask guests` installs the compilers that the pages use; `cargo xtask test --systems` does so
//! before the tests.

mod data_guides;
mod guides;
mod interpreters;
mod kv;
mod new_user;
mod operator_guides;
pub(crate) mod page;
mod program_guides;
mod scripts;
mod terminal;
