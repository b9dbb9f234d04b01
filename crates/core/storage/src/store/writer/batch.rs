//! Records that are written with one sync.

use super::super::{
    pack::{Location, Tail},
    pin::PinKey,
    prepared_blob::{PreparedBlob, RecordBuffer},
    record::{Control, IndexUpdate, Position, TOUCH_CIDS},
};
use crate::frame::Framing;
use bytes::Bytes;
use objects::Cid;
use protocol::port::BlobError;
use std::collections::HashSet;

/// Sends the result to one caller.
type Answer = Box<dyn FnOnce(Result<(), BlobError>) + Send>;

/// Records that will be appended to a pack.
pub(super) struct Batch {
    tail: Tail,
    framing: Framing,
    pub(super) parts: RecordBuffer,
    pub(super) rows: Vec<IndexUpdate>,
    /// CIDs of the blobs in the batch.
    pub(super) names: HashSet<Cid>,
    /// Keys of the pins that the batch changes.
    pub(super) pins: HashSet<PinKey>,
    /// Blobs that were put again. The batch gets a record of them.
    touched: Vec<Cid>,
    /// Copies of small blobs for the cache.
    pub(super) small: Vec<(Cid, Bytes)>,
    /// Size of the blobs that are new in the store.
    pub(super) new_bytes: u64,
    answers: Vec<Answer>,
}

impl Batch {
    pub(super) fn new(tail: Tail, framing: Framing) -> Self {
        Self {
            tail,
            framing,
            parts: RecordBuffer::default(),
            rows: Vec::new(),
            names: HashSet::new(),
            pins: HashSet::new(),
            touched: Vec::new(),
            small: Vec::new(),
            new_bytes: 0,
            answers: Vec::new(),
        }
    }

    /// The end of the batch in the pack.
    pub(super) fn end(&self) -> Tail {
        Tail { end: self.tail.end + self.parts.length(), ..self.tail }
    }

    pub(super) fn blob(&mut self, blob: &PreparedBlob) {
        let Tail { pack, end: offset } = self.end();
        self.parts.blob(&self.framing, blob);
        self.rows
            .push(IndexUpdate::Blob(blob.cid, Location { pack, offset, length: blob.length() }));
        self.names.insert(blob.cid);
    }

    pub(super) fn control(&mut self, control: Control) {
        let Tail { pack, end: offset } = self.end();
        self.parts.control(&self.framing, &control.encode());
        self.rows.push(IndexUpdate::of(control, Position { pack, offset }));
    }

    /// Notes that a blob was put again.
    pub(super) fn touch(&mut self, cid: Cid) {
        self.touched.push(cid);
    }

    /// Adds the record of blobs that were put again. Must be called before the batch is written.
    pub(super) fn close(&mut self, at_ms: u64) {
        let touched = std::mem::take(&mut self.touched);
        for cids in touched.chunks(TOUCH_CIDS) {
            self.control(Control::Touch { cids: cids.to_vec(), at_ms });
        }
    }

    /// Whether the batch has no records yet.
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.touched.is_empty()
    }

    /// Adds a caller that gets the result when the batch is durable.
    pub(super) fn on_durable(
        &mut self,
        answer: impl FnOnce(Result<(), BlobError>) + Send + 'static,
    ) {
        self.answers.push(Box::new(answer));
    }

    pub(super) fn answer(self, result: &Result<(), BlobError>) {
        for answer in self.answers {
            answer(result.clone());
        }
    }
}
