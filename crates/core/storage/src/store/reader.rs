//! Reads blobs on the reading threads.

use super::{
    index::IndexError,
    pack::{IntegrityCheck, Location},
    shared::StoreState,
    status::status,
};
use crate::Error;
use bytes::Bytes;
use objects::Cid;
use protocol::{StoreStats, port::BlobError};
use std::sync::Arc;
use tokio::sync::oneshot;

/// How often a read is repeated if the blob was moved in the meantime.
const MAX_TRIES: usize = 8;

type Reply<T> = oneshot::Sender<Result<T, BlobError>>;

/// A request to a reading thread. The caller may be gone when it is answered.
pub(super) enum ReadRequest {
    Get(Cid, Reply<Option<Bytes>>),
    GetSome(GetSome, Reply<Vec<Option<Bytes>>>),
    Has(Vec<Cid>, Reply<Vec<bool>>),
    Status(oneshot::Sender<Result<StoreStats, Error>>),
    /// Any other query, which sends its own answer.
    Other(Box<dyn FnOnce(&StoreState) + Send>),
}

/// Asks for the first of some blobs, as many as fit `limit_bytes`.
pub(super) struct GetSome {
    pub(super) cids: Vec<Cid>,
    pub(super) limit_bytes: usize,
    pub(super) check: IntegrityCheck,
}

pub(super) struct Reader {
    pub(super) shared: Arc<StoreState>,
}

impl Reader {
    pub(super) fn answer(&self, read: ReadRequest) {
        match read {
            ReadRequest::Get(cid, reply) => drop(reply.send(get(&self.shared, cid))),
            ReadRequest::GetSome(some, reply) => drop(reply.send(self.get_some(&some))),
            ReadRequest::Has(cids, reply) => drop(reply.send(self.has(&cids))),
            ReadRequest::Status(reply) => drop(reply.send(status(&self.shared))),
            ReadRequest::Other(run) => run(&self.shared),
        }
    }

    fn get_some(&self, some: &GetSome) -> Result<Vec<Option<Bytes>>, BlobError> {
        let GetSome { cids, limit_bytes, check } = some;
        let places = self.shared.index.find(cids).map_err(IndexError::into_blob_error)?;
        let (mut found, mut size_bytes) = (Vec::with_capacity(cids.len()), 0);
        for (cid, at) in cids.iter().zip(places) {
            let blob = match at.map(|at| read(&self.shared, *cid, at, *check)) {
                None | Some(Err(BlobError::Corrupt(_))) => None,
                Some(read) => read?,
            };
            size_bytes += blob.as_ref().map_or(0, Bytes::len);
            if size_bytes > *limit_bytes && !found.is_empty() {
                break;
            }
            found.push(blob);
        }
        Ok(found)
    }

    fn has(&self, cids: &[Cid]) -> Result<Vec<bool>, BlobError> {
        let found = self.shared.index.find(cids).map_err(IndexError::into_blob_error)?;
        Ok(found.iter().map(Option::is_some).collect())
    }
}

pub(super) fn get(shared: &StoreState, cid: Cid) -> Result<Option<Bytes>, BlobError> {
    match find(shared, cid)? {
        Some(at) => read(shared, cid, at, IntegrityCheck::Cid),
        None => Ok(None),
    }
}

fn find(shared: &StoreState, cid: Cid) -> Result<Option<Location>, BlobError> {
    Ok(shared.index.find(&[cid]).map_err(IndexError::into_blob_error)?[0])
}

/// Reads a blob that was at this location a moment ago.
fn read(
    shared: &StoreState,
    cid: Cid,
    mut at: Location,
    check: IntegrityCheck,
) -> Result<Option<Bytes>, BlobError> {
    for _ in 0..MAX_TRIES {
        let found = shared.packs.blob(&cid, at, check);
        let found =
            found.map_err(|error| BlobError::Io(format!("reading {cid} failed: {error}")))?;
        if let Some(bytes) = found {
            return Ok(Some(bytes));
        }
        // Compaction may have moved the blob before the file was opened.
        match find(shared, cid)? {
            Some(now) if now == at => break,
            Some(now) => at = now,
            None => return Ok(None),
        }
    }
    mark_damaged(shared, cid, at)?;
    Err(BlobError::Corrupt(cid))
}

/// Marks a blob as damaged, unless it has another location by now. Returns whether it did.
pub(super) fn mark_damaged(shared: &StoreState, cid: Cid, at: Location) -> Result<bool, BlobError> {
    let is_out = shared.index.mark_damaged(&cid, at).map_err(IndexError::into_blob_error)?;
    if is_out {
        tracing::warn!(%cid, pack = at.pack, offset = at.offset, "a blob is damaged");
        shared.recent.forget([cid].iter());
    }
    Ok(is_out)
}
