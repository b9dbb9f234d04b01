//! Reads the file with the receipts of witnesses or labs.

use super::original::OriginalJob;
use crate::{Exit, Failure, job::layout, text, whole_file};
use api::{
    NodeApi,
    request::{call_if_supported, list::ProveValidators},
};
use protocol::{ReceiptError, Witnesses, limits};
use std::path::{Path, PathBuf};

/// The file with the receipts of those who repeat these jobs.
pub(super) fn path_for(originals: &[OriginalJob], dir: &Path) -> PathBuf {
    match OriginalJob::are_for_labs(originals) {
        true => layout::labs_file(dir),
        false => dir.join(Witnesses::FILE_NAME),
    }
}

/// The proof of who the validators are now, without receipts.
pub(super) async fn prove_validators(node: &impl NodeApi) -> Result<Witnesses, Failure> {
    let proof = call_if_supported(node, ProveValidators {}).await?;
    let proof = proof.ok_or_else(|| {
        Failure::new(Exit::Refused, "your node is too old for witnesses")
            .next("stop it with 'polity down', and start it with this version")
    })?;
    Witnesses::decode(&proof).map_err(unverified)
}

pub(super) fn read_if_present(path: &Path) -> Result<Option<Vec<u8>>, Failure> {
    let read = whole_file::read_bounded(path, limits::RECEIPT_BYTES as u64);
    disk::if_present(read).map_err(|error| Failure::file(path, &error))
}

pub(super) fn unusable(path: &Path, error: &ReceiptError) -> Failure {
    unverified(format!("{}: {error}", text::path(path)))
        .next("move that file away, or name a copy of the results in another place")
}

pub(super) fn unverified(error: impl ToString) -> Failure {
    Failure::new(Exit::Unverified, error.to_string())
}
