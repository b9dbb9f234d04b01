//! Stores content: packs, pins, journals, erasure coding, and the exchange of blocks.
//!
//! - [`open`] gives a [`Store`]: blobs by CID in append-only packs with an index beside them
//!   (`protocol::port::Blobs`), with pins, garbage collection, quota and scrub. Acknowledged blobs
//!   survive `kill -9` and loss of power.
//! - [`BlockFile`] holds blobs that are deleted together.
//! - [`Journal`] is a durable sequence of entries with a few named values (`protocol::port::Log`).
//! - [`erasure`] protects objects against the loss of machines.
//! - [`exchange`] serves blobs to other nodes and fetches them from others.
//! - [`bitswap`] does the same with peers of IPFS.
//!
//! Only threads of this crate read and write files, so its futures can be awaited on any runtime.
//! A [`BlockFile`] needs a tokio runtime.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod bitswap;
mod block_file;
mod config;
mod data_dir;
pub mod erasure;
mod error;
pub mod exchange;
mod frame;
mod journal;
mod read_only;
mod store;
mod stream_server;
mod worker_pool;

pub use block_file::BlockFile;
pub use config::{Config, JournalConfig};
pub use disk::is_exhausted;
pub use error::Error;
pub use journal::Journal;
pub use store::{
    Access, BlockState, BundleKey, BundleRecord, Cleanup, ColdCopy, CompactOptions, CompactReport,
    GcOptions, GcReport, Hold, Label, PackImage, PackRecord, Pin, PinKey, PinMode, Recalled,
    RecallingGate, Round, ScrubOptions, ScrubProgress, ScrubReport, Shortage, Store, Tiering, Walk,
    check_format, open,
};
