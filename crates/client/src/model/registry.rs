//! A model in the catalog: a name of the type `model` for a directory with a manifest and the files
//! that the manifest lists.

use crate::{
    content::{
        self,
        list::{self, ContentKind, ListedEntry},
        prefetch::Prefetcher,
    },
    exit::Exit,
    failure::Failure,
    job::content::Content,
    text,
};
use api::{
    Code, EntryInfo, NodeApi,
    request::{RequestHandler, call, list::GetName},
};
use model_format::{
    FORMAT, MANIFEST_FILE, MAX_FILE_BYTES, MAX_MODEL_BYTES, Manifest, ModelFile, PREFIX_FORMAT,
};
use objects::{Cid, Node};
use protocol::catalog::EntryType;
use serde::{Deserialize, Serialize};
use std::{fs, path::Path, sync::Arc};

pub const MAX_MANIFEST_BYTES: u64 = 8 << 20;
const MAX_FILES: usize = 256;

/// A model whose directory has exactly the files of its manifest. Any member may have written the
/// manifest, so its texts need escaping.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Model {
    /// Without the version, and with the owner if that is somebody else.
    pub name: String,
    pub version: Option<String>,
    pub root: Cid,
    pub manifest: Manifest,
    /// The name, CID and size in bytes of each file, including the manifest.
    pub files: Vec<(String, Cid, u64)>,
}

impl Model {
    /// Finds `NAME`, `NAME@1.2.0`, `OWNER/NAME@^1` and the like. Fetches no weights.
    ///
    /// # Errors
    /// If there is no such model, or its files differ from its manifest.
    pub async fn find(api: Arc<impl NodeApi>, text: &str) -> Result<Self, Failure> {
        let EntryInfo { reference, version, cid, .. } = entry(&*api, text).await?;
        let root = cid.ok_or_else(|| invalid(&reference, "it has no content"))?;
        let name = reference.split('@').next().unwrap_or_default();
        Ok(Self { name: name.into(), version, ..Self::at(api, root, &reference).await? })
    }

    /// Reads the model in a stored directory.
    ///
    /// # Errors
    /// If the directory cannot be fetched, or its files differ from its manifest.
    pub async fn at(api: Arc<impl NodeApi>, root: Cid, name: &str) -> Result<Self, Failure> {
        let invalid = |cause: &str| invalid(name, cause);
        let mut prefetcher = Prefetcher::new(api);
        let unavailable = |failure| unavailable(name, failure);
        let block = prefetcher.next(root, &[]).await.map_err(unavailable)?;
        let node = Node::parse_lenient(root, block);
        if !matches!(node, Ok((Node::Directory(_), _))) {
            return Err(invalid(&format!("it is not a directory with a {MANIFEST_FILE}")));
        }
        let (entries, invalid_names) = list::entries(&mut prefetcher, root).await?;
        if let Some(error) = invalid_names.first() {
            return Err(invalid(&error.to_string()));
        }
        if entries.len() > MAX_FILES {
            return Err(invalid(&format!("it has more than {MAX_FILES} files")));
        }
        let file = |entry: ListedEntry| match (entry.kind, entry.cid.cid()) {
            (ContentKind::File, Ok(cid)) => Ok((entry.name, cid, entry.bytes)),
            _ => Err(invalid(&format!("{} is not a file", entry.name))),
        };
        let listed = list::with_types(&mut prefetcher, entries).await.map_err(unavailable)?;
        let files = listed.into_iter().map(file).collect::<Result<Vec<_>, _>>()?;
        let found = files.iter().find(|(name, ..)| name == MANIFEST_FILE);
        let (_, cid, _) = found.ok_or_else(|| invalid(&format!("it has no {MANIFEST_FILE}")))?;
        let json = content::read(&mut prefetcher, *cid, MAX_MANIFEST_BYTES).await;
        let json = json.map_err(unavailable)?;
        let manifest = parse(&json).map_err(|cause| invalid(&cause))?;
        let checked = check_files(&manifest.files, &files).and(check_sizes(&manifest.files));
        checked.map_err(|cause| invalid(&cause))?;
        Ok(Self { name: name.into(), version: None, root, manifest, files })
    }

    /// The name with its version.
    pub fn reference(&self) -> String {
        match &self.version {
            Some(version) => format!("{}@{version}", self.name),
            None => self.name.clone(),
        }
    }

    pub fn size_bytes(&self) -> u64 {
        self.files.iter().map(|(.., size_bytes)| size_bytes).sum()
    }
}

/// The catalog's entry for a model.
///
/// # Errors
/// If there is no such name, or it has another type.
pub async fn entry(api: &(impl RequestHandler + ?Sized), text: &str) -> Result<EntryInfo, Failure> {
    let failure = match call(api, GetName { name: text.into(), with_path: false }).await {
        Ok(found) if found.entry.entry_type == EntryType::Model => return Ok(found.entry),
        Ok(found) => {
            let EntryInfo { reference, entry_type, .. } = found.entry;
            Failure::usage(format!("{reference} is not a model: its type is {entry_type}"))
        }
        Err(error) if error.code == Code::NotFound => Failure::from(error),
        Err(error) => return Err(error.into()),
    };
    Err(failure.next("see the models with: polity model list"))
}

/// Lists the files of a local directory in the manifest, and writes the manifest beside them.
///
/// # Errors
/// What cannot be read or written, or that the model is too large.
pub fn write_manifest(manifest: &mut Manifest, directory: &Path) -> Result<(), Failure> {
    let failed = |error| Failure::file(directory, &error);
    manifest.files.clear();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        manifest.files.push(ModelFile {
            name: entry.file_name().to_string_lossy().into(),
            cid: Content::File(entry.path()).compute_cids().map_err(failed)?.root.cid.to_string(),
            size_bytes: entry.metadata().map_err(failed)?.len(),
        });
    }
    manifest.files.sort_by(|a, b| a.name.cmp(&b.name));
    check_sizes(&manifest.files).map_err(|cause| {
        Failure::usage(format!("the model is too large: {cause}"))
            .next("add --quantize int4, or choose a smaller model")
    })?;
    let json = serde_json::to_vec(manifest).map_err(Failure::internal)?;
    fs::write(directory.join(MANIFEST_FILE), json).map_err(failed)
}

/// Names the model whose content could not be fetched. The name of another owner's model begins
/// with that owner.
pub fn unavailable(name: &str, mut failure: Failure) -> Failure {
    if failure.exit != Exit::Unverified {
        return failure;
    }
    failure.message = format!("the model {name} cannot be fetched: {}", failure.message);
    failure.next("check that its owner's node is online: polity node list")
}

fn invalid(name: &str, cause: &str) -> Failure {
    let cause = text::truncate(cause, 300);
    Failure::new(Exit::Unverified, format!("the model {name} cannot run: {}", text::escape(&cause)))
        .next("add it again with: polity model add NAME@VERSION SOURCE")
}

fn parse(json: &[u8]) -> Result<Manifest, String> {
    #[derive(Deserialize)]
    struct Header {
        format: u32,
    }
    let unreadable = |error| format!("its {MANIFEST_FILE} is invalid: {error}");
    match serde_json::from_slice(json).map_err(unreadable)? {
        Header { format: FORMAT | PREFIX_FORMAT } => {
            serde_json::from_slice(json).map_err(unreadable)
        }
        Header { format } => Err(format!("its format {format} needs another version of Polity")),
    }
}

fn check_files(listed: &[ModelFile], stored: &[(String, Cid, u64)]) -> Result<(), String> {
    for ModelFile { name, cid, size_bytes } in listed {
        let found = stored.iter().find(|(other, ..)| other == name);
        let (_, found_cid, found_bytes) = found.ok_or_else(|| format!("{name} is missing"))?;
        if found_bytes != size_bytes {
            return Err(format!("{name} has {found_bytes} bytes instead of {size_bytes}"));
        }
        if found_cid.to_string() != *cid {
            return Err(format!("{name} is not the file that the manifest names"));
        }
    }
    let is_listed = |name: &str| name == MANIFEST_FILE || listed.iter().any(|it| it.name == name);
    match stored.iter().find(|(name, ..)| !is_listed(name)) {
        Some((name, ..)) => Err(format!("the manifest does not list {name}")),
        None => Ok(()),
    }
}

fn check_sizes(files: &[ModelFile]) -> Result<(), String> {
    let check = |what: &str, size_bytes: u64, max_bytes: u64| {
        let [size, max] = [size_bytes, max_bytes].map(text::format_size);
        match size_bytes > max_bytes {
            true => Err(format!("{what} has {size}, and the maximum is {max}")),
            false => Ok(()),
        }
    };
    files.iter().try_for_each(|file| check(&file.name, file.size_bytes, MAX_FILE_BYTES))?;
    check("it", files.iter().map(|file| file.size_bytes).sum(), MAX_MODEL_BYTES)
}
