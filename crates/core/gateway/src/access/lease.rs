//! Ties an answer or a tunnel to the grant of its caller, because both outlive their handler.

use api::{ApiError, GrantToken, NodeApi, event_line, path};
use axum::{
    body::{Body, Bytes, HttpBody},
    http::header,
    response::Response,
};
use futures::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use hyper::body::{Frame, SizeHint};
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::sync::OwnedSemaphorePermit;

/// A request of a grant's holder. It counts as under way until the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Lease {
    ended: Shared<BoxFuture<'static, ApiError>>,
    _permit: Arc<OwnedSemaphorePermit>,
}

impl Lease {
    pub(super) fn new(
        api: Arc<dyn NodeApi>,
        token: GrantToken,
        permit: OwnedSemaphorePermit,
    ) -> Self {
        let ended = async move { api.token_ended(token).await };
        Self { ended: ended.boxed().shared(), _permit: Arc::new(permit) }
    }

    /// Runs `work` until it is done or the grant ends.
    pub(crate) async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, ApiError> {
        tokio::select! {
            biased;
            reason = self.ended.clone() => Err(reason),
            done = work => Ok(done),
        }
    }

    /// Makes the body of an answer end with the grant.
    pub(super) fn bind(self, response: Response) -> Response {
        let media = response.headers().get(header::CONTENT_TYPE);
        let has_events = media.is_some_and(|media| media == path::NDJSON);
        response.map(|body| Body::new(LeasedBody { body, lease: Some(self), has_events }))
    }
}

struct LeasedBody {
    body: Body,
    /// `None` once the grant has ended.
    lease: Option<Lease>,
    /// A stream of events gets the reason as its last line. Any other body is cut off.
    has_events: bool,
}

impl HttpBody for LeasedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some(lease) = &mut self.lease else { return Poll::Ready(None) };
        let Poll::Ready(reason) = lease.ended.poll_unpin(context) else {
            return Pin::new(&mut self.body).poll_frame(context);
        };
        self.lease = None;
        Poll::Ready(Some(match self.has_events {
            true => Ok(Frame::data(event_line::encode::<()>(&Err(reason)).into())),
            false => Err(axum::Error::new(reason)),
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
