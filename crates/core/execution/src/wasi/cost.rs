//! The cost of host calls in fuel. One unit is about one Wasm instruction.
//!
//! Prices are set so that a loop of host calls takes no more wall time per unit of fuel than a loop
//! of instructions.

/// The base price of every call.
pub(crate) const CALL: u64 = 256;
/// Price of each byte of a path that is looked up or hashed.
pub(crate) const PATH_BYTE: u64 = 8;
/// Price of each byte of randomness.
pub(crate) const RANDOM_BYTE: u64 = 16;
/// Price of each directory entry, node, string or subscription that is visited.
pub(crate) const ENTRY: u64 = 128;
