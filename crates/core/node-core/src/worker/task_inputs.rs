//! Fetches the inputs of a task, and decides which of them go into memory. The program reads the
//! others from the store.

use super::{
    common_files::CommonFiles,
    shared_inputs::{FileSet, SharedFiles, large_files},
    task_sources::Sources,
};
use crate::engine_settings::{kernel_fingerprint, script_fingerprint};
use bytes::Bytes;
use objects::{Cid, Codec};
use protocol::{Input, Job, NoResult, SizeCaps, TaskSpec, limits};
use std::sync::Arc;

/// Memory for the inputs that tasks do not share, in KiB. Tasks wait until there is room for
/// theirs; a task that needs more than all of it is refused.
pub(super) const INPUT_MEMORY_KIB: u32 = 2 << 20;
/// How much of its inputs a task gets in memory if it can read in place.
const OWN_MEMORY_BYTES: u64 = 16 << 20;
/// The same for the large inputs that all tasks of a job share.
const SHARED_MEMORY_BYTES: u64 = 128 << 20;

#[derive(Default)]
pub(super) struct FetchedInputs {
    pub(super) in_memory: Vec<Input>,
    /// Those of `in_memory` that are read once for all tasks.
    pub(super) shared: FileSet,
    /// The memory for the others, and for stdin.
    pub(super) own_kib: u32,
    pub(super) stored: Vec<Input>,
    pub(super) common: Arc<CommonFiles>,
    pub(super) stored_stdin: Option<(Cid, u64)>,
}

/// Boxes and the commands to devices get all their files in memory.
pub(super) fn reads_in_place(job: &Job) -> bool {
    SizeCaps::of(job.kind, true) == SizeCaps::LARGE
}

/// Fetches the inputs of a task into the store. None of them is in memory yet, so slow peers do not
/// block the memory of other tasks.
pub(super) async fn fetch_inputs(
    job: &Job,
    caps: SizeCaps,
    common: &Arc<CommonFiles>,
    row: &TaskSpec,
    from: Sources<'_>,
) -> Result<FetchedInputs, NoResult> {
    check_sizes(job, caps, common, row, 0)?;
    let mut inputs = FetchedInputs {
        shared: shared_files(job, &common.others),
        common: common.clone(),
        ..FetchedInputs::default()
    };
    let room_bytes = if reads_in_place(job) { OWN_MEMORY_BYTES } else { u64::MAX };
    let mut own_bytes = 0;
    for input in row.inputs.iter().chain(&common.others) {
        if inputs.shared.contains(&(input.cid, input.size_bytes)) {
            inputs.in_memory.push(input.clone());
        } else if own_bytes + input.size_bytes <= room_bytes {
            own_bytes += input.size_bytes;
            inputs.in_memory.push(input.clone());
        } else {
            inputs.stored.push(input.clone());
        }
    }
    let roots = first_blocks(row.inputs.iter().chain(&common.others), row.stdin);
    from.fetch_first_blocks(&roots).await?;
    let mut files = sized_roots(&inputs.in_memory);
    // Reading these into memory checks their sizes.
    files.retain(|(root, _)| has_many_blocks(root));
    files.extend(sized_roots(&inputs.stored));
    from.fetch_files(&files).await?;
    common.fetch_stored(from).await?;
    match row.stdin {
        Some(root) if has_many_blocks(&root) => {
            let size_bytes = from.fetch_file(root, caps.file_bytes).await?;
            check_sizes(job, caps, common, row, size_bytes)?;
            if own_bytes + size_bytes <= room_bytes {
                own_bytes += size_bytes;
            } else {
                inputs.stored_stdin = Some((root, size_bytes));
            }
        }
        Some(_) => own_bytes += limits::BLOB_BYTES as u64,
        None => {}
    }
    inputs.own_kib = kib_of(own_bytes, INPUT_MEMORY_KIB)?;
    Ok(inputs)
}

/// Reads inputs into memory. One whose size differs from that in the task table is refused, because
/// memory was reserved by the size in the table.
pub(super) async fn read_inputs(
    files: &[Input],
    shared: &SharedFiles,
    from: Sources<'_>,
) -> Result<Vec<(String, Bytes)>, NoResult> {
    let mut inputs = Vec::with_capacity(files.len());
    for input in files {
        let bytes = match shared.get(&input.cid) {
            Some(bytes) => bytes,
            None => from.read_file(input.cid, input.size_bytes).await?,
        };
        if bytes.len() as u64 != input.size_bytes {
            tracing::info!(root = %input.cid, claimed = input.size_bytes, bytes = bytes.len(),
                "refused an input whose size differs from the one in the job");
            return Err(NoResult::Refused);
        }
        inputs.push((input.name.clone(), bytes));
    }
    Ok(inputs)
}

/// Every node must accept the same tasks, or validators could not rule on them.
fn check_sizes(
    job: &Job,
    caps: SizeCaps,
    common: &CommonFiles,
    row: &TaskSpec,
    stdin_bytes: u64,
) -> Result<(), NoResult> {
    let sizes = || row.inputs.iter().map(|input| input.size_bytes);
    let total_bytes = sizes().fold(common.total_bytes, u64::saturating_add);
    let largest_bytes = sizes().fold(common.largest_bytes, u64::max);
    if largest_bytes > caps.file_bytes || total_bytes > caps.input_bytes {
        tracing::info!(total_bytes, largest_bytes, "refused a task whose inputs are too large");
        return Err(NoResult::Refused);
    }
    if caps == SizeCaps::IN_MEMORY {
        // In the engines without kernels, shared inputs count towards the limit of a task.
        let has_kernels = job.engine == kernel_fingerprint() || job.engine == script_fingerprint();
        let shared_bytes = if has_kernels { common.shareable_bytes } else { 0 };
        kib_of(total_bytes - shared_bytes + stdin_bytes, INPUT_MEMORY_KIB)?;
    }
    Ok(())
}

/// The inputs that the tasks of a job read into memory only once.
fn shared_files(job: &Job, common: &[Input]) -> FileSet {
    let mut files = large_files(common);
    if files.is_empty() || job.kind.names_devices() || job.kind.is_linux_or_image() {
        return FileSet::new();
    }
    // Kernels read all weights of a model for each token.
    let needs_all = !reads_in_place(job) || job.engine == kernel_fingerprint();
    let mut room_bytes = if needs_all { limits::TASK_INPUT_BYTES } else { SHARED_MEMORY_BYTES };
    files.retain(|&(_, size_bytes)| {
        let fits = size_bytes <= room_bytes.min(limits::FILE_BYTES);
        if fits {
            room_bytes -= size_bytes;
        }
        fits
    });
    files
}

/// Whether a file consists of more than one block.
pub(super) fn has_many_blocks(root: &Cid) -> bool {
    root.codec() != Codec::Raw
}

pub(super) fn sized_roots(inputs: &[Input]) -> Vec<(Cid, u64)> {
    inputs.iter().map(|input| (input.cid, input.size_bytes)).collect()
}

/// The first block of each file, with its size, or 0 if the table does not tell it.
pub(super) fn first_blocks<'a>(
    inputs: impl IntoIterator<Item = &'a Input>,
    stdin: Option<Cid>,
) -> Vec<(Cid, u64)> {
    let inputs = inputs.into_iter().map(|input| match has_many_blocks(&input.cid) {
        true => (input.cid, 0),
        false => (input.cid, input.size_bytes),
    });
    inputs.chain(stdin.map(|root| (root, 0))).collect()
}

/// Converts a size to KiB; refuses a size above `limit_kib`.
pub(super) fn kib_of(size_bytes: u64, limit_kib: u32) -> Result<u32, NoResult> {
    let kib = u32::try_from(size_bytes / 1024 + 1).ok().filter(|kib| *kib <= limit_kib);
    kib.ok_or_else(|| {
        tracing::info!(
            size_bytes,
            "refused a task that needs more memory than the node reserves for tasks"
        );
        NoResult::Refused
    })
}
