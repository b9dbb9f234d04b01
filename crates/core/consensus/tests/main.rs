//! The tests of this crate that need no private items, in one program, because each one links
//! everything.

mod disk;
mod epochs;
mod network;
mod support;
