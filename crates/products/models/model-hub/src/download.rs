//! Brings the files of a model into the cache.

use crate::{
    Error, Requirements, Settings, Source,
    cache::{Cache, has_digest, open_to_append},
    remote::{ListedFile, Listing, Remote, network_failure},
    selection::{CONFIG, MAX_COMPANION_BYTES, select},
};
use reqwest::StatusCode;
use serde_json::Value;
use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
};

/// Requests for one file. A broken request is repeated only if it brought data.
const MAX_ATTEMPTS: usize = 50;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Download {
    /// The folder in the cache, or the `.gguf` or `.onnx` file in it.
    pub path: PathBuf,
    pub commit: String,
    /// Whether the hub was not asked or not reached, so that it may have a later commit.
    pub is_offline: bool,
}

/// Downloads the files that the cache lacks, and checks all files. `on_progress` gets the bytes
/// that are there, and those of all files. Blocks its thread while it hashes and writes.
///
/// # Errors
/// Why the model is unavailable or unsuitable. The next call resumes an unfinished download.
pub async fn download(
    settings: &Settings,
    source: &Source,
    requirements: Requirements<'_>,
    on_progress: &dyn Fn(u64, u64),
) -> Result<Download, Error> {
    let cache = &Cache::new(&settings.cache, &source.repository);
    let mut unavailable = Error::NotCached(source.name());
    if !settings.is_offline {
        let remote = Remote::new(settings, source)?;
        match remote.list().await {
            Ok(listing) => {
                let transfer = Transfer { source, cache, listing, remote: Some(remote) };
                return transfer.run(requirements, on_progress).await;
            }
            Err(error @ Error::Network { .. }) => unavailable = error,
            Err(error) => return Err(error),
        }
    }
    let Some(listing) = cache.list(&source.revision)? else { return Err(unavailable) };
    let transfer = Transfer { source, cache, listing, remote: None };
    transfer.run(requirements, on_progress).await.map_err(|error| match error {
        Error::Io { .. } | Error::TooLarge { .. } | Error::Ambiguous { .. } => error,
        // The cache may have only a part of the repository.
        _ => unavailable,
    })
}

struct Transfer<'a> {
    source: &'a Source,
    cache: &'a Cache,
    listing: Listing,
    remote: Option<Remote<'a>>,
}

impl Transfer<'_> {
    async fn run(
        &self,
        requirements: Requirements<'_>,
        on_progress: &dyn Fn(u64, u64),
    ) -> Result<Download, Error> {
        let Listing { commit, files } = &self.listing;
        let selection = select(self.source, files, &self.config().await?, requirements)?;
        let total_bytes = selection.files.iter().map(|file| file.size_bytes).sum();
        let mut done_bytes = 0;
        for file in selection.files {
            self.fetch(file, &|bytes| on_progress(done_bytes + bytes, total_bytes)).await?;
            done_bytes += file.size_bytes;
        }
        self.cache.set_commit(&self.source.revision, commit)?;
        let mut path = self.cache.snapshot(commit);
        path.extend(selection.main_file);
        Ok(Download { path, commit: commit.clone(), is_offline: self.remote.is_none() })
    }

    /// Null without a valid `config.json`, which only safetensors need.
    async fn config(&self) -> Result<Value, Error> {
        let is_config =
            |it: &&ListedFile| it.path == CONFIG && it.size_bytes <= MAX_COMPANION_BYTES;
        let Some(file) = self.listing.files.iter().find(is_config) else { return Ok(Value::Null) };
        let path = self.fetch(file, &|_| {}).await?;
        let json = fs::read(&path).map_err(Error::io(&path))?;
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&json);
        Ok(serde_json::from_slice(json).unwrap_or_default())
    }

    async fn fetch(&self, file: &ListedFile, on_progress: &dyn Fn(u64)) -> Result<PathBuf, Error> {
        let commit = &self.listing.commit;
        let path = self.cache.snapshot(commit).join(&file.path);
        let (remote, digest) = match (&self.remote, &file.digest) {
            (_, Some(digest)) if has_digest(&path, digest)? => return Ok(path),
            (Some(remote), Some(digest)) => (remote, digest),
            (Some(remote), None) => {
                // The hub hides the digests of a gated model, and says so when asked for a file.
                remote.file(commit, &file.path, 0).await?;
                return Err(Error::Answer(format!("has no digest of {}", file.path)));
            }
            (None, Some(_)) => return Err(Error::Digest(file.path.clone())),
            (None, None) => return Ok(path),
        };
        let _lock = self.cache.lock(digest, &file.path)?;
        let blob = self.cache.blob(digest);
        if !has_digest(&blob, digest)? {
            let part = blob.with_extension("incomplete");
            self.complete(remote, file, &part, on_progress).await?;
            if !has_digest(&part, digest)? {
                fs::remove_file(&part).map_err(Error::io(&part))?;
                return Err(Error::Digest(file.path.clone()));
            }
            fs::rename(&part, &blob).map_err(Error::io(&blob))?;
        }
        self.cache.link(commit, &file.path, digest)?;
        Ok(path)
    }

    /// Appends to `part` until it is at least as long as the file.
    async fn complete(
        &self,
        remote: &Remote<'_>,
        file: &ListedFile,
        part: &Path,
        on_progress: &dyn Fn(u64),
    ) -> Result<(), Error> {
        let mut writer = open_to_append(part)?;
        let mut size_bytes = writer.metadata().map_err(Error::io(part))?.len();
        let mut attempts = 0;
        while size_bytes < file.size_bytes {
            let offset = size_bytes;
            let attempt = async {
                let mut body = remote.file(&self.listing.commit, &file.path, offset).await?;
                if body.response.status() != StatusCode::PARTIAL_CONTENT {
                    writer.set_len(0).map_err(Error::io(part))?;
                    size_bytes = 0;
                }
                while size_bytes < file.size_bytes {
                    let Some(chunk) = body.chunk().await? else {
                        let cause = format!("{} ends too early", file.path);
                        return Err(network_failure(body.response.url(), cause));
                    };
                    writer.write_all(&chunk).map_err(Error::io(part))?;
                    size_bytes += chunk.len() as u64;
                    on_progress(size_bytes.min(file.size_bytes));
                }
                Ok(())
            };
            attempts += 1;
            match attempt.await {
                Err(Error::Network { .. }) if size_bytes > offset && attempts < MAX_ATTEMPTS => {}
                result => result?,
            }
        }
        writer.sync_all().map_err(Error::io(part))
    }
}
