//! Passes a box's requests about keys to the cluster of its owner, which decides what it may do.

use super::{
    http::{self, Body},
    life::PreparedInstance,
};
use crate::{
    keys::{KeyRequest, REQUEST_BYTES},
    wire::REQUEST_TIMEOUT,
};
use api::{ApiError, Code};
use concurrency::lock;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{Request, Response, StatusCode, body::Incoming};
use node_core::errors::internal;
use serde_json::{Value, json};
use tokio::time::timeout;

pub(super) const KEYS_PATH: &str = "/v1/kv/";

impl PreparedInstance {
    /// A failure has `error`, like every failure of this API, and the fields of the node's own API.
    pub(super) async fn answer_about_keys(&self, request: Request<Incoming>) -> Response<Body> {
        match self.pass_to_leader(request).await {
            Ok(answer) => http::json(StatusCode::OK, &answer),
            Err(ApiError { code, message, next }) => http::json(
                gateway::http_status(code),
                &json!({ "error": message, "code": code, "message": message, "next": next }),
            ),
        }
    }

    async fn pass_to_leader(&self, request: Request<Incoming>) -> Result<Value, ApiError> {
        let (head, body) = request.into_parts();
        let method = head.method.to_string();
        let path = head.uri.path().strip_prefix(KEYS_PATH).unwrap_or_default().to_string();
        let query = head.uri.query().unwrap_or_default().to_string();
        let too_large = || {
            let message = format!("a box's request may have {} KiB", REQUEST_BYTES >> 10);
            ApiError::new(Code::TooLarge, message).next("write less at once")
        };
        let head_bytes = method.len() + path.len() + query.len();
        let room = REQUEST_BYTES.checked_sub(head_bytes).ok_or_else(too_large)?;
        let body = match timeout(REQUEST_TIMEOUT, Limited::new(body, room).collect()).await {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) if error.is::<LengthLimitError>() => return Err(too_large()),
            _ => return Err(ApiError::new(Code::Malformed, "the request's body is incomplete")),
        };
        let leader =
            lock(&self.services.host.table).homes.get(&self.hosted.home).map(|it| it.leader);
        let leader = leader.ok_or_else(|| {
            ApiError::new(Code::Unavailable, "the host has lost contact with the owner's cluster")
        })?;
        let service = self.hosted.assignment().name.clone();
        let request = KeyRequest { service, instance: self.hosted.id, method, path, query, body };
        let is_write = request.method == "POST" && !request.path.starts_with("locks");
        let (services, node) = (self.services.clone(), self.node.clone());
        let answer = async move { services.ask_for_keys(&node, leader, &request).await };
        // A write keeps its turn at the quota even if the box disconnects.
        if is_write { tokio::spawn(answer).await.map_err(internal)? } else { answer.await }
    }
}
