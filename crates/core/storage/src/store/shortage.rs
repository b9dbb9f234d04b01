//! Lets a put that finds the store full wait for a collection of garbage. The node runs it, because
//! the store does not know what jobs and buckets need.

use super::{Store, writer::Put};
use concurrency::lock;
use objects::Codec;
use protocol::port::BlobError;
use std::time::Duration;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

/// Peers give up after 15 seconds. The collection goes on without the put.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);
const QUEUE_PUTS: usize = 1_024;

/// A put that waits for room. Dropping it refuses the put.
pub type Shortage = oneshot::Sender<Cleanup>;

/// The result of a collection, for the puts that waited.
#[derive(Clone, Debug, Default)]
pub struct Cleanup {
    pub has_freed: bool,
    /// What fills the store and what its owner can do, for an error message.
    pub contents: String,
}

impl Store {
    /// From now on, puts that find no room wait for an answer from this receiver.
    pub fn shortages(&self) -> mpsc::Receiver<Shortage> {
        let (sender, receiver) = mpsc::channel(QUEUE_PUTS);
        *lock(&self.0.shared.shortages) = Some(sender);
        receiver
    }

    pub(super) async fn write(&self, put: Put) -> Result<(), BlobError> {
        let blobs = put.blobs.clone();
        let mut result = self.write_or_evict(put).await;
        if !matches!(
            result,
            Err(BlobError::Quota { .. } | BlobError::Full { .. } | BlobError::NoRoom(_))
        ) {
            return result;
        }
        // A collection first writes the indexes of buckets, and must not wait for itself.
        if blobs.iter().all(|blob| blob.cid.codec() == Codec::DagCbor) {
            return result;
        }
        let Some(Cleanup { has_freed, contents }) = self.await_cleanup().await else {
            return result;
        };
        if has_freed {
            result = self.write_or_evict(Put { blobs, small: Vec::new() }).await;
        }
        result.map_err(|error| match error {
            BlobError::Quota { .. } | BlobError::Full { .. } => {
                BlobError::StillFull { cause: Box::new(error), contents }
            }
            other => other,
        })
    }

    /// As a put of this size, which writes nothing.
    pub(super) async fn await_room(&self, new_bytes: u64) -> Result<(), BlobError> {
        let failed = |error: crate::Error| BlobError::Io(error.to_string());
        // Tiers make room as the blobs arrive.
        if self.tiering().is_some()
            || self.status().await.map_err(failed)?.check_room(new_bytes).is_ok()
        {
            return Ok(());
        }
        self.await_cleanup().await;
        self.status().await.map_err(failed)?.check_room(new_bytes)
    }

    async fn await_cleanup(&self) -> Option<Cleanup> {
        let (shortage, cleanup) = oneshot::channel();
        lock(&self.0.shared.shortages).as_ref()?.try_send(shortage).ok()?;
        timeout(CLEANUP_TIMEOUT, cleanup).await.ok()?.ok()
    }
}
