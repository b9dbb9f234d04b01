//! Finds content by its name in the catalog.

use crate::{
    buckets::{BucketPath, SCHEME},
    content::{self, content_path::ContentPath, prefetch::Prefetcher},
    failure::Failure,
    machine, text,
};
use api::{
    EntryInfo, NameInfo, NodeApi, path,
    request::{
        RequestHandler, call,
        list::{GetName, SearchNames},
    },
};
use objects::{Codec, file_name};
use protocol::catalog::EntryType;
use std::{
    fs, io,
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
    time::{Duration, SystemTime},
};

/// The field of the metadata with the name of the file that was stored. Its ending tells which
/// interpreter runs a script.
pub const FILE_FIELD: &str = "file";
/// How long a copy of named content stays in the cache after its last use.
const COPY_LIFETIME: Duration = Duration::from_secs(7 * 86_400);

/// What users type for content: a CID or a name, with a path below it if they like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContentName {
    Cid(ContentPath),
    Name(String),
}

/// Content, and what to call it on a disk.
pub struct Located {
    pub place: ContentPath,
    pub file_name: String,
    pub entry: Option<EntryInfo>,
}

impl FromStr for ContentName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let first = text.split(['/', '@']).next().unwrap_or_default();
        // A CID with a typo must not be reported as a missing name.
        let is_like_cid =
            first.len() > 40 && ["baf", "Qm"].iter().any(|start| first.starts_with(start));
        let is_name = !is_like_cid
            && !text.starts_with("ipfs://")
            && !first.contains(|it: char| it.is_control() || it == '\\')
            && !first.is_empty()
            && !first.starts_with('.');
        text.parse()
            .map(Self::Cid)
            .or_else(|error| if is_name { Ok(Self::Name(text.into())) } else { Err(error) })
    }
}

impl ContentName {
    /// # Errors
    /// If there is no such name, or it has no content.
    pub async fn locate(&self, node: &(impl RequestHandler + ?Sized)) -> Result<Located, Failure> {
        let name = match self {
            Self::Cid(place) => {
                return Ok(Located { file_name: place.name(), place: place.clone(), entry: None });
            }
            Self::Name(name) => name.clone(),
        };
        if let Some(object) = BucketPath::parse(&name)? {
            let place = ContentPath { root: object.cid(node).await?.into(), path: Vec::new() };
            let last = object.path.rsplit('/').find(|it| file_name(it.as_bytes()).is_ok());
            return Ok(Located {
                file_name: last.unwrap_or(object.bucket).into(),
                place,
                entry: None,
            });
        }
        let NameInfo { entry, path, .. } = call(node, GetName { name, with_path: true }).await?;
        let cid = entry.cid.ok_or_else(|| {
            Failure::usage(format!("{} has no content", entry.reference)).next(format!(
                "see what it has with: polity name describe {}",
                text::shell_quote(&entry.reference)
            ))
        })?;
        let place: ContentPath =
            format!("{cid}/{}", path.join("/")).parse().map_err(Failure::usage)?;
        // Another owner may have written the field, so it must be one plain, visible name.
        let stored = entry.metadata.get(FILE_FIELD).and_then(|it| it.as_str());
        let stored =
            stored.filter(|it| !it.starts_with(['.', '-']) && file_name(it.as_bytes()).is_ok());
        let own = stored.or(entry.name.rsplit('/').next()).unwrap_or_default();
        Ok(Located {
            file_name: place.path.last().map_or(own, String::as_str).into(),
            place,
            entry: Some(entry),
        })
    }
}

impl Located {
    /// # Errors
    /// If this is the index of a bucket, or a snapshot, whose files only `polity snapshot` reads.
    pub fn files(self) -> Result<Self, Failure> {
        let is_bucket =
            |entry: &&EntryInfo| entry.metadata.contains_key(api::buckets::BUCKET_FIELD);
        if let Some(EntryInfo { reference, name, .. }) = self.entry.as_ref().filter(is_bucket) {
            let address =
                text::shell_quote(&format!("{SCHEME}{name}/{}", self.place.path.join("/")))
                    .to_string();
            return Err(Failure::usage(format!("{reference} is a bucket"))
                .next(format!("its owner reads it as: {address}")));
        }
        let is_snapshot = |entry: &&EntryInfo| {
            entry.entry_type == EntryType::Snapshot
                && entry.cid.is_some_and(|cid| cid.codec() == Codec::DagCbor)
        };
        match self.entry.as_ref().filter(is_snapshot) {
            None => Ok(self),
            Some(entry) => Err(Failure::usage(format!("{} is a snapshot", entry.reference)).next(
                format!("run: polity snapshot restore {}", text::shell_quote(&entry.reference)),
            )),
        }
    }

    /// A copy of the content in the user's cache, for what reads local files. Every use checks it.
    ///
    /// # Errors
    /// What cannot be fetched or written.
    pub async fn local_copy(self, node: Arc<impl NodeApi>) -> Result<PathBuf, Failure> {
        let Self { place, file_name, .. } = self.files()?;
        let found = place.resolve(&mut Prefetcher::new(node.clone())).await?.content;
        let cache = machine::cache_dir()
            .ok_or_else(|| Failure::usage("set HOME or XDG_CACHE_HOME to a directory"))?;
        let cache = cache.join("named");
        let cid = found.cid;
        let dir = cache.join(cid.to_string());
        let prepared = fs::create_dir_all(&dir)
            .and_then(|()| fs::File::open(&dir)?.set_modified(SystemTime::now()));
        prepared
            .and_then(|()| remove_unused(&cache))
            .map_err(|error| Failure::file(&dir, &error))?;
        let path = dir.join(file_name);
        let written = content::get(node, cid, &path).await?;
        if written.refused > 0 {
            return Err(Failure::usage(format!("{cid} has names that this disk cannot store")));
        }
        Ok(path)
    }
}

fn remove_unused(cache: &Path) -> io::Result<()> {
    for entry in fs::read_dir(cache)? {
        let path = entry?.path();
        let is_old = |time: SystemTime| time.elapsed().is_ok_and(|age| age > COPY_LIFETIME);
        if fs::metadata(&path).and_then(|it| it.modified()).is_ok_and(is_old) {
            // Another command may be removing it, too. What is left goes the next time.
            let _left = fs::remove_dir_all(&path);
        }
    }
    Ok(())
}

/// The first `most` entries of a search, from as many pages as that takes.
///
/// # Errors
/// If the query is invalid, or the node fails.
pub async fn search_all(
    node: &(impl RequestHandler + ?Sized),
    mut search: SearchNames,
    most: usize,
) -> Result<Vec<EntryInfo>, Failure> {
    let mut all = Vec::new();
    while all.len() < most {
        search.limit = Some((most - all.len()).min(path::ENTRIES) as u32);
        let page = call(node, search.clone()).await?;
        all.extend(page.entries);
        if page.next.is_none() || page.next == search.after {
            break;
        }
        search.after = page.next;
    }
    Ok(all)
}
