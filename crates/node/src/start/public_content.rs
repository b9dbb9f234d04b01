//! The view of a node that the IPFS gateway gets. Its visitors are anonymous, so they can cause
//! downloads only from shared tiers.

use api::{
    ApiError, ClusterApi, Code, NodeApi, Reply, StorageApi,
    request::{AnyAnswer, AnyRequest, Caller, RequestHandler},
};
use bytes::Bytes;
use futures::FutureExt;
use node_core::errors::blob_error;
use objects::Cid;
use std::sync::Arc;
use storage::{BlockState, Store};

pub(super) struct PublicContent {
    pub(super) node: Arc<dyn NodeApi>,
    pub(super) store: Store,
}

impl PublicContent {
    async fn read(&self, cid: Cid) -> Result<Bytes, ApiError> {
        let Some(tiering) = self.store.tiering() else { return self.node.blob(cid).await };
        let states = self.store.states(vec![cid]).await.map_err(blob_error)?;
        if !states.iter().any(BlockState::is_cold) {
            return self.node.blob(cid).await;
        }
        // A tier's own message would show its address.
        let refused = || {
            let message = format!("{cid} is in a colder tier, from which its owner must recall it");
            ApiError::new(Code::ObjectUnavailable, message)
        };
        let permitted = tiering.permitted(None, states).await;
        tiering.recall(permitted).pop().ok_or_else(refused)?.await.map_err(|_| refused())
    }
}

impl RequestHandler for PublicContent {
    fn answer(&self, caller: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        self.node.answer(caller, request)
    }
}

impl NodeApi for PublicContent {
    fn blob(&self, cid: Cid) -> Reply<'_, Bytes> {
        self.read(cid).boxed()
    }
}

impl StorageApi for PublicContent {}

impl ClusterApi for PublicContent {}
