//! How a gRPC call reaches the REST API of the same node.

use api::{ApiError, Reply, request::Caller};
use bytes::Bytes;
use protocol::port::{Answer, Events};

/// The body of a request or an answer.
pub type Chunks = Events<Result<Bytes, ApiError>>;

pub struct RestRequest {
    pub method: &'static str,
    /// The path with its query.
    pub path: String,
    /// The value of the header `Range`.
    pub range: Option<String>,
    pub body: Chunks,
}

/// The REST API for one authenticated call. The call counts against the limits of its caller until
/// this is dropped.
pub trait Rest: Send + Sync + 'static {
    fn caller(&self) -> &Caller;

    /// Sends a request with the caller's token, and gives the body of a successful answer.
    fn send(&self, request: RestRequest) -> Reply<'_, Chunks>;

    /// Waits until the caller's grant has ended, and gives the reason.
    fn ended(&self) -> Answer<'_, ApiError>;
}
