//! The tests of this crate that need no private items, in one program, because each one links
//! everything.

#![allow(clippy::unwrap_used)]

mod decoders;
mod disputes;
mod durability;
mod fixture;
mod fleet;
mod golden;
mod lending;
mod receipt;
mod standing;
mod validators;
mod witnesses;
