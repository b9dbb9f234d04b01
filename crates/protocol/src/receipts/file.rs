//! Reads and writes receipt files: as a whole, or part by part for jobs of any size.

use super::body_hasher::BodyHasher;
use crate::{
    Agreements, Body, Part, Receipt, ReceiptError, Report, Seal, TaskIndex,
    encoding::checksummed_file,
    limits,
    packed::{self, Packer, PartIndex},
    port::{Parallel, Sequential},
};
use identity::{NetworkId, SecretKey, Signed, canonical};
use std::collections::BTreeSet;

const MAGIC: &[u8; 8] = b"POLITYR2";

impl Receipt {
    /// The bytes of the file: magic, canonical bytes without the values that a reader can compute,
    /// SHA-256 of both.
    pub fn encode(&self) -> Vec<u8> {
        checksummed_file::encode_with(MAGIC, |bytes| packed::pack(self, bytes))
    }

    /// Reads a file. [`Self::verify`] checks its content.
    ///
    /// # Errors
    /// [`ReceiptError::Damaged`], or the error of the part that does not decode.
    pub fn decode(bytes: &[u8]) -> Result<Self, ReceiptError> {
        Self::decode_with(bytes, &Sequential)
    }

    /// As [`Self::decode`], with a part of the work in parallel.
    ///
    /// # Errors
    /// [`ReceiptError::Damaged`], or the error of the part that does not decode.
    pub fn decode_with(bytes: &[u8], workers: &dyn Parallel) -> Result<Self, ReceiptError> {
        packed::unpack(content(bytes)?, workers)
    }

    /// Makes all checks of [`Self::decode`] and [`Self::verify`], but holds only a few parts at a
    /// time. `pin` gets the file's network, and returns the one that the reader pins.
    ///
    /// The parts of the result are *abridged*: they have no commitments and reveals, and only the
    /// tasks that were decided, were contested or skipped a node. Keep the file to pass the receipt on.
    ///
    /// # Errors
    /// A check that fails.
    pub fn verify_abridged(
        bytes: &[u8],
        pin: impl FnOnce(NetworkId) -> Option<NetworkId>,
        workers: &dyn Parallel,
    ) -> Result<(Self, Report), ReceiptError> {
        let (receipt, parts) = packed::unpack_abridged(content(bytes)?, workers)?;
        let report = receipt.verify_parts(parts, pin(receipt.body.genesis.network()), workers)?;
        Ok((receipt, report))
    }
}

impl Body {
    /// Reads the order, the tables and the outcomes from a receipt file that the caller trusts.
    ///
    /// # Errors
    /// As [`Receipt::decode`].
    pub fn decode_without_parts(bytes: &[u8]) -> Result<Self, ReceiptError> {
        Ok(packed::unpack_without_parts(content(bytes)?)?.0.body)
    }
}

impl Part {
    /// See [`Receipt::verify_abridged`].
    pub(crate) fn abridge(&mut self, contested: &BTreeSet<TaskIndex>) {
        let Agreements { commits, reveals, tasks, .. } = &mut self.agreements;
        *commits = Vec::new();
        *reveals = Vec::new();
        tasks.retain(|task| {
            task.decided || !task.skipped.is_empty() || contested.contains(&task.task)
        });
        tasks.shrink_to_fit();
    }
}

fn content(file: &[u8]) -> Result<&[u8], ReceiptError> {
    Ok(checksummed_file::content(MAGIC, file, limits::RECEIPT_BYTES)?)
}

/// The first of two passes over the parts of a new receipt. Together they give the same file as
/// [`Receipt::seal`] and [`Receipt::encode`].
#[derive(Default)]
pub struct ReceiptDraft {
    index: PartIndex,
    parts_bytes: u64,
}

impl ReceiptDraft {
    /// Adds the next part, and returns it abridged.
    pub fn add(&mut self, mut part: Part) -> Part {
        self.index.add(&part.agreements);
        self.parts_bytes += canonical::encode(&part).len() as u64;
        part.abridge(&BTreeSet::new());
        part
    }

    /// Begins the second pass. `body` has the parts that [`Self::add`] returned.
    pub fn into_writer(self, body: Body) -> ReceiptWriter {
        let hasher = BodyHasher::new(&body, self.parts_bytes);
        ReceiptWriter { packer: Packer::new(self.index, &body), hasher, body, written: 0 }
    }
}

/// The second pass, after [`ReceiptDraft`].
pub struct ReceiptWriter {
    packer: Packer,
    hasher: BodyHasher,
    body: Body,
    written: usize,
}

impl ReceiptWriter {
    /// The abridged part whose agreements [`Self::add`] expects.
    pub fn next_part(&self) -> Option<&Part> {
        self.body.parts.get(self.written)
    }

    /// # Panics
    /// If there is no next part.
    pub fn add(&mut self, agreements: Agreements) {
        let part = Part { agreements, ..self.body.parts[self.written].clone() };
        self.hasher.add(&canonical::encode(&part));
        self.packer.add(&part);
        self.written += 1;
    }

    /// The bytes of the file, sealed with the home's key.
    ///
    /// # Panics
    /// If a part is missing.
    pub fn seal(self, network: NetworkId, home: &SecretKey) -> Vec<u8> {
        self.finish(network, home).0
    }

    /// As [`Self::seal`], and returns the abridged body too.
    ///
    /// # Panics
    /// If a part is missing.
    pub fn finish(self, network: NetworkId, home: &SecretKey) -> (Vec<u8>, Body) {
        let Self { packer, hasher, body, written } = self;
        assert_eq!(written, body.parts.len(), "both passes have the same parts");
        let seal = Signed::new(Seal { digest: hasher.finish(&body) }, network, home);
        (checksummed_file::encode_with(MAGIC, |bytes| packer.finish(&body, seal, bytes)), body)
    }
}
