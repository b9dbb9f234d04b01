//! Moves lines into, through and out of flows: sources, sinks, and the split of a batch by key.
//!
//! The node opens a [`Source`] or a [`Sink`] for an address of a flow, and drops it after an error.
//! It opens it again later, maybe on another machine. So a connector never retries by itself; for
//! sinks, the [`Pacer`] decides what is tried next.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod broker_link;
mod csv;
mod dead_line;
mod decode;
mod error;
mod http;
mod local;
mod mqtt;
mod postgres_client;
mod postgres_url;
mod program;
mod s3;
mod shards;
mod sink;
mod source;
mod tls;
mod undo;

pub use broker_link::{BrokerAddress, BrokerLink, BrokerMessage};
pub use dead_line::DeadLine;
pub use decode::{Decoded, decode_message};
pub use error::Error;
pub use shards::{Shards, count_lines};
pub use sink::{Attempt, Delivery, Pacer, Setback, Sink, check_sink, open_csv_sink, open_sink};
pub use source::{Chunk, Loss, Source, check_source, open_source};
pub use tls::TlsFiles;
pub use undo::split_undo;

use std::path::PathBuf;
use zeroize::Zeroizing;

/// The source or sink that a connector is opened for.
#[derive(Clone)]
pub struct Part {
    pub flow: String,
    /// 16 hexadecimal digits, unique even among flows of the same name.
    pub flow_id: String,
    pub name: String,
    /// A directory on this machine for the connector alone. It may not exist yet, and the node removes
    /// it with the flow.
    pub directory: PathBuf,
    /// The value of the secret that the address names.
    pub secret: Option<Zeroizing<String>>,
}
