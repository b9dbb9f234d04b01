//! Holds the tuned forms to the scalar one, and the scalar one to mathematics. These tests use no
//! library, so that they are easy to build for an emulator.
#![allow(clippy::unwrap_used)]

mod checks;
mod definitions;
mod elementary;
mod forms;
mod support;
