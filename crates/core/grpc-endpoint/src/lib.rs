//! Serves jobs, files, names, keys and status to gRPC clients.
//!
//! The crate decides no rights. It translates each call of `proto/polity.proto` into a request of
//! the REST API, which the gateway answers through [`Rest`]. [`Endpoint`] routes the calls, and
//! enforces their deadlines.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod deadline;
mod endpoint;
mod error;
mod fields;
mod files;
mod jobs;
mod keys;
mod names;
mod node;
mod rest;
mod session;
#[cfg(test)]
mod tests;
mod transfer;

pub use endpoint::{Endpoint, Timeouts, is_public};
pub use rest::{Chunks, Rest, RestRequest};

/// `proto/polity.proto` and its imports, as an encoded `FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!("../generated/descriptors.bin");

/// The messages and servers, which `cargo xtask fix` generates.
#[allow(clippy::all, clippy::wildcard_imports, dead_code, unreachable_pub, rustdoc::all)]
mod pb {
    include!("../generated/polity.v1.rs");
}
