//! The methods of a store beyond the port `Blobs`: pins, garbage collection, compaction, scrub and
//! status.

use super::{
    CompactOptions, CompactReport, GcOptions, GcReport, MaintenanceRequest, Pin, PinKey,
    ScrubOptions, ScrubProgress, ScrubReport, Store, index::IndexError, reader::ReadRequest,
    scrub::ScrubMode, shared::StoreState, thread_died, writer::Job,
};
use crate::Error;
use objects::Cid;
use protocol::{StoreStats, port::BlobError};
use tokio::sync::oneshot;

/// Maximum number of rows in one answer.
const MAX_PAGE_ROWS: usize = 10_000;

impl Store {
    pub fn config(&self) -> &crate::Config {
        &self.0.shared.config
    }

    /// Adds a pin. After `Ok` the pin survives `kill -9`, loss of power and the loss of the index.
    /// The root must be in the store; whether the blobs below it are there is up to the caller.
    /// Replaces a pin with the same label and root.
    ///
    /// # Errors
    /// [`Error::Missing`] if the root is not in the store, [`Error::Note`], or [`Error::Blob`].
    pub async fn pin(&self, pin: Pin) -> Result<(), Error> {
        pin.check()?;
        let answer = self.0.writer.ask(|reply| Job::Pin(pin, reply)).await;
        answer.unwrap_or_else(|| Ok(thread_died()?))
    }

    /// Removes a pin durably. Returns whether it was there.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn unpin(&self, label: super::Label, root: Cid) -> Result<bool, Error> {
        let key = (label, root);
        let answer = self.0.writer.ask(|reply| Job::Unpin(key, reply)).await;
        Ok(answer.unwrap_or_else(thread_died)?)
    }

    /// Lists pins whose label begins with `prefix` (all for ""), ordered by label and root: those
    /// after `after`, at most `limit` and never more than 10,000.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn pins(
        &self,
        prefix: &str,
        after: Option<PinKey>,
        limit: usize,
    ) -> Result<Vec<Pin>, Error> {
        let prefix = prefix.to_string();
        self.query(move |shared| {
            let rows = shared.index.pins(&prefix, after.as_ref(), limit.min(MAX_PAGE_ROWS));
            Ok(rows.map_err(IndexError::into_blob_error)?.into_iter().map(|row| row.pin).collect())
        })
        .await
    }

    /// Returns which of `cids` are in the store. Those count as put now, so no collection frees
    /// them within its grace time. A client uses this to skip blobs that it need not send.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn touch(&self, cids: Vec<Cid>) -> Result<Vec<bool>, Error> {
        let answer = self.0.writer.ask(|reply| Job::Touch(cids, reply)).await;
        Ok(answer.unwrap_or_else(thread_died)?)
    }

    /// Collects garbage: frees the blobs that no pin and none of `roots` reaches and that were not
    /// put recently. Puts and gets continue in the meantime. Only one collection or compaction runs
    /// at a time. Dropping the future ends it.
    ///
    /// # Errors
    /// [`Error::Marking`] if the pinned blocks do not fit the memory, [`Error::Busy`] if too much
    /// was put in the meantime, or [`Error::Blob`]. Blobs that were freed until then stay freed.
    pub async fn gc(&self, roots: Vec<Cid>, options: GcOptions) -> Result<GcReport, Error> {
        let ask = |reply| MaintenanceRequest::Gc(roots, options, reply);
        self.0.maintenance.ask(ask).await.unwrap_or_else(|| Ok(thread_died()?))
    }

    /// Rewrites packs that contain few live blobs, which frees disk space.
    ///
    /// # Errors
    /// [`Error::Io`] or [`Error::Blob`]. Packs that were finished until then stay rewritten.
    pub async fn compact(&self, options: CompactOptions) -> Result<CompactReport, Error> {
        let ask = |reply| MaintenanceRequest::Compact(options, reply);
        self.0.maintenance.ask(ask).await.unwrap_or_else(|| Ok(thread_died()?))
    }

    /// Reads all packs at a limited rate, from the position where the last scrub stopped to the
    /// end, and marks damaged blobs. Dropping the future ends it and keeps the position.
    ///
    /// # Errors
    /// [`Error::Io`] or [`Error::Blob`].
    pub async fn scrub(&self, options: ScrubOptions) -> Result<ScrubReport, Error> {
        let ask = |reply| MaintenanceRequest::Scrub(ScrubMode::Paced(options), reply);
        self.0.scrub.ask(ask).await.unwrap_or_else(|| Ok(thread_died()?))
    }

    /// Reads all packs at full speed and marks damaged blobs. Calls `progress` on a thread of the
    /// store after every few MiB.
    ///
    /// # Errors
    /// [`Error::Io`] or [`Error::Blob`].
    pub async fn verify(
        &self,
        progress: impl FnMut(ScrubProgress) + Send + 'static,
    ) -> Result<ScrubReport, Error> {
        let ask = |reply| MaintenanceRequest::Scrub(ScrubMode::Whole(Box::new(progress)), reply);
        self.0.scrub.ask(ask).await.unwrap_or_else(|| Ok(thread_died()?))
    }

    /// Lists blobs that were found damaged and did not come back: those after `after`, at most
    /// `limit` and never more than 10,000. Putting such a blob again removes it from the list.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn damaged(&self, after: Option<Cid>, limit: usize) -> Result<Vec<Cid>, Error> {
        self.query(move |shared| {
            let found = shared.index.damaged(after, limit.min(MAX_PAGE_ROWS));
            Ok(found.map_err(IndexError::into_blob_error)?)
        })
        .await
    }

    /// Makes the index durable, so that the next start notices the loss of any record so far.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn checkpoint(&self) -> Result<(), Error> {
        self.query(|shared| {
            Ok(shared.index.set_numbers(&[], true).map_err(IndexError::into_blob_error)?)
        })
        .await
    }

    /// Whether [`Self::damaged`] lists a blob.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn is_damaged(&self, cid: Cid) -> Result<bool, Error> {
        self.query(move |shared| {
            Ok(shared.index.is_damaged(&cid).map_err(IndexError::into_blob_error)?)
        })
        .await
    }

    /// Lists blobs and their sizes, ordered by the bytes of their CIDs: those after `after`, at
    /// most `limit` and never more than 10,000.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn list(&self, after: Option<Cid>, limit: usize) -> Result<Vec<(Cid, u64)>, Error> {
        self.query(move |shared| {
            let rows = shared.index.list(after, limit.min(MAX_PAGE_ROWS));
            let rows = rows.map_err(IndexError::into_blob_error)?;
            Ok(rows.into_iter().map(|(cid, at)| (cid, u64::from(at.length))).collect())
        })
        .await
    }

    /// The sizes of blobs, in the order of `cids`; `None` for blobs that are not in the store.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn sizes(&self, cids: Vec<Cid>) -> Result<Vec<Option<u64>>, Error> {
        let sees_cold = self.sees_cold();
        self.query(move |shared| {
            if sees_cold {
                return Ok(shared.present_sizes(&cids)?);
            }
            let found = shared.index.find(&cids).map_err(IndexError::into_blob_error)?;
            Ok(found.into_iter().map(|at| at.map(|at| u64::from(at.length))).collect())
        })
        .await
    }

    /// Whether the store has each blob, or had it until it was damaged in a pack or in a tier.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn knows(&self, cids: Vec<Cid>) -> Result<Vec<bool>, Error> {
        self.query(move |shared| {
            let is_damaged =
                |cid| shared.index.is_damaged(cid).map_err(IndexError::into_blob_error);
            let mut known = Vec::with_capacity(cids.len());
            for (cid, block) in cids.iter().zip(shared.states(&cids)?) {
                known.push(block.is_hot() || block.is_cold() || is_damaged(cid)?);
            }
            Ok(known)
        })
        .await
    }

    /// The contents and the condition of the store.
    ///
    /// # Errors
    /// [`Error::Io`] or [`Error::Blob`].
    pub async fn status(&self) -> Result<StoreStats, Error> {
        self.0.readers.ask(ReadRequest::Status).await.unwrap_or_else(|| Ok(thread_died()?))
    }

    /// Runs a query on a reading thread.
    pub(super) async fn query<T: Send + 'static>(
        &self,
        run: impl FnOnce(&StoreState) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let ask = |reply: oneshot::Sender<Result<T, Error>>| {
            // The caller may be gone.
            ReadRequest::Other(Box::new(move |shared| drop(reply.send(run(shared)))))
        };
        let thread_died = || Err(Error::Blob(BlobError::Io("a thread of the store died".into())));
        self.0.readers.ask(ask).await.unwrap_or_else(thread_died)
    }
}
