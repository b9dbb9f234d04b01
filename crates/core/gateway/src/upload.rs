//! REST handler that stores a file as it is: it splits the body into blocks.

use crate::{
    body::BodyChunks,
    handlers::{ApiState, HandlerResult, malformed},
};
use api::{
    ApiError, Blocks, Code, Reply, StoredFile, path,
    request::{Caller, Format, Json, Scope},
};
use axum::{
    Extension,
    body::Body,
    extract::{Path, State, rejection::PathRejection},
    http::header,
    response::IntoResponse,
};
use concurrency::lock;
use futures::{StreamExt, TryStreamExt, stream};
use objects::{Block, FileBuilder, FileRoot};
use std::sync::{Arc, Mutex};

pub(crate) async fn file(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    body: Body,
) -> HandlerResult {
    let state = state.open_to_guests(&caller, Scope::Command)?;
    let answer = Json::encode(&store(&state, body, |_| {}).await?)?;
    Ok(([(header::CONTENT_TYPE, path::JSON)], answer).into_response())
}

pub(crate) async fn private_file(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    upload: Result<Path<String>, PathRejection>,
    body: Body,
) -> HandlerResult {
    caller.check(Scope::Submit)?;
    let Path(upload) = upload.map_err(|rejection| malformed(rejection.body_text()))?;
    let stored = cut(&state, body, |blocks| state.api.put_private(upload, blocks)).await?;
    Ok(([(header::CONTENT_TYPE, path::JSON)], Json::encode(&stored)?).into_response())
}

/// Stores a body as a file, and shows each of its pieces to `see`.
pub(crate) async fn store(
    state: &ApiState,
    body: Body,
    see: impl Fn(&[u8]) + Send + 'static,
) -> Result<StoredFile, ApiError> {
    let body = Body::from_stream(body.into_data_stream().inspect_ok(move |piece| see(piece)));
    cut(state, body, |blocks| state.api.put(blocks)).await
}

/// Cuts a body into the blocks of a file, and gives them to `put`.
async fn cut<'a, T>(
    state: &ApiState,
    body: Body,
    put: impl FnOnce(Blocks) -> Reply<'a, T>,
) -> Result<StoredFile, ApiError> {
    let root = Arc::new(Mutex::new(None));
    let upload = Upload {
        body: BodyChunks::new(body, state.idle_timeout),
        builder: FileBuilder::new(),
        root: root.clone(),
    };
    let blocks = stream::unfold(Some(upload), |upload| async move {
        let mut upload = upload?;
        match upload.next().await {
            Ok(Some(blocks)) => Some((blocks.into_iter().map(Ok).collect(), Some(upload))),
            Ok(None) => Some((upload.finish().into_iter().map(Ok).collect(), None)),
            Err(error) => Some((vec![Err(error)], None)),
        }
    });
    let blocks = blocks.flat_map(|blocks: Vec<Result<Block, ApiError>>| stream::iter(blocks));
    let blocks = blocks.map(|block| block.map(|block| (block.cid, block.bytes)));
    put(blocks.boxed()).await?;
    let root = lock(&root).take();
    let FileRoot { cid, size_bytes, .. } = root
        .ok_or_else(|| ApiError::new(Code::Internal, "the node stored only a part of the file"))?;
    Ok(StoredFile { cid, size_bytes })
}

/// A file that is being uploaded.
struct Upload {
    body: BodyChunks,
    builder: FileBuilder,
    /// Set when the last block was made.
    root: Arc<Mutex<Option<FileRoot>>>,
}

impl Upload {
    /// The blocks that the next piece of the body completes; `None` at its end.
    async fn next(&mut self) -> Result<Option<Vec<Block>>, ApiError> {
        let piece = self.body.next().await.map_err(|why| {
            let message = format!("the file stopped in the middle: {why}");
            ApiError::new(Code::Cut, message).next("send it again")
        })?;
        let Some(piece) = piece else { return Ok(None) };
        let mut blocks = Vec::new();
        self.builder.push(&piece, &mut blocks);
        Ok(Some(blocks))
    }

    fn finish(self) -> Vec<Block> {
        let mut blocks = Vec::new();
        let root = self.builder.finish(&mut blocks);
        *lock(&self.root) = Some(root);
        blocks
    }
}
