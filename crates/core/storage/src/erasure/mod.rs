//! Protects objects against the loss of machines, with erasure coding and shards on other nodes.
//!
//! [`ShardManager::protect`] makes the parity and the manifest of an object.
//! [`ShardManager::distribute`] sends the shards to their holders, which run
//! [`ShardManager::serve`]. [`ShardManager::recover`] reads the object with any `data` shards of
//! each group, [`ShardManager::shard_locations`] checks which shards are left, and [`repair`]
//! replaces holders that left. A node trusts no bytes from a peer: every shard is checked against
//! its CID in the manifest.

mod code;
mod config;
mod dag_reader;
mod distribute;
mod error;
mod field;
mod kernel;
mod matrix;
mod pages;
mod pin_store;
mod protect;
mod recover;
pub mod repair;
mod server;
mod shard_collector;
mod shard_locations;
mod shard_manager;
mod shard_registry;
mod store_shards;
mod temp_store;
mod wire;

pub use crate::stream_server::Server;
pub use code::Code;
pub use config::Config;
pub use distribute::Distribution;
pub use error::Error;
pub use pin_store::{LendingQuota, PinStore, PinnedBlocks};
pub use protect::Protected;
pub use recover::{Recovered, Wanted};
pub use shard_locations::{HolderStatus, LocateOptions, Presence, ShardLocations, ShardStatus};
pub use shard_manager::{ShardManager, ShardManagerParts};
pub use wire::PROTOCOL;

#[cfg(test)]
#[path = "tests/mod.rs"]
mod tests;
