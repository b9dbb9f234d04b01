//! Decides how final blocks spread: a node tells its neighbours its height, and fetches what it
//! lacks from one of those that told it. Nodes and simulations drive the same state machines.

mod announcer;
mod fetcher;

pub use announcer::{Announcer, Head};
pub use fetcher::Fetcher;

/// How often a follower asks one neighbour for its height, in case an announcement was lost.
pub const CHECK_MS: u64 = 2_000;
