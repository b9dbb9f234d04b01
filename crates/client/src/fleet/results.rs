//! The directory with the receipt of a command, and the outputs of its devices.
//!
//! Each device has a directory with `stdout`, `stderr` and `files/`, as far as it has any.

use crate::{
    exit::Exit,
    failure::Failure,
    job::{content::Content, fetch, layout::RECEIPT, upload},
    text, whole_file,
};
use api::NodeApi;
use identity::PublicKey;
use objects::Codec;
use offline::devices::files_of;
use protocol::{
    Genesis, JobId,
    fleet::{CommandReceipt, CommandReport, ProvenDevice},
    limits,
};
use std::{collections::BTreeMap, fs, io, path::Path};

/// Small files that are fetched together.
const GROUP_FILES: usize = 64;

/// Checks that a directory is new or empty, or has the results of `job`.
pub fn check_directory(dir: &Path, job: Option<JobId>) -> Result<(), Failure> {
    let is_empty = match fs::read_dir(dir) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => true,
        Err(error) => return Err(Failure::file(dir, &error)),
    };
    let job_in_dir = || {
        let bytes = whole_file::read_bounded(&dir.join(RECEIPT), limits::RECEIPT_BYTES as u64);
        Some(CommandReceipt::decode(&bytes.ok()?).ok()?.verify(None).ok()?.job)
    };
    if is_empty || (job.is_some() && job_in_dir() == job) {
        return Ok(());
    }
    Err(Failure::usage(format!("{} has other files", text::path(dir)))
        .next("each command needs a new or empty directory; name one with: -o DIR"))
}

/// Gets the receipt with the records so far, and verifies it.
pub async fn fetch_receipt(
    node: &impl NodeApi,
    genesis: &Genesis,
    job: JobId,
) -> Result<(bytes::Bytes, CommandReport), Failure> {
    let bytes = node.receipt(job).await?;
    let wrong = |reason: String| Failure::new(Exit::Unverified, format!("the receipt: {reason}"));
    let report = CommandReceipt::decode(&bytes).and_then(|it| it.verify(Some(genesis.network())));
    let report = report.map_err(|error| wrong(error.to_string()))?;
    if report.job == job {
        Ok((bytes, report))
    } else {
        Err(wrong("it belongs to another job".into()))
    }
}

/// Writes the receipt, and the outputs that are not there yet. Returns the devices whose outputs
/// are incomplete, with the reasons.
pub async fn store(
    node: &impl NodeApi,
    genesis: &Genesis,
    job: JobId,
    dir: &Path,
) -> Result<BTreeMap<PublicKey, String>, Failure> {
    check_directory(dir, Some(job))?;
    let (receipt, report) = fetch_receipt(node, genesis, job).await?;
    fs::create_dir_all(dir).map_err(|error| Failure::file(dir, &error))?;
    let path = dir.join(RECEIPT);
    whole_file::write_over(&path, &receipt).map_err(|error| Failure::file(&path, &error))?;
    let away = || "the node could not fetch it".to_string();
    let lacks_list = |it: &&ProvenDevice| {
        it.files.is_empty() && it.record.as_ref().is_some_and(|(_, record)| record.files.is_some())
    };
    let mut incomplete: BTreeMap<_, _> =
        report.devices.iter().filter(lacks_list).map(|it| (it.device, away())).collect();
    let mut files = files_of(&report);
    files.retain(|file| {
        let found = Content::File(dir.join(&file.path)).compute_cids();
        !found.is_ok_and(|found| found.root.cid == file.cid)
    });
    let missing = upload::missing_of(files.iter().map(|file| file.cid).collect(), node).await?;
    let (files, absent): (Vec<_>, Vec<_>) = files.iter().partition(|it| !missing.contains(&it.cid));
    incomplete.extend(absent.iter().map(|file| (file.device, away())));
    for group in files.chunks(GROUP_FILES) {
        let small = group.iter().map(|file| file.cid).filter(|cid| cid.codec() == Codec::Raw);
        let blocks = fetch::together(node, small.collect()).await;
        for file in group {
            let content = match blocks.get(&file.cid) {
                Some(block) => Ok(block.to_vec()),
                None => {
                    fetch::to_memory(node, file.cid, report.order.payload.limits.output_bytes).await
                }
            };
            if let Err(failure) = content.and_then(|content| write(&dir.join(&file.path), &content))
            {
                incomplete.insert(file.device, failure.message);
            }
        }
    }
    Ok(incomplete)
}

/// An existing file has been changed by the user, so it is kept.
fn write(path: &Path, content: &[u8]) -> Result<(), Failure> {
    let made = fs::create_dir_all(disk::parent_dir(path));
    made.and_then(|()| whole_file::write_new(path, content))
        .map_err(|error| Failure::file(path, &error))
}
