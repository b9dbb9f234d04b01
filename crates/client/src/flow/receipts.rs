//! Writes the receipts of a flow's orders to files.

use crate::{
    exit::Exit,
    failure::Failure,
    job::fetch,
    text,
    verify::{NetworkPins, verify_receipt},
    whole_file,
};
use api::{Code, FlowOrderInfo, NodeApi};
use protocol::{Report, limits::RECEIPT_BYTES};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Verifies the receipt of an order, and writes it to `dir` under the order's id. `None` if the
/// order has no receipt yet.
///
/// # Errors
/// If the receipt cannot be fetched or written, or does not verify.
pub async fn write(
    node: &impl NodeApi,
    order: &FlowOrderInfo,
    pins: &NetworkPins,
    dir: &Path,
) -> Result<Option<PathBuf>, Failure> {
    Ok(write_with_report(node, order, pins, dir).await?.map(|(path, _)| path))
}

/// As [`write()`], and returns the content of the receipt too.
///
/// # Errors
/// As [`write()`].
pub async fn write_with_report(
    node: &impl NodeApi,
    order: &FlowOrderInfo,
    pins: &NetworkPins,
    dir: &Path,
) -> Result<Option<(PathBuf, Report)>, Failure> {
    let Some(cid) = order.receipt else { return Ok(None) };
    let bytes = match node.receipt(order.job).await {
        // A node forgets old jobs, but it may still store their receipts.
        Err(error) if error.code == Code::NotFound => {
            fetch::to_memory(node, cid, RECEIPT_BYTES as u64).await?.into()
        }
        bytes => bytes?,
    };
    let wrong = |reason: String| {
        let order = text::short_id(order.job);
        Failure::new(Exit::Unverified, format!("the receipt of order {order}: {reason}"))
    };
    let (_, report, _) = verify_receipt(&bytes, pins).map_err(|error| wrong(error.to_string()))?;
    if report.job != order.job {
        return Err(wrong(format!("it belongs to another order, {}", report.job)));
    }
    fs::create_dir_all(dir).map_err(|error| Failure::file(dir, &error))?;
    let path = dir.join(format!("{}.polity", order.job));
    whole_file::write_over(&path, &bytes).map_err(|error| Failure::file(&path, &error))?;
    Ok(Some((path, report)))
}
