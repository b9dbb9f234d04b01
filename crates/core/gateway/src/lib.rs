//! Serves the API over HTTP, and content to tools of IPFS.
//!
//! [`serve`] offers an [`api::NodeApi`] as a REST API on loopback, under the paths of
//! [`api::path`] and the DeCube API, and [`serve_tls`] does so beyond loopback. Both also
//! answer gRPC.
//! [`ipfs::serve`] offers the node's content to IPFS tools, on a listener of its
//! own, and [`web::serve`] the view in a browser. All parse requests, enforce size and time limits
//! and translate; no rule of the protocol lives here.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
mod auth;
mod block_server;
mod body;
mod cluster;
mod config;
mod decube;
mod error;
mod error_response;
mod files;
mod flow_source;
mod grpc;
mod handlers;
mod http2;
pub mod ipfs;
mod listed_request;
mod openapi;
mod private_file;
mod server;
mod storage;
mod submit;
mod tunnel;
mod upload;
pub mod web;
mod write_timeout;

pub use block_server::{BlockServer, BlockSource};
pub use config::{Config, TlsConfig};
pub use error::Error;
pub use error_response::status as http_status;
pub use server::{ServerHandle, serve, serve_tls, unlisted_routes};
