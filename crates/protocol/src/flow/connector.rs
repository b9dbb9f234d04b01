//! The places outside of Polity from which sources read and to which sinks write. A field for a
//! password has the name of a secret, never its value.

use serde::{Deserialize, Serialize};

/// Where a source reads from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SourceAddress {
    /// Clients send the lines to the node's API.
    Api {},
    /// An absolute path of a file or a directory, or a pattern.
    Files {
        path: String,
        /// Whether the source waits for more lines and files at the end.
        follow: bool,
    },
    /// `mqtt://USER@HOST:PORT/TOPIC`, or `mqtts://`.
    Mqtt { url: String, password: Option<String> },
    /// The objects whose names begin with the address, in the order of their names.
    S3 { address: S3Address, follow: bool },
    /// The output of a program.
    Program { command: Vec<String>, directory: String },
}

/// Where a sink writes to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SinkAddress {
    /// A client reads the stream from the node's API, and reports its position.
    Api {},
    /// An absolute path, in which `{date}` and `{hour}` stand for the time of a batch in UTC.
    Files {
        path: String,
    },
    Mqtt {
        url: String,
        password: Option<String>,
    },
    /// Waiting lines are the body of a POST.
    Http {
        url: String,
        token: Option<String>,
    },
    /// `postgres://USER@HOST:PORT/DATABASE`.
    Postgres {
        url: String,
        table: String,
        password: Option<String>,
    },
    S3 {
        address: S3Address,
    },
    /// A program that reads the lines from stdin.
    Program {
        command: Vec<String>,
        directory: String,
    },
}

/// Objects in a store that speaks S3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct S3Address {
    /// `s3://BUCKET/PREFIX`.
    pub url: String,
    /// The URL of the server.
    pub endpoint: String,
    pub region: String,
    pub access_key: Option<String>,
    pub secret_key: Option<String>,
}

/// How a source turns its bytes into lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// Each line stays as it is.
    #[default]
    Lines,
    /// A table with a header. Each further row becomes a JSON object.
    Csv,
}

impl SourceAddress {
    /// Whether only the machine that started the flow can read it.
    pub fn is_local(&self) -> bool {
        matches!(self, Self::Files { .. } | Self::Program { .. })
    }

    /// The name of the secret that it needs.
    pub fn secret(&self) -> Option<&str> {
        match self {
            Self::Mqtt { password, .. } => password.as_deref(),
            Self::S3 { address, .. } => address.secret_key.as_deref(),
            Self::Api {} | Self::Files { .. } | Self::Program { .. } => None,
        }
    }

    pub(super) fn urls(&self) -> Vec<&str> {
        match self {
            Self::Mqtt { url, .. } => vec![url],
            Self::S3 { address, .. } => vec![&address.url, &address.endpoint],
            Self::Api {} | Self::Files { .. } | Self::Program { .. } => Vec::new(),
        }
    }
}

impl SinkAddress {
    /// Whether only the machine that started the flow can write to it.
    pub fn is_local(&self) -> bool {
        matches!(self, Self::Files { .. } | Self::Program { .. })
    }

    /// Whether it has a receiver that may refuse single lines.
    pub fn can_skip(&self) -> bool {
        !matches!(self, Self::Api {} | Self::Files { .. })
    }

    /// Whether it holds each line once after any failure. Other sinks can get a line again.
    pub fn is_exactly_once(&self) -> bool {
        matches!(self, Self::Files { .. } | Self::Postgres { .. })
    }

    /// The name of the secret that it needs.
    pub fn secret(&self) -> Option<&str> {
        match self {
            Self::Mqtt { password, .. } | Self::Postgres { password, .. } => password.as_deref(),
            Self::Http { token, .. } => token.as_deref(),
            Self::S3 { address } => address.secret_key.as_deref(),
            Self::Api {} | Self::Files { .. } | Self::Program { .. } => None,
        }
    }

    pub(super) fn urls(&self) -> Vec<&str> {
        match self {
            Self::Mqtt { url, .. } | Self::Http { url, .. } | Self::Postgres { url, .. } => {
                vec![url]
            }
            Self::S3 { address } => vec![&address.url, &address.endpoint],
            Self::Api {} | Self::Files { .. } | Self::Program { .. } => Vec::new(),
        }
    }
}
