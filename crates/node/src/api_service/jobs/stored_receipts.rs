//! Reads the receipts of finished jobs for requests. The last large one stays in memory for a
//! while, because clients ask for its tasks page by page, and verifying it takes long.

use crate::api_service::ApiService;
use api::{ApiError, path};
use concurrency::blocking;
use node_core::errors::internal;
use objects::Cid;
use protocol::{Body, Receipt, Report, port::Sequential};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Mutex;
use work::Summary;

const KEEP_TIME: Duration = Duration::from_secs(60);

/// A receipt with abridged parts, and its report.
type VerifiedReceipt = Arc<(Receipt, Report)>;

#[derive(Clone, Default)]
pub(crate) struct LastReceipt(Arc<Mutex<Option<KeptReceipt>>>);

struct KeptReceipt {
    file: Cid,
    verified: VerifiedReceipt,
    last_use: Instant,
}

impl LastReceipt {
    pub(crate) async fn expire(self) -> anyhow::Result<()> {
        loop {
            tokio::time::sleep(KEEP_TIME).await;
            self.0.lock().await.take_if(|kept| kept.last_use.elapsed() >= KEEP_TIME);
        }
    }
}

impl ApiService {
    pub(crate) async fn verified_receipt(
        &self,
        summary: &Summary,
    ) -> Result<VerifiedReceipt, ApiError> {
        let file = summary.receipt;
        let tasks = summary.settled + summary.covered + summary.unsettled;
        // Nothing of a private job may outlast its removal.
        if tasks as usize <= path::TASKS || summary.private.is_some() {
            let bytes = self.receipt_file(summary).await?;
            return blocking(move || verify(&bytes)).await.map_err(internal)?;
        }
        let mut last = self.last_receipt.0.clone().lock_owned().await;
        if let Some(kept) = last.as_mut().filter(|kept| kept.file == file) {
            kept.last_use = Instant::now();
            return Ok(kept.verified.clone());
        }
        let bytes = self.receipt_file(summary).await?;
        // The thread holds the lock, so its work serves the next request if this client gives up.
        let replace = move || -> Result<VerifiedReceipt, ApiError> {
            *last = None;
            let verified = verify(&bytes)?;
            *last =
                Some(KeptReceipt { file, verified: verified.clone(), last_use: Instant::now() });
            Ok(verified)
        };
        blocking(replace).await.map_err(internal)?
    }

    /// The order, the tables and the outcomes of a finished job.
    pub(crate) async fn receipt_body(&self, summary: &Summary) -> Result<Body, ApiError> {
        let bytes = self.receipt_file(summary).await?;
        let body = blocking(move || Body::decode_without_parts(&bytes)).await.map_err(internal)?;
        body.map_err(internal)
    }
}

fn verify(bytes: &[u8]) -> Result<VerifiedReceipt, ApiError> {
    Receipt::verify_abridged(bytes, |_| None, &Sequential).map(Arc::new).map_err(internal)
}
