//! Reads request bodies, streamed or whole, with a limit on how long the client may be silent.

use crate::error_response::ErrorResponse;
use api::{ApiError, Code};
use axum::{
    body::{Body, BodyDataStream, Bytes},
    extract::Request,
    http::header,
};
use bytes::BytesMut;
use futures::{StreamExt, stream};
use std::time::Duration;

/// A request body that arrives in chunks.
pub(crate) struct BodyChunks {
    body: BodyDataStream,
    idle_timeout: Duration,
}

impl BodyChunks {
    pub(crate) fn new(body: Body, idle_timeout: Duration) -> Self {
        Self { body: body.into_data_stream(), idle_timeout }
    }

    /// A body with these bytes, and then what has not arrived yet.
    pub(crate) fn into_body(self, first: Option<Bytes>) -> Body {
        Body::from_stream(stream::iter(first.map(Ok)).chain(self.body))
    }

    /// The next chunk; `None` at the end of the body.
    ///
    /// # Errors
    /// The reason why the rest of the body will not arrive.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, String> {
        let chunk = tokio::time::timeout(self.idle_timeout, self.body.next()).await;
        let chunk = chunk.map_err(|_| "no data arrived for too long")?;
        chunk.transpose().map_err(|error| error.to_string())
    }
}

/// Reads a whole request body of at most `limit_bytes`. The idle timeout applies to each pause, so
/// that every request gets an answer, but a slow client can finish.
pub(crate) async fn read_whole(
    request: Request,
    limit_bytes: usize,
    idle_timeout: Duration,
) -> Result<Bytes, ErrorResponse> {
    let length = request.headers().get(header::CONTENT_LENGTH);
    let length = length.and_then(|text| text.to_str().ok()?.parse::<usize>().ok());
    // Refuses an announced length at once, without waiting for the bytes.
    if length.is_some_and(|bytes| bytes > limit_bytes) {
        return Err(too_large(limit_bytes));
    }
    let mut chunks = BodyChunks::new(request.into_body(), idle_timeout);
    let mut whole = BytesMut::new();
    while let Some(chunk) = chunks.next().await.map_err(|why| cut(&why))? {
        if whole.len() + chunk.len() > limit_bytes {
            return Err(too_large(limit_bytes));
        }
        whole.extend_from_slice(&chunk);
    }
    Ok(whole.freeze())
}

/// The content type of a request in lower case, without its parameters. Empty if it has none.
pub(crate) fn media_type(request: &Request) -> String {
    let media = request.headers().get(header::CONTENT_TYPE);
    let media = media.and_then(|text| text.to_str().ok()).unwrap_or_default();
    media.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

fn too_large(limit_bytes: usize) -> ErrorResponse {
    let message = format!("a request has at most {limit_bytes} bytes here");
    ErrorResponse(ApiError::new(Code::TooLarge, message))
}

fn cut(reason: &str) -> ErrorResponse {
    let message = format!("the request stopped in the middle: {reason}");
    ErrorResponse(ApiError::new(Code::Cut, message).next("send it again; nothing was done"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    const IDLE: Duration = Duration::from_secs(60);

    /// A request whose body comes in `pieces` of one byte, with pauses before each.
    fn slow(pieces: usize, pause: Duration) -> Request {
        let pieces = stream::iter(0..pieces).then(move |_| async move {
            sleep(pause).await;
            Ok::<_, std::io::Error>(Bytes::from_static(b"x"))
        });
        Request::new(Body::from_stream(pieces))
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_pause_ends_a_request_not_its_whole_time() {
        let read = |request| read_whole(request, 100, IDLE);
        let whole = read(slow(20, IDLE / 2)).await;
        assert!(whole.is_ok_and(|bytes| bytes.len() == 20));
        let stalled = read(slow(2, IDLE * 2)).await;
        assert!(stalled.is_err_and(|error| error.0.code == Code::Cut));
    }
}
