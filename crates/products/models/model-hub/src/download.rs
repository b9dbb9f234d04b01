//! Brings the files of a model into the cache.

use crate::{
    Error, Importer, Requirements, Settings, Source,
    cache::{Cache, create_parent, has_digest, open_to_append},
    remote::{ListedFile, Listing, Remote, network_failure},
    selection::{CONFIG, MAX_COMPANION_BYTES, Selection, select},
};
use reqwest::StatusCode;
use serde_json::Value;
use std::{
    fs,
    io::Write,
    os::unix::fs::symlink,
    path::{self, Path, PathBuf},
    time::Duration,
};

/// Requests for one file. A broken request is repeated only if it brought data.
const MAX_ATTEMPTS: usize = 50;
/// A GGUF header holds the tokenizer, which takes up to 8 MB in the known families.
const GGUF_HEADER_BYTES: u64 = 16 << 20;
const SAFETENSORS_HEADER_BYTES: u64 = 1 << 20;
/// Exporters write the nodes of a graph before its weights.
const ONNX_HEADER_BYTES: u64 = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The total grows if an ONNX graph names more files.
    Bytes { done: u64, total: u64 },
    /// The hub is busy. `needs_token` says that a token would raise its limit.
    Waiting { pause: Duration, needs_token: bool },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Download {
    /// The folder in the cache, or the `.gguf` or `.onnx` file in it.
    pub path: PathBuf,
    pub commit: String,
    /// Whether the hub was not asked or not reached, so that it may have a later commit.
    pub is_offline: bool,
}

/// Downloads the files that the cache lacks, and checks all files. Blocks its thread while it
/// hashes and writes.
///
/// # Errors
/// Why the model is unavailable or unsuitable. The next call resumes an unfinished download.
pub async fn download(
    settings: &Settings,
    source: &Source,
    requirements: Requirements<'_>,
    on_progress: &dyn Fn(Progress),
) -> Result<Download, Error> {
    let cache = &Cache::new(&settings.cache, &source.repository);
    let mut unavailable = Error::NotCached(source.name());
    if !settings.is_offline {
        let remote = Remote::new(settings, source, on_progress)?;
        match remote.list().await {
            Ok(listing) => {
                let transfer = Transfer { source, cache, listing, remote: Some(remote) };
                return transfer.run(requirements, on_progress).await;
            }
            Err(error @ (Error::Network { .. } | Error::RateLimited { .. } | Error::Outage(_))) => {
                unavailable = error
            }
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
        on_progress: &dyn Fn(Progress),
    ) -> Result<Download, Error> {
        let Listing { commit, files } = &self.listing;
        let mut selection = select(self.source, files, &self.config().await?, requirements)?;
        let mut path = self.cache.snapshot(commit);
        path.extend(selection.main_file);
        let total =
            size_bytes(&selection.companions).saturating_add(size_bytes(&selection.weights));
        self.fetch_all(&selection.companions, 0, total, on_progress).await?;
        self.preview(&selection, requirements.importer).await?;
        // The weights come last, so a cache that has them has everything.
        self.fetch_weights(&selection, on_progress).await?;
        if let Some(graph) = selection.main_file.filter(|main| main.ends_with(".onnx")) {
            selection.companions.append(&mut selection.weights);
            selection.weights = self.data_files(graph, requirements.importer)?;
            // A smaller file is no advice for a model that cannot run at all.
            self.preview(&selection, requirements.importer).await?;
            self.check_size(&selection.weights, requirements.max_bytes)?;
            self.fetch_weights(&selection, on_progress).await?;
        }
        self.cache.set_commit(&self.source.revision, commit)?;
        Ok(Download { path, commit: commit.clone(), is_offline: self.remote.is_none() })
    }

    /// The files that a downloaded ONNX graph names.
    fn data_files(&self, graph: &str, importer: &dyn Importer) -> Result<Vec<&ListedFile>, Error> {
        let repository = self.source.repository.clone();
        let path = self.cache.snapshot(&self.listing.commit).join(graph);
        let folder = graph.trim_end_matches(|letter| letter != '/');
        let mut files = Vec::new();
        for name in importer.data_files(&path).map_err(Error::Unsuitable)? {
            let name = format!("{folder}{name}");
            let Some(file) = self.listing.files.iter().find(|file| file.path == name) else {
                let what = format!("file {name}, which {graph} needs");
                return Err(Error::Missing { repository, what });
            };
            files.push(file);
        }
        Ok(files)
    }

    fn check_size(&self, files: &[&ListedFile], max_bytes: u64) -> Result<(), Error> {
        let size_bytes = size_bytes(files);
        if size_bytes > max_bytes {
            let repository = self.source.repository.clone();
            let advice = "choose a smaller model, or a quantised file if its publisher has one";
            return Err(Error::TooLarge { repository, size_bytes, max_bytes, advice });
        }
        Ok(())
    }

    /// Lets the importer refuse a model before a long download. Sparse files stand for the weights.
    async fn preview(
        &self,
        selection: &Selection<'_>,
        importer: &dyn Importer,
    ) -> Result<(), Error> {
        let snapshot = self.cache.snapshot(&self.listing.commit);
        let snapshot = path::absolute(&snapshot).map_err(Error::io(&snapshot))?;
        let is_long = selection.weights.iter().any(|file| {
            file.size_bytes > 2 * header_bytes(file) && !snapshot.join(&file.path).exists()
        });
        let Some(remote) = self.remote.as_ref().filter(|_| is_long) else { return Ok(()) };
        let directory = tempfile::tempdir().map_err(Error::io(&std::env::temp_dir()))?;
        for file in &selection.weights {
            let path = directory.path().join(&file.path);
            let header = self.header(remote, file).await?;
            let mut sparse = open_to_append(&path)?;
            sparse.write_all(&header).map_err(Error::io(&path))?;
            sparse.set_len(file.size_bytes).map_err(Error::io(&path))?;
        }
        for file in &selection.companions {
            let cached = snapshot.join(&file.path);
            let path = directory.path().join(&file.path);
            create_parent(&path)?;
            // The importer refuses links to settings, but an ONNX graph may be too large to copy.
            if selection.main_file == Some(file.path.as_str()) {
                symlink(cached, &path).map_err(Error::io(&path))?;
            } else {
                fs::copy(cached, &path).map_err(Error::io(&path))?;
            }
        }
        let mut model = directory.path().to_path_buf();
        model.extend(selection.main_file);
        importer.check_preview(&model).map_err(|cause| {
            let directory = directory.path().display().to_string();
            Error::Unsuitable(cause.replace(&directory, &self.source.repository))
        })
    }

    /// No digest covers a part of a file, so it stays out of the cache.
    async fn header(&self, remote: &Remote<'_>, file: &ListedFile) -> Result<Vec<u8>, Error> {
        let wanted_bytes = header_bytes(file) as usize;
        let mut header = Vec::new();
        if wanted_bytes > 0 {
            let mut body = remote.file(&self.listing.commit, &file.path, 0).await?;
            while header.len() < wanted_bytes
                && let Some(chunk) = body.chunk().await?
            {
                header.extend_from_slice(&chunk);
            }
        }
        header.truncate(wanted_bytes);
        Ok(header)
    }

    async fn fetch_weights(
        &self,
        selection: &Selection<'_>,
        on_progress: &dyn Fn(Progress),
    ) -> Result<(), Error> {
        let done = size_bytes(&selection.companions);
        let total = done.saturating_add(size_bytes(&selection.weights));
        self.fetch_all(&selection.weights, done, total, on_progress).await
    }

    async fn fetch_all(
        &self,
        files: &[&ListedFile],
        mut done: u64,
        total: u64,
        on_progress: &dyn Fn(Progress),
    ) -> Result<(), Error> {
        for file in files {
            self.fetch(file, &|bytes| on_progress(Progress::Bytes { done: done + bytes, total }))
                .await?;
            done += file.size_bytes;
        }
        Ok(())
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

fn size_bytes(files: &[&ListedFile]) -> u64 {
    files.iter().map(|file| file.size_bytes).fold(0, u64::saturating_add)
}

fn header_bytes(file: &ListedFile) -> u64 {
    match file.path.rsplit('.').next() {
        Some("gguf") => GGUF_HEADER_BYTES,
        Some("safetensors") => SAFETENSORS_HEADER_BYTES,
        Some("onnx") => ONNX_HEADER_BYTES,
        _ => 0,
    }
}
