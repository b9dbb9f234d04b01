//! Finds the access key of a request, and checks its rights before the body is read.

use crate::{
    AccessKey,
    body::{self, BodyMeter},
    lenient_headers::Original,
    node::{ConnectionPool, Node},
    request_checks,
};
use async_trait::async_trait;
use client::{DataDir, connect::Tcp};
use concurrency::lock;
use s3s::{
    S3Result,
    access::{S3Access, S3AccessContext},
    auth::{S3Auth, SecretKey},
    s3_error,
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

#[derive(Clone)]
pub(crate) struct Access {
    data: DataDir,
    pool: Arc<ConnectionPool>,
    /// By the id of their key. Removed keys stay, and are refused.
    nodes: Arc<Mutex<HashMap<String, Arc<Node>>>>,
}

impl Access {
    pub(crate) fn new(data: DataDir, connector: Tcp) -> Self {
        let pool = Arc::new(ConnectionPool::new(data.clone(), connector));
        Self { data, pool, nodes: Arc::default() }
    }

    fn node(&self, id: &str) -> S3Result<Arc<Node>> {
        const LIST: &str = "the endpoint's operator can check with: polity s3 key list";
        if let Some(node) = lock(&self.nodes).get(id) {
            return Ok(node.clone());
        }
        let key = AccessKey::read(&self.data, id)
            .map_err(|_| s3_error!(InternalError, "the access key cannot be read; {LIST}"))?
            .ok_or_else(|| {
                s3_error!(
                    InvalidAccessKeyId,
                    "this machine has no such access key, and each has its own; {LIST}"
                )
            })?;
        let node = Arc::new(Node::new(key, self.pool.clone()));
        Ok(lock(&self.nodes).entry(id.into()).or_insert(node).clone())
    }
}

#[async_trait]
impl S3Auth for Access {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        Ok(self.node(id)?.key.secret.as_str().into())
    }
}

#[async_trait]
impl S3Access for Access {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        let unsigned = || s3_error!(AccessDenied, "sign the request with an access key");
        let original = request.extensions_mut().get::<Original>();
        let verified = original.and_then(|original| original.0.credentials.clone());
        let node = self
            .node(&request.credentials().or(verified.as_ref()).ok_or_else(unsigned)?.access_key)?;
        if node.key.is_deleted(&self.data) {
            return Err(s3_error!(AccessDenied, "this access key was removed; ask for another"));
        }
        if let Some(bucket) = request.s3_path().get_bucket_name() {
            check_bucket(&node, bucket)?;
        }
        if node.key.rights.read_only && !request.method().is_safe() {
            return Err(s3_error!(AccessDenied, "this access key is read-only"));
        }
        request_checks::check_offered(request.s3_op().name(), request.uri(), request.headers())?;
        if !matches!(request.s3_op().name(), "PutObject" | "UploadPart")
            && let Some(bytes) = body::memory_for_xml(request.headers())
            && let Some(meter) = request.extensions_mut().get::<BodyMeter>().cloned()
        {
            meter.hold(node.reserve(bytes).await?);
        }
        request.extensions_mut().insert(node);
        Ok(())
    }
}

/// A grant reads all buckets, so the endpoint narrows it.
pub(crate) fn check_bucket(node: &Node, bucket: &str) -> S3Result<()> {
    if node.key.rights.covers(bucket) {
        return Ok(());
    }
    Err(s3_error!(AccessDenied, "this access key is not for the bucket {bucket}"))
}
