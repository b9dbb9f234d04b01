//! Reads a submitted job from a request body: finds out whether it is JSON, and decodes frames.

use crate::body::{BodyChunks, media_type};
use api::{
    ApiError, Code, Submission,
    frame::{Frame, FrameError, FrameReader},
    path,
};
use axum::{body::Body, extract::Request};
use bytes::Bytes;
use futures::{StreamExt, stream};
use objects::Cid;
use std::time::Duration;

/// How a client sends a job.
#[expect(clippy::large_enum_variant, reason = "it lives for one call")]
pub(crate) enum SubmissionForm {
    Json(Request),
    Frames(Body),
}

/// Finds out how the client sends a job. If the content type does not say it, like the one that
/// curl sends with `-d`, the first byte decides: a frame that began like JSON would have over 160
/// MiB.
pub(crate) async fn form(
    request: Request,
    idle_timeout: Duration,
) -> Result<SubmissionForm, ApiError> {
    match media_type(&request).as_str() {
        path::JSON => return Ok(SubmissionForm::Json(request)),
        path::FRAMES => return Ok(SubmissionForm::Frames(request.into_body())),
        _ => {}
    }
    let (head, body) = request.into_parts();
    let mut chunks = BodyChunks::new(body, idle_timeout);
    let mut first = chunks.next().await.map_err(|reason| cut(&reason))?;
    while first.as_ref().is_some_and(Bytes::is_empty) {
        first = chunks.next().await.map_err(|reason| cut(&reason))?;
    }
    let is_json =
        first.as_ref().is_some_and(|bytes| matches!(bytes[0], b'{' | b' ' | b'\r' | b'\n'));
    let body = chunks.into_body(first);
    Ok(match is_json {
        true => SubmissionForm::Json(Request::from_parts(head, body)),
        false => SubmissionForm::Frames(body),
    })
}

/// The frames in a request body.
struct SubmissionFrames {
    body: BodyChunks,
    reader: FrameReader,
}

impl SubmissionFrames {
    async fn next(&mut self) -> Result<Frame, ApiError> {
        loop {
            if let Some(frame) = self.reader.frame().map_err(unreadable)? {
                return Ok(frame);
            }
            if !self.fill().await? {
                self.reader.finish().map_err(unreadable)?;
                return Err(unreadable(FrameError::Order));
            }
        }
    }

    /// Reads the next chunk of the body; returns false at its end.
    async fn fill(&mut self) -> Result<bool, ApiError> {
        match self.body.next().await.map_err(|reason| cut(&reason))? {
            Some(bytes) => self.reader.push(&bytes),
            None => return Ok(false),
        }
        Ok(true)
    }

    /// Checks that nothing follows the last frame.
    async fn end(&mut self) -> Result<(), ApiError> {
        loop {
            if self.reader.frame().map_err(unreadable)?.is_some() {
                return Err(unreadable(FrameError::Order));
            }
            if !self.fill().await? {
                return Ok(());
            }
        }
    }

    async fn next_blob(&mut self) -> Result<Option<(Cid, Bytes)>, ApiError> {
        match self.next().await? {
            Frame::Blob(cid, bytes) => Ok(Some((cid, bytes))),
            Frame::End => self.end().await.map(|()| None),
            Frame::Order(_) | Frame::After(_) => Err(unreadable(FrameError::Order)),
        }
    }
}

/// Reads the order and the jobs it depends on. The blobs are read later, as the node consumes them.
pub(crate) async fn read(body: Body, idle_timeout: Duration) -> Result<Submission, ApiError> {
    let reader = FrameReader::default();
    let mut frames = SubmissionFrames { body: BodyChunks::new(body, idle_timeout), reader };
    let (after, first) = match frames.next().await? {
        Frame::After(jobs) => (jobs, frames.next().await?),
        first => (Vec::new(), first),
    };
    let Frame::Order(order) = first else { return Err(unreadable(FrameError::Order)) };
    let blobs = stream::unfold(Some(frames), |frames| async move {
        let mut frames = frames?;
        match frames.next_blob().await {
            Ok(Some(blob)) => Some((Ok(blob), Some(frames))),
            Ok(None) => None,
            Err(error) => Some((Err(error), None)),
        }
    });
    Ok(Submission { order: *order, after, blobs: blobs.boxed() })
}

fn cut(reason: &str) -> ApiError {
    ApiError::new(Code::Cut, format!("the submission stopped in the middle: {reason}"))
        .next("submit again; nothing was admitted")
}

fn unreadable(error: FrameError) -> ApiError {
    match error {
        FrameError::Cut => cut("its end is missing"),
        FrameError::Length(_) => ApiError::new(Code::TooLarge, error.to_string()),
        other => ApiError::new(Code::Malformed, other.to_string()),
    }
}
