//! The tests of this crate that need no private items, in one program, because each one links
//! everything.

mod contracts;
mod crash;
mod full;
#[path = "packs/main.rs"]
mod packs;
