//! Simulates whole polities on one seeded thread, with fakes for network, consensus and disk.

pub mod blobs;
pub mod bound;
pub mod clock;
pub mod contract;
pub mod disk;
pub mod fleet;
pub mod history;
pub mod levels;
pub mod liars;
pub mod log;
mod random;
pub mod runtime;
pub mod spread;
pub mod streams;
pub mod world;

pub use random::Random;
