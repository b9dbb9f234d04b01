//! Requests as values: each request is a type, and a row in one list ([`list`]).
//!
//! The client, the HTTP routes of the gateway and the fakes of tests are generated from that list.
//! Streams of content or events are not rows: they are methods of [`crate::NodeApi`],
//! [`crate::StorageApi`] and [`crate::ClusterApi`].

mod attachment;
mod caller;
mod checks;
mod format;
mod http;
pub mod list;
mod rows;
#[cfg(feature = "schema")]
mod schema;

pub use attachment::{Attached, split_attachment};
pub use caller::{Caller, Scope};
pub use format::{DagCbor, Format, Json, Raw, Text};
pub use http::{HttpRequest, escaped, read_json};
pub use list::{AnyRequest, RequestVisitor, visit_requests};
#[cfg(feature = "schema")]
pub use schema::{AnswerSchema, RequestSchemas};

use crate::{ApiError, Code, Reply, path};
use bytes::Bytes;
use futures::FutureExt;
use serde::{Serialize, de::DeserializeOwned};
use std::{any::Any, fmt::Debug, future::Future};

/// A request to a node, which gets one answer.
pub trait Request: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static {
    type Answer: Send + 'static;
    /// Its name in the list.
    const NAME: &'static str;
    /// The wire format of the answer.
    type Format: Format<Self::Answer>;
    const METHOD: &'static str;
    /// The path in two parts: a literal or a constant of [`crate::path`], and what follows it.
    /// `{field}` stands for a field of the request, which is one of the first in a POST. The other
    /// fields are in the query, or in the body of a POST.
    const PATH: [&'static str; 2];
    /// The names of all fields.
    const FIELDS: &'static [&'static str];
    /// The right that the caller needs.
    const SCOPE: Scope;

    /// Maximum size of the body in bytes.
    const BODY_BYTES: usize = path::REQUEST_BYTES;

    /// Checks the bounds of the request before the node answers it.
    fn check(&self) -> Result<(), ApiError> {
        Ok(())
    }

    /// Checks an answer that came from elsewhere against the request.
    fn check_answer(&self, _answer: &Self::Answer) -> Result<(), ApiError> {
        Ok(())
    }

    /// Whether content may follow the JSON of the body: see [`split_attachment`].
    const HAS_ATTACHMENT: bool = false;

    fn attachment(&self) -> &[u8] {
        &[]
    }

    fn attach(&mut self, _content: Bytes) {}

    fn into_any(self) -> AnyRequest;

    /// `None` if the request has another type. A type outside the list has no case in
    /// [`AnyRequest`].
    fn from_any(_request: AnyRequest) -> Option<Self> {
        None
    }

    /// The JSON schemas of the request and its answer, whose parts the generator keeps.
    #[cfg(feature = "schema")]
    fn schemas(generator: &mut schemars::SchemaGenerator) -> RequestSchemas;

    /// Answers this request with the result of a future. [`RequestHandler::answer`] returns it.
    fn reply<'a>(
        answer: impl Future<Output = Result<Self::Answer, ApiError>> + Send + 'a,
    ) -> Reply<'a, AnyAnswer> {
        async move { Ok(AnyAnswer(Box::new(answer.await?))) }.boxed()
    }
}

/// The answer to some request of the list.
pub struct AnyAnswer(Box<dyn Any + Send>);

impl AnyAnswer {
    /// The answer to a request of type `R`.
    ///
    /// # Errors
    /// [`Code::Internal`] if it answers another request.
    pub fn into_answer<R: Request>(self) -> Result<R::Answer, ApiError> {
        let other = |_| ApiError::new(Code::Internal, "the node answered another request");
        self.0.downcast().map(|answer| *answer).map_err(other)
    }
}

/// Answers the requests of the list.
pub trait RequestHandler: Send + Sync + 'static {
    /// Answers one request. The gateway has checked the rights of the caller.
    fn answer(&self, caller: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer>;
}

/// The answer of a node, or a fake of one, that has no such request.
pub fn unsupported<T: Send + 'static>() -> Reply<'static, T> {
    let error = ApiError::new(Code::Unsupported, "this node does not answer such requests");
    std::future::ready(Err(error)).boxed()
}

/// Sends a request with all rights of the node's owner, and waits for its answer.
pub fn call<R: Request>(node: &(impl RequestHandler + ?Sized), request: R) -> Reply<'_, R::Answer> {
    call_as(node, Caller::owner(), request)
}

/// As [`call`], but returns `None` if the node is too old to know the request.
pub fn call_if_supported<R: Request>(
    node: &(impl RequestHandler + ?Sized),
    request: R,
) -> Reply<'_, Option<R::Answer>> {
    async move {
        match call(node, request).await {
            Err(error) if matches!(error.code, Code::NotFound | Code::Unsupported) => Ok(None),
            answer => answer.map(Some),
        }
    }
    .boxed()
}

/// Sends a request for a caller, and waits for its answer.
///
/// # Errors
/// Besides those of the node, [`Code::Unauthorized`] if the caller lacks the right, and the errors
/// of [`Request::check`].
pub fn call_as<R: Request>(
    node: &(impl RequestHandler + ?Sized),
    caller: Caller,
    request: R,
) -> Reply<'_, R::Answer> {
    async move {
        caller.check_request::<R>()?;
        request.check()?;
        node.answer(caller, request.into_any()).await?.into_answer::<R>()
    }
    .boxed()
}

/// The media type and the bytes of an answer.
pub fn encode_answer<R: Request>(answer: &R::Answer) -> Result<(&'static str, Bytes), ApiError> {
    Ok((R::Format::MEDIA, R::Format::encode(answer)?))
}

/// Reads an answer that a node sent, and checks it against the request.
fn decode_answer<R: Request>(request: &R, bytes: Bytes) -> Result<AnyAnswer, ApiError> {
    let answer = R::Format::decode(bytes)?;
    request.check_answer(&answer)?;
    Ok(AnyAnswer(Box::new(answer)))
}
