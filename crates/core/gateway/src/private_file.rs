//! Sends a file of a private job block by block, because it may be larger than the memory.

use crate::{
    files::acquire_permit,
    handlers::{ApiState, HandlerResult, malformed, respond},
};
use api::{
    ApiError, Code, NodeApi, path,
    request::{
        Caller, call_as,
        list::{GetPrivateBlocks, GetPrivateFile},
    },
};
use axum::{
    Extension,
    body::{Body, Bytes},
    extract::{Path, State},
    http::header,
    response::IntoResponse,
};
use futures::{StreamExt, TryStreamExt, stream};
use objects::{Cid, Codec, FileWalker};
use protocol::{JobId, limits};
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

struct PrivateFile {
    api: Arc<dyn NodeApi>,
    caller: Caller,
    job: JobId,
    walker: FileWalker,
    _permit: OwnedSemaphorePermit,
}

pub(crate) async fn send(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    Path((job, cid)): Path<(String, String)>,
) -> HandlerResult {
    caller.check_request::<GetPrivateFile>()?;
    let job: JobId = job.parse().map_err(malformed)?;
    let cid: Cid = cid.parse().map_err(malformed)?;
    if cid.codec() != Codec::DagPb {
        return respond(&state, caller, GetPrivateFile { job, cid }).await;
    }
    let walker = FileWalker::new(cid, limits::LARGE_INPUT_BYTES);
    let mut file =
        PrivateFile { _permit: acquire_permit(&state)?, api: state.api, caller, job, walker };
    let first = file.next_piece().await?;
    let head = [
        (header::CONTENT_TYPE, path::BYTES.to_string()),
        (header::CONTENT_LENGTH, file.walker.size_bytes().unwrap_or(0).to_string()),
    ];
    let rest = stream::try_unfold(file, |mut file| async move {
        let piece = file.next_piece().await?;
        Ok::<_, ApiError>(piece.map(|piece| (piece, file)))
    });
    let pieces = stream::iter(first.map(Ok::<_, ApiError>)).chain(rest);
    Ok((head, Body::from_stream(pieces.map_err(|error| error.message))).into_response())
}

impl PrivateFile {
    async fn next_piece(&mut self) -> Result<Option<Bytes>, ApiError> {
        let Some(cid) = self.walker.wanted() else { return Ok(None) };
        let request = GetPrivateBlocks { job: self.job, cids: vec![cid] };
        let mut blocks = call_as(&*self.api, self.caller.clone(), request).await?;
        let piece = self.walker.give(cid, blocks.pop().unwrap_or_default());
        piece.map(Some).map_err(|error| ApiError::new(Code::Refused, error.to_string()))
    }
}
