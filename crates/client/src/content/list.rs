//! Lists the directories of stored content.

use super::prefetch::{PREFETCH_BLOCKS, Prefetcher};
use crate::failure::Failure;
use api::NodeApi;
use bytes::Bytes;
use objects::{Cid, Codec, DirectoryWalker, Entry, LinkCid, Node};
use serde::Serialize;

/// The maximum number of invalid names that are reported one by one. Further ones are only counted.
pub const REFUSED: usize = 100;
/// The maximum number of entries that are read from one directory.
pub const ENTRIES: u64 = 10_000_000;

/// All entries of a directory, sorted by name, and the errors of invalid names. `polity put` never
/// creates invalid names, but other programs may. The CIDs are those of the directory.
pub async fn entries<N: NodeApi>(
    prefetcher: &mut Prefetcher<N>,
    cid: Cid,
) -> Result<(Vec<Entry<LinkCid>>, Vec<objects::Error>), Failure> {
    let mut walker = DirectoryWalker::lenient(cid, ENTRIES);
    let mut entries = Vec::new();
    while let Some(wanted) = walker.wanted() {
        let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
        let block = prefetcher.next(wanted, &upcoming).await?;
        entries.extend(walker.give_links(wanted, block).map_err(unreadable)?);
    }
    for block in entries.iter().filter_map(|entry: &Entry<_>| entry.cid.inline()) {
        prefetcher.keep(block.cid, block.bytes);
    }
    entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    Ok((entries, walker.refused().to_vec()))
}

/// The failure for content with an invalid structure.
pub fn unreadable(error: objects::Error) -> Failure {
    Failure::new(crate::exit::Exit::Unverified, error.to_string())
}

/// The type of content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ContentKind {
    File,
    Directory,
    Symlink,
    /// A DAG-CBOR value.
    Value,
    /// Content that cannot be read here, because of its codec, hash or structure.
    Unknown,
}

impl ContentKind {
    pub fn of(node: Option<&Node>) -> Self {
        match node {
            None => Self::Value,
            Some(Node::Raw(_) | Node::File(_)) => Self::File,
            Some(Node::Directory(_) | Node::Shard(_)) => Self::Directory,
            Some(Node::Symlink(_)) => Self::Symlink,
        }
    }

    pub fn label(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Directory => "directory",
            Self::Symlink => "link",
            Self::Value => "value",
            Self::Unknown => "unknown content",
        }
    }
}

/// The size of a file. `None` for anything else.
pub fn content_bytes(node: &Node) -> Option<u64> {
    match node {
        Node::Raw(bytes) => Some(bytes.len() as u64),
        Node::File(file) => Some(file.size_bytes),
        Node::Directory(_) | Node::Shard(_) | Node::Symlink(_) => None,
    }
}

/// One entry of a directory, with its type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ListedEntry {
    pub name: String,
    /// The CID as the directory spells it.
    pub cid: LinkCid,
    pub kind: ContentKind,
    /// For a file the size of its content, for anything else the size of all blocks below it.
    pub bytes: u64,
}

/// Adds the types to entries. For every entry that is not a raw block, this reads the first block.
pub async fn with_types<N: NodeApi>(
    prefetcher: &mut Prefetcher<N>,
    entries: Vec<Entry<LinkCid>>,
) -> Result<Vec<ListedEntry>, Failure> {
    let has_type = |cid: &Cid| cid.codec() == Codec::DagPb;
    let unknown: Vec<_> =
        entries.iter().filter_map(|entry| entry.cid.cid().ok()).filter(has_type).collect();
    let mut unknown = &unknown[..];
    let mut listed = Vec::with_capacity(entries.len());
    for Entry { name, cid: link, size_bytes } in entries {
        let (kind, bytes) = match link.cid().map(|cid| (cid, cid.codec())) {
            Err(_) => (ContentKind::Unknown, size_bytes),
            Ok((_, Codec::Raw)) => (ContentKind::File, size_bytes),
            Ok((_, Codec::DagCbor)) => (ContentKind::Value, size_bytes),
            Ok((cid, Codec::DagPb)) => {
                let upcoming = &unknown[..unknown.len().min(PREFETCH_BLOCKS)];
                let block = prefetcher.next(cid, upcoming).await?;
                unknown = &unknown[1..];
                type_of(cid, block, size_bytes)?
            }
        };
        listed.push(ListedEntry { name, cid: link, kind, bytes });
    }
    Ok(listed)
}

/// The type and the size of a dag-pb node. One that cannot be read does not hide its neighbours.
fn type_of(cid: Cid, block: Bytes, size_bytes: u64) -> Result<(ContentKind, u64), Failure> {
    match Node::parse_lenient(cid, block) {
        Ok((node, _)) => {
            Ok((ContentKind::of(Some(&node)), content_bytes(&node).unwrap_or(size_bytes)))
        }
        Err(error @ objects::Error::Mismatch(_)) => Err(unreadable(error)),
        Err(_) => Ok((ContentKind::Unknown, size_bytes)),
    }
}
