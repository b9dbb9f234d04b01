//! The fields of CEL-AUT's messages that Polity uses, by their numbers.

use bytes::Bytes;
use prost::{Message, Oneof};

/// One record of a package.
#[derive(Message)]
pub(super) struct Buffer {
    #[prost(bytes = "bytes", optional, tag = 1)]
    pub(super) chunk: Option<Bytes>,
    /// Ends a part.
    #[prost(bool, tag = 2)]
    pub(super) separator: bool,
    /// Begins a part.
    #[prost(message, tag = 4)]
    pub(super) head: Option<Head>,
    /// Comes before and after the content of a block.
    #[prost(message, tag = 5)]
    pub(super) block: Option<Hashes>,
}

#[derive(Message)]
pub(super) struct Head {
    #[prost(int32, tag = 1)]
    pub(super) index: i32,
}

#[derive(PartialEq, Message)]
pub(super) struct Hashes {
    #[prost(message, repeated, tag = 1)]
    pub(super) hashes: Vec<Hash>,
}

#[derive(PartialEq, Message)]
pub(super) struct Hash {
    /// The hash of empty input, which identifies the function.
    #[prost(bytes = "vec", tag = 1)]
    pub(super) function: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(super) value: Vec<u8>,
}

#[derive(Message)]
pub(super) struct Metadata {
    #[prost(message, tag = 1)]
    pub(super) ids: Option<Hashes>,
}

#[derive(Message)]
pub(super) struct Service {
    #[prost(string, tag = 1)]
    pub(super) prose: String,
    #[prost(message, tag = 2)]
    pub(super) container: Option<Container>,
    #[prost(message, tag = 3)]
    pub(super) api: Option<Api>,
    #[prost(message, repeated, tag = 4)]
    pub(super) networks: Vec<Tags>,
}

/// An architecture, a protocol or a network.
#[derive(Message)]
pub(super) struct Tags {
    #[prost(string, repeated, tag = 1)]
    pub(super) tags: Vec<String>,
}

#[derive(Message)]
pub(super) struct Container {
    #[prost(message, tag = 1)]
    pub(super) architecture: Option<Tags>,
    /// An encoded [`Filesystem`].
    #[prost(bytes = "bytes", tag = 2)]
    pub(super) filesystem: Bytes,
    #[prost(message, tag = 3)]
    pub(super) init: Option<Init>,
    #[prost(message, tag = 4)]
    pub(super) resources: Option<ResourceRange>,
    #[prost(message, tag = 5)]
    pub(super) config: Option<ConfigPlace>,
    #[prost(message, repeated, tag = 7)]
    pub(super) variables: Vec<KeyValue>,
}

#[derive(Message)]
pub(super) struct Init {
    #[prost(string, repeated, tag = 1)]
    pub(super) entry_path: Vec<String>,
}

#[derive(Message)]
pub(super) struct ConfigPlace {
    #[prost(string, repeated, tag = 1)]
    pub(super) path: Vec<String>,
}

#[derive(Message)]
pub(super) struct ResourceRange {
    #[prost(message, tag = 1)]
    pub(super) at_start: Option<SystemResources>,
    #[prost(message, tag = 2)]
    pub(super) at_most: Option<SystemResources>,
}

#[derive(Message)]
pub(super) struct SystemResources {
    #[prost(uint64, optional, tag = 2)]
    pub(super) cpu_period: Option<u64>,
    #[prost(uint64, optional, tag = 3)]
    pub(super) cpu_quota: Option<u64>,
    #[prost(uint64, optional, tag = 4)]
    pub(super) mem_limit: Option<u64>,
    #[prost(uint64, optional, tag = 5)]
    pub(super) disk_space: Option<u64>,
}

#[derive(Message)]
pub(super) struct KeyValue {
    #[prost(string, tag = 1)]
    pub(super) key: String,
    #[prost(bytes = "vec", optional, tag = 2)]
    pub(super) value: Option<Vec<u8>>,
}

#[derive(Message)]
pub(super) struct Filesystem {
    #[prost(message, repeated, tag = 1)]
    pub(super) branches: Vec<Branch>,
}

#[derive(Message)]
pub(super) struct Branch {
    #[prost(string, tag = 1)]
    pub(super) name: String,
    #[prost(oneof = "Item", tags = "2, 3, 4")]
    pub(super) item: Option<Item>,
    /// The mode, the owner and the like, as decimal text.
    #[prost(message, repeated, tag = 5)]
    pub(super) xattrs: Vec<KeyValue>,
}

#[derive(Oneof)]
pub(super) enum Item {
    #[prost(bytes = "bytes", tag = 2)]
    File(Bytes),
    #[prost(message, tag = 3)]
    Link(Link),
    #[prost(message, tag = 4)]
    Directory(Filesystem),
}

/// Both are absolute within the image.
#[derive(Message)]
pub(super) struct Link {
    #[prost(string, tag = 1)]
    pub(super) target: String,
    #[prost(string, tag = 2)]
    pub(super) path: String,
}

#[derive(Message)]
pub(super) struct Api {
    #[prost(message, repeated, tag = 1)]
    pub(super) slots: Vec<Slot>,
}

#[derive(Message)]
pub(super) struct Slot {
    #[prost(int32, tag = 1)]
    pub(super) port: i32,
    #[prost(message, tag = 2)]
    pub(super) transport: Option<Tags>,
    /// From the lowest layer to the highest.
    #[prost(message, repeated, tag = 3)]
    pub(super) protocols: Vec<Tags>,
}

#[derive(Message)]
pub(super) struct ConfigurationFile {
    #[prost(message, tag = 2)]
    pub(super) config: Option<Configuration>,
    #[prost(message, tag = 4)]
    pub(super) resources: Option<SystemResources>,
}

#[derive(Message)]
pub(super) struct Configuration {
    #[prost(message, repeated, tag = 1)]
    pub(super) variables: Vec<KeyValue>,
}
