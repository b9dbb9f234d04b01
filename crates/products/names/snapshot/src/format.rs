//! The stored form of a snapshot. Every value is canonical DAG-CBOR.
//!
//! ```text
//! Root ── Header (sealed) ── pieces of the index ── Items ── pieces of files
//!   └──── Segments ── Table (sealed): which pieces each chunk has
//!            └─────── chunks (sealed)
//! ```
//!
//! Root and segments are plain, so that nodes can keep, fetch and spread a snapshot without its key.

use bytes::Bytes;
use client::{Exit, Failure};
use identity::{Digest, canonical};
use objects::{Cid, Codec};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_bytes::ByteBuf;

pub(crate) const FORMAT: u32 = 1;
/// A segment takes no chunk that would make it larger.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;
/// A segment takes no further chunk beyond this many pieces, so that its table fits into a block.
pub(crate) const SEGMENT_PIECES: usize = 65_536;
/// The maximum number of bytes of a chunk, a table or a header before it is compressed.
pub(crate) const PLAIN_BYTES: usize = (4 << 20) - 1_024;
/// The largest index: that of about five million files.
pub(crate) const INDEX_BYTES: u64 = 1 << 30;

/// Identifies the snapshots of one name. `full_name` has the owner's key, and no version.
pub fn series_of(full_name: &str) -> Digest {
    Digest::of("polity snapshot series", &[full_name.as_bytes()])
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Root {
    pub(crate) format: u32,
    pub(crate) series: Digest,
    /// Of two segments with the same piece, the later one counts.
    pub(crate) segments: Vec<Cid>,
    /// The key of the snapshot as an age file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<Bytes>,
    pub(crate) header: Bytes,
    /// Only for the state of a service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cost: Option<api::StateCost>,
    /// See [`protocol::transient`]. The longest name is encoded last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) transient_trailer: Option<Bytes>,
}

impl Root {
    /// The same bytes as a block without links. It is spread over nodes apart from the segments, which
    /// later snapshots share.
    pub(crate) fn unlinked(root: Cid) -> Cid {
        Cid::from_digest(Codec::Raw, root.digest())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Header {
    /// The pieces of the index: all items in the order of their paths, each after its length.
    pub(crate) index: Vec<Digest>,
}

/// Chunks that one run has stored together.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Segment {
    /// Only snapshots of the same series share a segment.
    pub(crate) series: Digest,
    pub chunks: Vec<Cid>,
    /// Of the stored bytes of all chunks, one after the other.
    pub sha256: Digest,
    pub size_bytes: u64,
    pub(crate) table: Cid,
    /// As in the root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) transient_trailer: Option<Bytes>,
}

/// For each chunk of a segment, the id and the length of each of its pieces.
pub(crate) type Table = Vec<Vec<(Digest, u32)>>;

/// A file, directory or link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Item {
    /// Names with slashes between them; empty for the directory that was saved.
    #[serde(with = "serde_bytes")]
    pub(crate) path: Vec<u8>,
    pub(crate) kind: ItemKind,
    pub(crate) meta: Meta,
    /// Only tells the next snapshot to expect a disk here. A reader can ignore it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_mount_point: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Meta {
    /// The permissions, with the set-id and sticky bits.
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) modified: FileTime,
    /// Extended attributes, sorted by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) xattrs: Vec<(ByteBuf, ByteBuf)>,
}

/// Seconds since 1970, and nanoseconds.
pub(crate) type FileTime = (i64, u32);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ItemKind {
    Directory,
    File(FileContent),
    Symlink(ByteBuf),
    Fifo,
    CharacterDevice(u64),
    BlockDevice(u64),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileContent {
    pub(crate) size: u64,
    pub(crate) extents: Vec<Extent>,
    /// The inode and the time of its last change, if they show that the file is still as it was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stamp: Option<(u64, FileTime)>,
    /// The device and the inode of a file with several names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) linked: Option<(u64, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Extent {
    Piece(Digest),
    /// This many zeros, which take no space on the disk.
    Hole(u64),
}

impl Item {
    pub(crate) fn file(&self) -> Option<&FileContent> {
        if let ItemKind::File(content) = &self.kind { Some(content) } else { None }
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.kind == ItemKind::Directory
    }

    /// The path of the directory that has this item.
    pub(crate) fn parent(&self) -> &[u8] {
        &self.path[..self.path.iter().rposition(|byte| *byte == b'/').unwrap_or(0)]
    }
}

impl FileContent {
    pub(crate) fn pieces(&self) -> impl Iterator<Item = &Digest> {
        self.extents
            .iter()
            .filter_map(|it| if let Extent::Piece(id) = it { Some(id) } else { None })
    }
}

/// The names of a path. Items sort by them, so a directory comes right before its content.
pub(crate) fn names(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/')
}

pub(crate) fn encode_index(items: &[Item]) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    for encoded in items.iter().map(canonical::encode) {
        let length = u32::try_from(encoded.len()).map_err(Failure::internal)?;
        bytes.extend(length.to_be_bytes());
        bytes.extend(encoded);
    }
    if bytes.len() as u64 > INDEX_BYTES {
        return Err(too_many_files());
    }
    Ok(bytes)
}

/// Reads an index, and refuses one with which a restore could write outside of its target.
pub(crate) fn decode_index(mut bytes: &[u8]) -> Result<Vec<Item>, Failure> {
    let mut items = Vec::<Item>::new();
    let mut directories = Vec::<usize>::new();
    while !bytes.is_empty() {
        let cut = || malformed("its index is cut off");
        let (length, rest) = bytes.split_first_chunk().ok_or_else(cut)?;
        let (encoded, rest) =
            rest.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or_else(cut)?;
        let item: Item = decode(encoded)?;
        let is_plain = |name: &[u8]| !matches!(name, b"" | b"." | b"..") && !name.contains(&0);
        let is_top = item.path.is_empty() && item.kind == ItemKind::Directory;
        let follows = items.last().is_none_or(|last| names(&last.path).lt(names(&item.path)));
        while directories.pop_if(|at| items[*at].path != item.parent()).is_some() {}
        let has_parent = item.parent().is_empty() || !directories.is_empty();
        if !(follows && has_parent && (is_top || names(&item.path).all(is_plain))) {
            let path = protocol::printable(&crate::shown(&item.path), 200);
            return Err(malformed(format!("the path {path} is repeated, or leads out of it")));
        }
        directories.extend((item.kind == ItemKind::Directory).then_some(items.len()));
        items.push(item);
        bytes = rest;
    }
    Ok(items)
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Failure> {
    canonical::parse(bytes, bytes.len()).map_err(malformed)
}

pub(crate) fn too_many_files() -> Failure {
    Failure::usage("the snapshot has too many files").next("split it into several")
}

pub(crate) fn malformed(reason: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Unverified, format!("the snapshot cannot be read: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn index(items: &[(&str, ItemKind)]) -> Result<Vec<Item>, Failure> {
        let item = |(path, kind): &(&str, ItemKind)| Item {
            path: path.as_bytes().into(),
            kind: kind.clone(),
            meta: Meta::default(),
            is_mount_point: false,
        };
        decode_index(&encode_index(&items.iter().map(item).collect::<Vec<_>>())?)
    }

    #[test]
    fn an_index_cannot_lead_out_of_the_target() {
        let dir = ItemKind::Directory;
        let file = ItemKind::File(FileContent::default());
        let link = ItemKind::Symlink(ByteBuf::from("/etc"));
        let good =
            [("", dir.clone()), ("a", dir.clone()), ("a/b", file.clone()), ("a.c", link.clone())];
        assert_eq!(index(&good).unwrap().len(), 4);
        for bad in [
            vec![("../a", file.clone())],
            vec![("..", dir.clone())],
            vec![("/etc", dir.clone())],
            vec![("", link.clone())],
            vec![("a", link.clone()), ("a/passwd", file.clone())],
            vec![("a", link.clone()), ("a", dir.clone())],
            vec![("a/b", file.clone())],
            vec![("a", dir.clone()), ("a/..", dir.clone())],
            vec![("b", file.clone()), ("a", file.clone())],
        ] {
            assert!(index(&bad).unwrap_err().message.contains("leads out of it"), "{bad:?}");
        }
    }

    #[test]
    fn an_item_keeps_its_bytes() {
        let content = FileContent {
            size: 7,
            extents: vec![Extent::Hole(4), Extent::Piece(Digest([1; 32]))],
            stamp: Some((2, (3, 4))),
            linked: Some((5, 2)),
        };
        let xattrs = vec![(ByteBuf::from("user.a"), ByteBuf::from("b"))];
        let meta = Meta { mode: 0o644, uid: 1, gid: 2, modified: (-1, 9), xattrs };
        let bytes = encode_index(&[Item {
            path: b"a".into(),
            kind: ItemKind::File(content),
            meta,
            is_mount_point: false,
        }]);
        assert_eq!(
            Digest::plain(&bytes.unwrap()).to_string(),
            "a2nrjsucvn6ofqowsz6tgorcaklgqcbwiy4gq7ukkgct3y6fcq4a"
        );
    }
}
