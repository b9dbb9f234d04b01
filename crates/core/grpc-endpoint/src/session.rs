//! One authenticated call. It implements the services by sending requests to the REST API.

use crate::{Chunks, Rest, RestRequest, error::status};
use api::{
    ApiError, Code, event_line, path,
    request::{Format, HttpRequest, Request},
};
use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use protocol::port::Events;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::sync::Arc;
use tonic::{Response, Status};

pub(crate) type RpcResult<T> = Result<Response<T>, Status>;
/// The answer of a call that sends a stream.
pub(crate) type Messages<T> = Events<Result<T, Status>>;

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) rest: Arc<dyn Rest>,
    /// The maximum size of a message from the client.
    pub(crate) message_bytes: usize,
}

impl Session {
    /// Sends a request of the list, and decodes its answer.
    pub(crate) async fn call<R: Request>(&self, request: R) -> Result<R::Answer, Status> {
        let body = self.send(request).await?;
        let bytes = collect(body, path::ANSWER_BYTES).await.map_err(status)?;
        <R::Format as Format<R::Answer>>::decode(bytes).map_err(status)
    }

    /// Sends a request of the list, and gives the body of its answer.
    pub(crate) async fn send<R: Request>(&self, request: R) -> Result<Chunks, Status> {
        let HttpRequest { method, path, body } = HttpRequest::encode(&request).map_err(status)?;
        drop(request);
        let request = RestRequest { method, path, range: None, body: whole(body) };
        self.rest.send(request).await.map_err(status)
    }

    pub(crate) async fn get(&self, path: String, range: Option<String>) -> Result<Chunks, Status> {
        let request = RestRequest { method: "GET", path, range, body: stream::empty().boxed() };
        self.rest.send(request).await.map_err(status)
    }
}

pub(crate) fn whole(body: Bytes) -> Chunks {
    stream::iter([Ok(body)]).boxed()
}

pub(crate) async fn collect(mut body: Chunks, limit_bytes: usize) -> Result<Bytes, ApiError> {
    let mut all = BytesMut::new();
    while let Some(chunk) = body.try_next().await? {
        if all.len() + chunk.len() > limit_bytes {
            let message = format!("the answer has more than {limit_bytes} bytes");
            return Err(ApiError::new(Code::TooLarge, message));
        }
        all.extend_from_slice(&chunk);
    }
    Ok(all.freeze())
}

/// Decodes the objects of an event stream or of a JSON list, each as soon as it is complete.
pub(crate) fn objects<T: DeserializeOwned + Send + 'static>(body: Chunks) -> Messages<T> {
    let objects =
        stream::try_unfold((body, BytesMut::new()), |(mut body, mut buffer)| async move {
            let Some(object) = next_object(&mut body, &mut buffer).await? else { return Ok(None) };
            Ok::<_, ApiError>(Some((event_line::decode(&object)?, (body, buffer))))
        });
    objects.map_err(status).boxed()
}

async fn next_object(body: &mut Chunks, buffer: &mut BytesMut) -> Result<Option<Bytes>, ApiError> {
    loop {
        // Only brackets, commas and line feeds stand between the objects.
        let start = buffer.iter().position(|byte| *byte == b'{').unwrap_or(buffer.len());
        buffer.advance(start);
        if let Some(length) = object_length(buffer)? {
            return Ok(Some(buffer.split_to(length).freeze()));
        }
        match body.try_next().await? {
            Some(chunk) => buffer.extend_from_slice(&chunk),
            None if buffer.is_empty() => return Ok(None),
            None => return Err(ApiError::new(Code::Cut, "the answer stopped in the middle")),
        }
    }
}

/// The length of the JSON object with which these bytes begin, if it is complete.
fn object_length(bytes: &[u8]) -> Result<Option<usize>, ApiError> {
    let mut values = serde_json::Deserializer::from_slice(bytes).into_iter::<IgnoredAny>();
    match values.next() {
        Some(Ok(_)) => Ok(Some(values.byte_offset())),
        Some(Err(error)) if !error.is_eof() => {
            Err(ApiError::new(Code::Internal, error.to_string()))
        }
        _ => Ok(None),
    }
}
