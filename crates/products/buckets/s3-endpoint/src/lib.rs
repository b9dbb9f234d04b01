//! Serves a node's buckets to S3 clients.
//!
//! `s3s` checks signatures, and reads and writes S3's formats. Each operation becomes requests to the
//! node's API, with the grant of its [`AccessKey`]. The endpoint stores nothing but those keys.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
mod access_key;
mod attributes;
mod body;
mod buckets;
mod checksum;
mod chunk_splitter;
mod conditions;
mod error;
mod host_names;
mod lenient_headers;
mod listing;
mod multipart;
mod node;
mod operations;
mod read;
mod request_checks;
mod server;
mod upload;
mod write;
mod xml;

pub use access_key::{AccessKey, KeyRights};
pub use server::serve;
pub use tokio_rustls::rustls::ServerConfig;

/// The region that the endpoint reports. It accepts signatures for any.
pub const REGION: &str = "us-east-1";
