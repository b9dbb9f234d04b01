//! REST handler that sends a backup of the node's cluster.

use crate::handlers::{ApiState, HandlerResult};
use api::{
    path,
    request::{Caller, Scope},
};
use axum::{Extension, body::Body, extract::State, http::header, response::IntoResponse};
use futures::TryStreamExt;

pub(crate) async fn backup(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
) -> HandlerResult {
    caller.check(Scope::Manage)?;
    let chunks = state.api.backup().await?.map_err(|error| error.message);
    Ok(([(header::CONTENT_TYPE, path::BYTES)], Body::from_stream(chunks)).into_response())
}
