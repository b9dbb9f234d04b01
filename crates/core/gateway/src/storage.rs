//! REST handlers for uploads, and for the maintenance of the store.

use crate::{
    body::{BodyChunks, read_whole},
    handlers::{ApiState, HandlerResult, events_response, malformed},
};
use api::{
    ApiError, Code, path,
    request::{Caller, Format, Json, Scope},
};
use axum::{
    Extension,
    body::Body,
    extract::{Request, State},
    http::header,
    response::IntoResponse,
};
use futures::{StreamExt, stream};
use objects::{Block, car};

pub(crate) async fn put(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    body: Body,
) -> HandlerResult {
    let state = state.open_to_guests(&caller, Scope::Command)?;
    let car_body = CarBody {
        body: BodyChunks::new(body, state.idle_timeout),
        // The store checks every block against its CID.
        reader: car::Reader::unchecked(),
    };
    let blocks = stream::unfold(Some(car_body), |car_body| async move {
        let mut car_body = car_body?;
        match car_body.next().await {
            Ok(Some(block)) => Some((Ok((block.cid, block.bytes)), Some(car_body))),
            Ok(None) => match car_body.reader.finish() {
                Ok(()) => None,
                Err(error) => Some((Err(unreadable(error)), None)),
            },
            Err(error) => Some((Err(error), None)),
        }
    });
    let received = state.api.put(blocks.boxed()).await?;
    Ok(([(header::CONTENT_TYPE, path::JSON)], Json::encode(&received)?).into_response())
}

/// The CAR stream in a request body.
struct CarBody {
    body: BodyChunks,
    reader: car::Reader,
}

impl CarBody {
    async fn next(&mut self) -> Result<Option<Block>, ApiError> {
        loop {
            match self.reader.next_part().map_err(unreadable)? {
                Some(car::Part::Block(block)) => return Ok(Some(block)),
                Some(car::Part::Roots(_)) => continue,
                None => {}
            }
            match self.body.next().await.map_err(|why| cut(&why))? {
                Some(bytes) => self.reader.push(&bytes),
                None => return Ok(None),
            }
        }
    }
}

fn cut(reason: &str) -> ApiError {
    let message = format!("the blocks stopped in the middle: {reason}");
    ApiError::new(Code::Cut, message).next("send them again; what is here already is kept")
}

fn unreadable(error: objects::Error) -> ApiError {
    match error {
        objects::Error::Mismatch(_) => ApiError::new(Code::ContentMismatch, error.to_string()),
        other => malformed(other),
    }
}

pub(crate) async fn maintain(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> HandlerResult {
    caller.check(Scope::Submit)?;
    let body = read_whole(request, path::REQUEST_BYTES, state.idle_timeout).await?;
    let task = api::request::read_json(&body)?;
    Ok(events_response(state.api.maintain(task).await?))
}
