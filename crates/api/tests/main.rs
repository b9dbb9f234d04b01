//! The tests of this crate that need no private items, in one program, because each one links
//! everything.

#![allow(clippy::unwrap_used)]

mod released;
mod requests;
