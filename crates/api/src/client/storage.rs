//! Implements [`StorageApi`] for a remote node.

use super::{Body, Client, Connect, collect, event_stream, json, malformed_answer};
use crate::{
    ApiError, Blocks, Code, MaintenanceEvents, MaintenanceTask, Progress, Received, Reply,
    StorageApi, path,
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future, stream};
use objects::car;

impl<C: Connect> StorageApi for Client<C> {
    fn put(&self, blocks: Blocks) -> Reply<'_, Received> {
        let head = stream::once(future::ready(Ok(Bytes::from(car::header(&[])))));
        let sections = blocks.flat_map(|block| {
            let pieces = match block {
                // The content of the block is not copied.
                Ok((cid, bytes)) => vec![Ok(car::section_head(cid, bytes.len()).into()), Ok(bytes)],
                Err(error) => vec![Err(error)],
            };
            stream::iter(pieces)
        });
        let body = Body::Stream(head.chain(sections).boxed());
        async move {
            let response = self.send("POST", path::PUT_PATH.into(), path::CAR, body).await?;
            json(&collect(response.body, path::REQUEST_BYTES).await?)
        }
        .boxed()
    }

    fn maintain(&self, task: MaintenanceTask) -> Reply<'_, MaintenanceEvents> {
        async move {
            let body = Body::Whole(serde_json::to_vec(&task).map_err(malformed_answer)?.into());
            let response = self.send("POST", path::CHORES_PATH.into(), path::JSON, body).await?;
            let is_last = |progress: &Progress| matches!(progress, Progress::Done(_));
            Ok(event_stream(response.body, is_last, cut))
        }
        .boxed()
    }
}

fn cut() -> ApiError {
    ApiError::new(Code::Cut, "the node stopped answering before this was done")
        .next("run it again; the work done so far is kept")
}
