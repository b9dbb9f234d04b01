//! The IPFS gateway: serves content by CID over plain HTTP, for tools that know nothing of Polity.
//!
//! Source: specs.ipfs.tech, "Trustless Gateway" and "Path Gateway". `/ipfs/{cid}[/path]` returns
//! files and directory listings. With `format=raw` or `format=car`, or an equivalent `Accept`
//! header, it returns blocks, which the client can check itself. The gateway has a listener of its
//! own and requires no token: any client that reaches it can read all content that this node holds
//! or can fetch. IPNS, TAR and conversions between codecs are not supported.

mod accept;
mod car;
mod config;
mod cors;
mod disposition;
mod entity_bytes;
mod file;
mod gateway;
mod head;
mod http_error;
mod listing;
mod media_type;
mod plain;
mod prefetch;
mod range;
mod request;
mod resolve;

pub use config::Config;
pub(crate) use file::{Content, abort_body};
pub use gateway::serve;
pub(crate) use http_error::HttpError;
pub(crate) use prefetch::{BlockSource, PREFETCH_BLOCKS, Prefetcher};
pub(crate) use range::{RequestedRange, applicable_range, parse_range};
pub(crate) use request::{matches_etag, parse_path};
pub(crate) use resolve::{ResolvedPath, resolve};
