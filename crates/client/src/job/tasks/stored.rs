//! Finds input files in buckets and below names. A job gets them by their CIDs, so their content
//! does not pass through this machine.

use super::{
    files,
    inputs::{self, Inputs, TaskDraft},
    pattern::{self, PathPattern},
};
use crate::{
    buckets::BucketPath,
    content::{
        list::{self, ContentKind},
        prefetch::Prefetcher,
    },
    failure::Failure,
    job::content::Content,
    names::ContentName,
    text,
};
use api::{
    MaintenanceTask, NodeApi, PinMode,
    buckets::MAX_KEYS,
    path,
    request::{call, list::ListObjects},
};
use futures::TryStreamExt;
use objects::{Cid, Codec, FileRoot};
use protocol::{Case, limits};
use std::{collections::HashSet, path::PathBuf, sync::Arc};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredFile {
    /// Its whole address.
    address: PathBuf,
    /// Its path in a task that gets it with `--input`.
    name: String,
    root: FileRoot,
}

/// The stored files of `--each` and of `--input`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredInputs {
    pub each: Vec<StoredFile>,
    pub common: Vec<StoredFile>,
}

/// Splits a pattern before its first component with special characters.
pub fn split(text: &str) -> (&str, &str) {
    let plain = text.split_inclusive('/').take_while(|part| pattern::is_plain(part));
    text.split_at(plain.map(str::len).sum())
}

/// The files that match a pattern, or all that are at or below a plain path and not hidden.
///
/// # Errors
/// If there are none, or the node cannot get them.
pub async fn find(node: &Arc<impl NodeApi>, text: &str) -> Result<Vec<StoredFile>, Failure> {
    search(node, text, false).await
}

/// The same for `--input`, where a plain path keeps its hidden files, as a local directory does.
///
/// # Errors
/// If there are none, or the node cannot get them.
pub async fn find_input(node: &Arc<impl NodeApi>, text: &str) -> Result<Vec<StoredFile>, Failure> {
    search(node, text, true).await
}

async fn search(
    node: &Arc<impl NodeApi>,
    text: &str,
    is_input: bool,
) -> Result<Vec<StoredFile>, Failure> {
    let (base, rest) = split(text);
    let pattern = PathPattern::new(if rest.is_empty() { "**" } else { rest });
    let mut found =
        Matches { base, is_plain: rest.is_empty(), is_input, pattern, files: Vec::new() };
    match BucketPath::parse(base)? {
        Some(place) => found.in_bucket(&**node, place).await?,
        None => found.below_name(node).await?,
    }
    let mut files = found.files;
    if files.is_empty() {
        return Err(Failure::usage(format!("no file matches '{}'", text::escape(text)))
            .next(format!("see what is there with: polity ls {}", text::shell_quote(base))));
    }
    files.sort_by(|one, other| one.address.cmp(&other.address));
    // A home admits a job only if it has the inputs itself.
    for some in files.chunks(path::CIDS) {
        let cids: Vec<_> = some.iter().map(|file| file.root.cid).collect();
        for (is_there, root) in node.has(cids.clone()).await?.into_iter().zip(cids) {
            if !is_there || root.codec() != Codec::Raw {
                let task =
                    MaintenanceTask::Fetch { root, mode: PinMode::Recursive, from: Vec::new() };
                node.maintain(task).await?.try_for_each(|_| async { Ok(()) }).await?;
            }
        }
    }
    Ok(files)
}

struct Matches<'a> {
    base: &'a str,
    is_plain: bool,
    is_input: bool,
    pattern: PathPattern,
    files: Vec<StoredFile>,
}

impl Matches<'_> {
    fn wants(&self, path: &str) -> bool {
        if self.is_plain && self.is_input {
            return path.split('/').all(super::directory::is_input);
        }
        self.pattern.matches(path)
    }

    /// Takes the file at `path` below the base, if it matches. The empty path is the base itself.
    fn offer(&mut self, path: &str, cid: Cid, size_bytes: u64) -> Result<(), Failure> {
        let base = self.base.trim_end_matches('/');
        let last = |text: &str| text.rsplit('/').next().unwrap_or_default().to_string();
        let (address, name) = match (path, self.is_plain) {
            ("", true) => (base.to_string(), last(base)),
            _ if path.is_empty() || !self.wants(path) => return Ok(()),
            (_, true) => (format!("{base}/{path}"), format!("{}/{path}", last(base))),
            (_, false) => (format!("{base}/{path}"), last(path)),
        };
        let root = FileRoot { cid, size_bytes, dag_size_bytes: size_bytes };
        self.files.push(StoredFile { address: address.into(), name, root });
        // Programs may list more files than one job takes.
        if self.files.len() > protocol::limits::TASKS as usize {
            inputs::check_count(self.files.len())?;
        }
        Ok(())
    }

    async fn in_bucket(
        &mut self,
        node: &impl NodeApi,
        place: BucketPath<'_>,
    ) -> Result<(), Failure> {
        if let Some(object) = place.object(node).await? {
            return self.offer("", object.cid, object.size_bytes);
        }
        let slash = if place.path.is_empty() || place.path.ends_with('/') { "" } else { "/" };
        let mut request = ListObjects {
            bucket: place.bucket.into(),
            prefix: [place.path, slash].concat(),
            delimiter: if self.pattern.is_flat() { "/" } else { "" }.into(),
            limit: MAX_KEYS as u32,
            ..ListObjects::default()
        };
        loop {
            let page = call(node, request.clone()).await?;
            for object in page.objects.iter().filter(|object| !object.key.ends_with('/')) {
                let path = object.key.strip_prefix(&request.prefix).unwrap_or(&object.key);
                self.offer(path, object.cid, object.size_bytes)?;
            }
            match page.next {
                Some(next) if next > request.after => request.after = next,
                _ => return Ok(()),
            }
        }
    }

    async fn below_name(&mut self, node: &Arc<impl NodeApi>) -> Result<(), Failure> {
        let name: ContentName = self.base.parse().map_err(Failure::usage)?;
        let mut prefetcher = Prefetcher::new(node.clone());
        let top =
            name.locate(&**node).await?.files()?.place.resolve(&mut prefetcher).await?.content;
        if let Some(size_bytes) = top.node.as_ref().and_then(list::content_bytes) {
            return self.offer("", top.cid, size_bytes);
        }
        let mut pending = vec![(String::new(), top.cid)];
        let mut count = 0;
        while let Some((above, cid)) = pending.pop() {
            let (entries, refused) = list::entries(&mut prefetcher, cid).await?;
            refused.into_iter().next().map_or(Ok(()), |error| Err(list::unreadable(error)))?;
            count += entries.len() as u64;
            if count > list::ENTRIES || above.len() > 16 * limits::NAME_BYTES {
                let message = format!("{} is too large or too deep", text::escape(self.base));
                return Err(Failure::usage(message).next("name a directory below it"));
            }
            for entry in list::with_types(&mut prefetcher, entries).await? {
                let path = format!("{above}{}", entry.name);
                match (entry.kind, entry.cid.cid()) {
                    (ContentKind::File, Ok(cid)) => self.offer(&path, cid, entry.bytes)?,
                    (ContentKind::Directory, _) if self.pattern.is_flat() => {}
                    (ContentKind::Directory, Ok(cid)) => pending.push((path + "/", cid)),
                    (kind, _) if self.wants(&path) => {
                        let message =
                            format!("{} is not a file: {}", text::escape(&path), kind.label());
                        return Err(Failure::usage(message).next("narrow the pattern"));
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

impl StoredInputs {
    /// Adds a task for each file of `--each`. They are named as local files would be.
    pub fn add_tasks_to(&self, inputs: &mut Inputs) -> Result<(), Failure> {
        let mut seen = HashSet::new();
        let each: Vec<_> =
            self.each.iter().filter(|file| seen.insert(file.address.as_os_str())).collect();
        let addresses = each.iter().map(|file| file.address.clone()).collect();
        let named = files::name_addresses(addresses, &mut inputs.notes)?;
        for ((name, _), file) in named.into_iter().zip(each) {
            let own = vec![(name.clone(), inputs.contents.len())];
            inputs.tasks.push(TaskDraft { name, inputs: own, stdin: None, params: Case::new() });
            inputs.contents.push(Content::Stored(file.root));
        }
        inputs::check_count(inputs.tasks.len())
    }

    /// Gives the files of `--input` to every task.
    pub fn add_common_to(&self, inputs: &mut Inputs) {
        for file in &self.common {
            inputs.add_common(file.name.clone(), Content::Stored(file.root));
        }
    }
}
