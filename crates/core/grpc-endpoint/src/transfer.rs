//! Bounds the time and memory that the bodies of a call can take.
//!
//! HTTP/2 stops polling the body of a client that does not read, while its connection stays
//! healthy. So a task reads the answer: it notices the deadline, and frees what the call holds.

use crate::{
    Rest,
    deadline::Deadline,
    error::{refusal, status},
};
use api::{ApiError, Code};
use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::{
    HeaderMap,
    body::{Body as HttpBody, Frame},
};
use std::{fmt::Display, sync::Arc, time::Duration};
use tokio::{
    sync::{OwnedSemaphorePermit, mpsc, oneshot},
    time::timeout,
};
use tonic::{Status, body::Body};

/// One HTTP/2 frame. A call that has ended holds at most three of them.
const PIECE_BYTES: usize = 16 << 10;

/// What ends a call early. The call counts against its limits until this is dropped.
pub(crate) struct Ending {
    pub(crate) deadline: Deadline,
    pub(crate) rest: Option<Arc<dyn Rest>>,
    pub(crate) _permit: Option<OwnedSemaphorePermit>,
}

impl Ending {
    pub(crate) async fn grant_ended(&self) -> Status {
        match &self.rest {
            Some(rest) => refusal(rest.ended().await),
            None => std::future::pending().await,
        }
    }
}

/// The body of a request, which fails if the client is silent for too long or cancels. tonic would
/// take a cancelled upload for a complete one.
pub(crate) fn request_body<B>(body: B, silence: Duration) -> Body
where
    B: HttpBody<Data = Bytes, Error: Display> + Send + Unpin + 'static,
{
    let frames = stream::try_unfold(body, move |mut body| async move {
        let reason = match timeout(silence, body.frame()).await {
            Ok(None) => return Ok(None),
            Ok(Some(Ok(frame))) => return Ok(Some((frame, body))),
            Ok(Some(Err(error))) => error.to_string(),
            Err(_) => "no data arrived for too long".into(),
        };
        let message = format!("the request stopped in the middle: {reason}");
        Err(status(ApiError::new(Code::Cut, message).next("send it again")))
    });
    Body::new(StreamBody::new(frames))
}

/// The body of an answer, which always ends with a status.
pub(crate) fn response_body(body: Body, ending: Ending, unread: Duration) -> Body {
    let (sender, mut pieces) = mpsc::channel(1);
    let (finish, finished) = oneshot::channel();
    // The task ends when the returned body is dropped, at the latest.
    tokio::spawn(async move {
        let copied = tokio::select! {
            biased;
            () = sender.closed() => return,
            reason = ending.deadline.exceeded() => Err(reason),
            copied = copy(body, &sender, &ending, unread) => copied,
        };
        drop(ending);
        // The client may have left.
        let _left = finish.send(copied.unwrap_or_else(trailers_of));
    });
    let data = stream::poll_fn(move |context| pieces.poll_recv(context)).map(Frame::data);
    let trailers = stream::once(async move {
        Frame::trailers(finished.await.unwrap_or_else(|_| trailers_of(unfinished())))
    });
    Body::new(StreamBody::new(data.chain(trailers).map(Ok::<_, Status>)))
}

/// Passes the data of an answer on, and returns its trailers.
async fn copy(
    mut body: Body,
    sender: &mpsc::Sender<Bytes>,
    ending: &Ending,
    unread: Duration,
) -> Result<HeaderMap, Status> {
    loop {
        // A frame has whole messages. After half a message, some clients would hide the status.
        let frame = tokio::select! {
            biased;
            reason = ending.grant_ended() => return Err(reason),
            frame = body.frame() => frame.ok_or_else(unfinished)??,
        };
        let data = match frame.into_data() {
            Ok(data) => data,
            Err(frame) => return frame.into_trailers().map_err(|_| unfinished()),
        };
        for piece in data.chunks(PIECE_BYTES) {
            // A slice would keep the whole message in memory.
            let sent = timeout(unread, sender.send(Bytes::copy_from_slice(piece))).await;
            if !matches!(sent, Ok(Ok(()))) {
                let error = ApiError::new(Code::Cut, "the client read nothing for too long");
                return Err(status(error.next("call again, and keep reading")));
            }
        }
    }
}

fn unfinished() -> Status {
    status(ApiError::new(Code::Internal, "the answer ended without a status"))
}

fn trailers_of(status: Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers).expect("the texts of a status are escaped");
    trailers
}
