//! Sends the results and the receipt of a finished job as one tar file, block by block.

use super::requests::{FoundJob, not_finished};
use crate::api_service::ApiService;
use api::{ApiError, ArchiveBytes};
use bytes::Bytes;
use client::{
    job::layout::{self, ResultFile},
    model::saved_inputs::{saved_files, saved_in},
    text,
};
use futures::{StreamExt, TryStreamExt, stream};
use node_core::{errors::internal, private::PrivateStore};
use objects::{Cid, Codec, FileWalker};
use protocol::{JobId, TaskTable, Time, port::Blobs};
use std::{
    future::ready,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A tar file consists of records of this size, and ends with two empty ones.
const RECORD_BYTES: usize = 512;
const LOOKUPS_AT_ONCE: usize = 4_096;

struct ResultsArchive {
    service: Arc<ApiService>,
    private: Option<Arc<PrivateStore>>,
    /// The only entry at the top.
    directory: PathBuf,
    finished: Time,
}

pub(crate) async fn open(service: Arc<ApiService>, job: JobId) -> Result<ArchiveBytes, ApiError> {
    let FoundJob::Finished(summary) = service.find_job(job).await? else {
        return Err(not_finished(&job));
    };
    let receipt_bytes = service.receipt_file(&summary).await?;
    // This also checks the paths of the outputs.
    let (receipt, _) = &*service.verified_receipt(&summary).await?;
    let private = service.home().private_store(job).await?;
    let directory = PathBuf::from(format!("job-{}", text::short_id(job)));
    let archive =
        Arc::new(ResultsArchive { service, private, directory, finished: summary.finished });

    let mut files = layout::files_in(&receipt.body);
    files.extend(archive.model_inputs(&receipt.body.table).await?);
    archive.check_available(&files).await?;
    let has_page = files.iter().any(|file| file.path.starts_with(layout::PAGE));
    let page = (!has_page).then(|| (layout::PAGE, Bytes::from(client::page::html())));
    let mut first = Vec::new();
    for (name, bytes) in [(layout::RECEIPT, receipt_bytes)].into_iter().chain(page) {
        let size_bytes = bytes.len() as u64;
        first.extend([archive.header(Path::new(name), size_bytes)?, bytes, padding(size_bytes)]);
    }
    let first = stream::iter(first).map(Ok::<_, ApiError>);
    let files = stream::iter(files);
    let files = files.then(move |file| archive.clone().entry(file)).try_flatten();
    let end = stream::iter([Ok(Bytes::from(vec![0; 2 * RECORD_BYTES]))]);
    let chunks = first.chain(files).chain(end).try_filter(|chunk| ready(!chunk.is_empty()));
    let log = move |error: &ApiError| tracing::info!(%job, %error, "a download was cut off");
    Ok(chunks.inspect_err(log).boxed())
}

impl ResultsArchive {
    /// Fails if a file is gone, as those of a removed flow are. Later, an error can only cut the
    /// download off.
    async fn check_available(&self, files: &[ResultFile]) -> Result<(), ApiError> {
        for files in files.chunks(LOOKUPS_AT_ONCE) {
            let cids = files.iter().map(|file| file.cid).collect();
            let stored = self.service.home().store.has(cids).await.map_err(internal)?;
            for (file, is_stored) in files.iter().zip(stored) {
                if !is_stored {
                    self.next_piece(&mut FileWalker::new(file.cid, u64::MAX)).await?;
                }
            }
        }
        Ok(())
    }

    /// The prompts and options of a model's job, unless garbage collection has freed them.
    async fn model_inputs(&self, table: &TaskTable) -> Result<Vec<ResultFile>, ApiError> {
        let inputs = saved_files(table);
        let cids: Vec<_> = inputs.iter().map(|(_, cid)| *cid).collect();
        let stored = self.service.home().store.has(cids).await.map_err(internal)?;
        let mut files = Vec::new();
        for ((name, cid), is_stored) in inputs.into_iter().zip(stored) {
            let is_private = table.private().is_some_and(|terms| !terms.public.contains(&cid));
            if is_stored || is_private {
                let path = saved_in(Path::new("")).join(name);
                files.push(ResultFile { path, cid, former_path: None });
            }
        }
        Ok(files)
    }

    /// The header, the content and the padding of one file.
    async fn entry(self: Arc<Self>, file: ResultFile) -> Result<ArchiveBytes, ApiError> {
        // The first block has the size.
        let mut walker = FileWalker::new(file.cid, u64::MAX);
        let first = self.next_piece(&mut walker).await?.unwrap_or_default();
        let size_bytes = walker.size_bytes().unwrap_or(0);
        let start = stream::iter([self.header(&file.path, size_bytes), Ok(first)]);
        let rest = stream::try_unfold((self, walker), |(archive, mut walker)| async move {
            let piece = archive.next_piece(&mut walker).await?;
            Ok::<_, ApiError>(piece.map(|piece| (piece, (archive, walker))))
        });
        Ok(start.chain(rest).chain(stream::iter([Ok(padding(size_bytes))])).boxed())
    }

    async fn next_piece(&self, walker: &mut FileWalker) -> Result<Option<Bytes>, ApiError> {
        let Some(cid) = walker.wanted() else { return Ok(None) };
        let block = match cid == Cid::of(Codec::Raw, b"") {
            true => Bytes::new(),
            false => self.service.block_of(self.private.as_deref(), cid).await?,
        };
        walker.give(cid, block).map(Some).map_err(internal)
    }

    fn header(&self, path: &Path, size_bytes: u64) -> Result<Bytes, ApiError> {
        tar_header(&self.directory.join(path), size_bytes, self.finished).map_err(internal)
    }
}

/// The records before the content of a file. A long path takes more than one.
fn tar_header(path: &Path, size_bytes: u64, time: Time) -> io::Result<Bytes> {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Regular);
    header.set_size(size_bytes);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(time.0 / 1_000);
    let mut builder = tar::Builder::new(Vec::<u8>::new());
    builder.append_data(&mut header, path, io::empty())?;
    Ok(Bytes::from(std::mem::take(builder.get_mut())))
}

fn padding(size_bytes: u64) -> Bytes {
    let missing = size_bytes.next_multiple_of(RECORD_BYTES as u64) - size_bytes;
    Bytes::from(vec![0; missing as usize])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_paths_and_all_sizes_can_be_read_back() -> io::Result<()> {
        let long = format!("{}/b.csv", "é".repeat(120));
        let files = [("empty", 0), (long.as_str(), 513), ("whole", 512)];
        let mut bytes = Vec::new();
        for (path, size_bytes) in files {
            bytes.extend(tar_header(Path::new(path), size_bytes, Time(1_000))?);
            bytes.resize(bytes.len() + size_bytes as usize, b'x');
            bytes.extend(padding(size_bytes));
        }
        let (mut archive, mut found) = (tar::Archive::new(bytes.as_slice()), Vec::new());
        for entry in archive.entries()? {
            let entry = entry?;
            found.push((entry.path()?.into_owned(), entry.size()));
        }
        assert_eq!(found, files.map(|(path, size_bytes)| (PathBuf::from(path), size_bytes)));
        Ok(())
    }
}
