//! The ports: traits for everything outside of the program, such as network, storage and time. The
//! crate `node` connects them to their implementations.
//!
//! A port has a real implementation and a fake one in `sim`. Both pass the same contract tests.

mod archive;
mod blobs;
mod clock;
mod gossip;
mod host;
mod log;
mod parallel;
mod presence;
mod providers;
mod runtime;
mod stored_files;
mod streams;

pub use archive::{Archive, ArchiveAddress, ArchiveError, MAX_ARCHIVED_BYTES};
pub use blobs::{BlobError, Blobs};
pub use clock::Clock;
pub use gossip::{Gossip, GossipError, Message, Topic};
pub use host::{DeviceError, HostChange, HostContent, HostDevice, HostEntry, HostView};
pub use log::{Log, LogError};
pub(crate) use parallel::map_lazily;
pub use parallel::{Parallel, Sequential};
pub use presence::{Hold, Presence, reachable};
pub use providers::{ProvideError, Providers};
pub use runtime::{
    MEMORY_ONLY_CODEC, Preparation, PreparedProgram, ProgramInfo, RunOutput, RunRequest, RunResult,
    RunWatcher, Runtime,
};
pub use stored_files::{
    CommonInputs, InputReader, OutputFile, ReadAt, SpillDir, SpilledOutputs, StoredInputs,
};
pub use streams::{
    Duplex, Incoming, Offence, PeerEvent, Protocol, Stream, StreamError, Streams, read_frame,
    write_frame, write_with_header,
};

#[doc(hidden)]
pub use parallel::{Parallel as Crew, Sequential as Alone};

/// The future that a port returns.
pub type Answer<'a, T> = futures::future::BoxFuture<'a, T>;
/// A stream of events from a port.
pub type Events<T> = futures::stream::BoxStream<'static, T>;
