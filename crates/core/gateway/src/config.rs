//! Settings of the node's local REST API.

use serde::{Deserialize, Serialize};
use std::{
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
};

/// Settings of the REST API. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The address to listen on, which must be a loopback address; port 0 takes any free port.
    /// Default: 127.0.0.1:0.
    pub addr: SocketAddr,
    /// Open connections; the server closes any further one. Default: 256.
    pub connections: usize,
    /// How long a client may take to send the head of a request, in milliseconds. Default: 10000.
    pub head_ms: u64,
    /// How long a client may be silent while it sends a body, in milliseconds. Default: 60000.
    pub silence_ms: u64,
    /// How long a client may read nothing of what is sent to it, in milliseconds. Programs may work
    /// for a while on each event of a stream before they read the next. Default: 600000.
    pub unread_ms: u64,
    /// A second listener, for other machines. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsConfig>,
}

/// Where the API answers with TLS 1.3, and with which certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsConfig {
    pub addr: SocketAddr,
    /// Host names and addresses for the certificate of the owner's authority, besides the machine's
    /// own.
    #[serde(default)]
    pub names: Vec<String>,
    /// A chain of certificates in PEM, instead of one of the owner's authority.
    pub certificate: Option<PathBuf>,
    /// Its key in PEM.
    pub key: Option<PathBuf>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            addr: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            connections: 256,
            head_ms: 10_000,
            silence_ms: 60_000,
            unread_ms: 600_000,
            tls: None,
        }
    }
}
