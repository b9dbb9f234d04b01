//! Fetches the inputs of a task, and works out how much memory they need.

use super::{
    shared_inputs::{FileSet, large_files},
    task_sources::{MAX_FILE_BYTES, Sources},
};
use crate::engine_settings::{kernel_fingerprint, script_fingerprint};
use futures::future::try_join_all;
use objects::{Cid, Codec};
use protocol::{Job, NoResult, TaskSpec, TaskTable, limits};

/// Memory for the inputs that tasks do not share, in KiB. Tasks wait until there is room for
/// theirs; a task that needs more than all of it is refused.
pub(super) const INPUT_MEMORY_KIB: u32 = 2 << 20;
/// Files of one task that are fetched at the same time.
const FILES_AT_ONCE: usize = 16;

pub(super) struct FetchedInputs {
    pub(super) shared: FileSet,
    /// The memory for the other inputs.
    pub(super) own_kib: u32,
}

/// Fetches the inputs of a task into the store. None of them is in memory yet, so slow peers do not
/// block the memory of other tasks.
pub(super) async fn fetch_inputs(
    job: &Job,
    table: &TaskTable,
    spec: &TaskSpec,
    from: Sources<'_>,
) -> Result<FetchedInputs, NoResult> {
    let shared = shared_files(job, table, spec)?;
    let mut files: Vec<_> = spec.inputs.iter().map(|input| (input.cid, input.size_bytes)).collect();
    let own = files.iter().filter(|file| !shared.contains(*file));
    let own_bytes = own.map(|(_, size_bytes)| *size_bytes).fold(0, u64::saturating_add);
    // In the engines without kernels, shared inputs count towards the limit of a task.
    let has_kernels = job.engine == kernel_fingerprint() || job.engine == script_fingerprint();
    let counted_bytes = if has_kernels { own_bytes } else { input_bytes(spec) };
    kib_of(counted_bytes, INPUT_MEMORY_KIB)?;
    from.fetch_first_blocks(&first_blocks(spec)).await?;
    files.retain(|(root, _)| has_many_blocks(root));
    for files in files.chunks(FILES_AT_ONCE) {
        try_join_all(files.iter().map(|&(root, size_bytes)| from.fetch_file(root, size_bytes)))
            .await?;
    }
    let stdin_bytes = match spec.stdin {
        Some(root) if has_many_blocks(&root) => from.fetch_file(root, MAX_FILE_BYTES).await?,
        Some(_) => limits::BLOB_BYTES as u64,
        None => 0,
    };
    kib_of(counted_bytes + stdin_bytes, INPUT_MEMORY_KIB)?;
    let own_kib = kib_of(own_bytes + stdin_bytes, INPUT_MEMORY_KIB)?;
    Ok(FetchedInputs { shared, own_kib })
}

/// The inputs that the tasks of a job read only once. Every node that has a job's engine must accept
/// the same tasks, or validators could not rule on them.
fn shared_files(job: &Job, table: &TaskTable, spec: &TaskSpec) -> Result<FileSet, NoResult> {
    let files = large_files(&table.common().inputs);
    if files.is_empty() || job.kind.names_devices() {
        return Ok(FileSet::new());
    }
    kib_of(input_bytes(spec), (limits::TASK_INPUT_BYTES / 1024) as u32).map(|_| files)
}

fn input_bytes(spec: &TaskSpec) -> u64 {
    spec.inputs.iter().map(|input| input.size_bytes).fold(0, u64::saturating_add)
}

/// Whether a file consists of more than one block.
pub(super) fn has_many_blocks(root: &Cid) -> bool {
    root.codec() != Codec::Raw
}

/// The first block of each file of a task, with its size, or 0 if the table does not tell it.
pub(super) fn first_blocks(spec: &TaskSpec) -> Vec<(Cid, u64)> {
    let inputs = spec.inputs.iter().map(|input| match has_many_blocks(&input.cid) {
        true => (input.cid, 0),
        false => (input.cid, input.size_bytes),
    });
    inputs.chain(spec.stdin.map(|root| (root, 0))).collect()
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
