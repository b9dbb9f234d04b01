//! The tests of this crate that need no private items, in one program, because each one links
//! everything.

#![allow(clippy::unwrap_used)]

#[path = "../../protocol/tests/fixture/mod.rs"]
mod fixture;
mod proofs;
mod reports;
mod statements;
mod studies;
