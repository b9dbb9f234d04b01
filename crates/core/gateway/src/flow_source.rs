//! Takes lines for a source of a flow: as a request in JSON, or as the body itself.

use crate::{
    body::{media_type, read_whole},
    handlers::{ApiState, HandlerResult, malformed, respond},
};
use api::{
    ApiError, path,
    request::{Caller, HttpRequest, Request, list::AppendLines},
};
use axum::{
    Extension,
    extract::{
        self, Path, Query, State,
        rejection::{PathRejection, QueryRejection},
    },
};
use bytes::Bytes;
use data_encoding::BASE64;
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Options {
    #[serde(default)]
    end: bool,
}

/// Only the content type tells the two forms apart, because lines are often JSON themselves.
pub(crate) async fn append(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    names: Result<Path<(String, String)>, PathRejection>,
    options: Result<Query<Options>, QueryRejection>,
    request: extract::Request,
) -> HandlerResult {
    caller.check(AppendLines::SCOPE)?;
    let Path((flow, source)) = names.map_err(|rejection| malformed(rejection.body_text()))?;
    let Query(Options { end }) = options.map_err(|rejection| malformed(rejection.body_text()))?;
    let is_json = media_type(&request) == path::JSON;
    let body = read_whole(request, AppendLines::BODY_BYTES, state.idle_timeout).await?;
    let lines = if is_json { from_json(flow, source, &body)? } else { plain(flow, source, body) };
    respond(&state, caller, AppendLines { end: end || lines.end, ..lines }).await
}

fn from_json(flow: String, source: String, body: &[u8]) -> Result<AppendLines, ApiError> {
    let names = vec![("flow".into(), flow), ("source".into(), source)];
    HttpRequest::decode(names, "", body).map_err(|error| {
        error.next("if the body itself has the lines, send it with: Content-Type: text/plain")
    })
}

fn plain(flow: String, source: String, body: Bytes) -> AppendLines {
    let (text, base64) = match String::from_utf8(body.into()) {
        Ok(text) => (text, None),
        Err(error) => (String::new(), Some(BASE64.encode(error.as_bytes()))),
    };
    AppendLines { flow, source, text, base64, sequence: None, end: false }
}
