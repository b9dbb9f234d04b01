//! Collects the signed rounds of a fit for its receipt.

use crate::commands::dataset::stats::FIT_RECEIPT;
use bytes::Bytes;
use client::{Failure, machine, verify::QuestionCheck};
use identity::Digest;
use protocol::datasets::{
    receipt::QuestionReceipt,
    training::{FitRecord, FitSettings},
};
use std::{fs, mem::discriminant, path::Path};

/// Beyond this, the receipt starts again from the current model.
const MAX_RECORDED_BYTES: usize = 512 << 20;

pub(super) struct Recorder {
    nonce: Digest,
    settings: FitSettings,
    /// The model of the first of `receipts`.
    model: Bytes,
    receipts: Vec<Bytes>,
    size_bytes: usize,
}

impl Recorder {
    pub(super) fn new(settings: FitSettings) -> Result<Self, Failure> {
        let nonce = machine::nonce()?;
        Ok(Self { nonce, settings, model: Bytes::new(), receipts: Vec::new(), size_bytes: 0 })
    }

    pub(super) fn fit_id(&self) -> Digest {
        self.settings.fit_id(self.nonce)
    }

    pub(super) fn rounds(&self) -> usize {
        self.receipts.len()
    }

    /// Adds a round whose total has gone into the result.
    pub(super) fn add(&mut self, model: Bytes, receipt: Option<Bytes>) {
        if receipt.is_none() || self.receipts.is_empty() || self.size_bytes > MAX_RECORDED_BYTES {
            self.receipts.clear();
            self.size_bytes = 0;
            self.model = model;
        }
        self.size_bytes += receipt.as_ref().map_or(0, Bytes::len);
        self.receipts.extend(receipt);
    }

    /// The content of the fit's receipt, unless the last round has none.
    pub(super) fn receipt(&self) -> Result<Option<Vec<u8>>, Failure> {
        let Some((last, earlier)) = self.receipts.split_last() else { return Ok(None) };
        let mut receipt = QuestionReceipt::decode(last).map_err(Failure::internal)?;
        receipt.fit = Some(FitRecord {
            nonce: self.nonce,
            settings: self.settings.clone(),
            model: self.model.clone(),
            earlier_rounds: earlier.to_vec(),
        });
        Ok(Some(receipt.encode()))
    }

    /// Removes the receipt of the result that this fit replaces. A receipt of other files stays.
    pub(super) fn remove_outdated(&self, dir: &Path) -> Result<(), Failure> {
        let is_alike = |fit: FitRecord| discriminant(&fit.settings) == discriminant(&self.settings);
        for path in [dir, &dir.join(FIT_RECEIPT)].into_iter().filter_map(QuestionCheck::find) {
            let failed = |error: std::io::Error| Failure::file(&path, &error);
            let earlier = QuestionReceipt::decode(&fs::read(&path).map_err(failed)?);
            if earlier.is_ok_and(|receipt| receipt.fit.is_some_and(is_alike)) {
                fs::remove_file(&path).map_err(failed)?;
            }
        }
        Ok(())
    }
}
