//! Reads blocks as files, directories and symbolic links.

use super::{
    Entry, MAX_FILE_LINKS, NODE_BYTES,
    data::{self, NodeType},
    directory,
    shard::Shard,
};
use crate::{Cid, Codec, Error, LinkCid, dag_pb};
use bytes::Bytes;

/// A part of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FileLink<C = Cid> {
    /// The root of the part.
    pub cid: C,
    /// Size of the content of the part, as its parent states it; never 0.
    pub size_bytes: u64,
}

/// An inner node of a file, or a whole file that is not raw.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileNode<C = Cid> {
    /// Content in the node itself, which comes before that of its links. Empty in files that are
    /// written here.
    pub data: Bytes,
    /// The parts that follow, in order. Parts without content are left out.
    pub links: Vec<FileLink<C>>,
    /// Size of `data` and of all `links` together.
    pub size_bytes: u64,
}

/// A block as UnixFS reads it. With [`LinkCid`] it has its links as they are spelled in the block;
/// otherwise it has the CIDs by which their content is stored here ([`LinkCid::cid`]).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Node<C = Cid> {
    /// Raw content: a small file, or a leaf of a larger one.
    Raw(Bytes),
    /// A file made of parts.
    File(FileNode<C>),
    /// A directory, sorted by name.
    Directory(Vec<Entry<C>>),
    /// A part of a sharded directory; see [`super::DirectoryWalker`].
    Shard(Shard<C>),
    /// A symbolic link to this path.
    Symlink(String),
}

impl Node {
    /// Reads a block, checked against its CID.
    ///
    /// # Errors
    /// [`Error::Mismatch`], [`Error::Malformed`], [`Error::ForeignCid`] for a part of a file whose
    /// codec or hash is not supported here, or [`Error::Unsupported`] for blocks that are not
    /// UnixFS.
    pub fn parse(cid: Cid, bytes: Bytes) -> Result<Self, Error> {
        match Self::parse_lenient(cid, bytes)? {
            (node, refused) if refused.is_empty() => Ok(node),
            (_, refused) => Err(Error::malformed(cid, refused[0].to_string())),
        }
    }

    /// As [`Self::parse`], but without refusing a whole directory for some invalid names (`..`,
    /// `a/b`, a repeated name) or unsupported CIDs. Such entries are left out, and the second value
    /// has an [`Error::Name`] or [`Error::ForeignEntry`] for each of them.
    ///
    /// # Errors
    /// As [`Self::parse`], for everything else.
    pub fn parse_lenient(cid: Cid, bytes: Bytes) -> Result<(Self, Vec<Error>), Error> {
        cid.check(&bytes)?;
        let (node, mut refused) = Node::read_links(cid, bytes)?;
        let (node, foreign) = node.stored()?;
        refused.extend(foreign);
        Ok((node, refused))
    }
}

impl Node<LinkCid> {
    /// Reads a block with its links as they are spelled there. The second value has an
    /// [`Error::Name`] for each entry that is left out because of its name. The caller has checked
    /// the bytes.
    pub(crate) fn read_links(cid: Cid, bytes: Bytes) -> Result<(Self, Vec<Error>), Error> {
        match cid.codec() {
            Codec::Raw => Ok((Self::Raw(bytes), Vec::new())),
            Codec::DagCbor => Err(Error::Unsupported { cid, what: "a DAG-CBOR value" }),
            Codec::DagPb => Self::read_pb(cid, &bytes),
        }
    }

    /// The node with the CIDs by which its content is stored here, and an error for each entry that
    /// is left out.
    pub(crate) fn stored(self) -> Result<(Node, Vec<Error>), Error> {
        let node = match self {
            Self::Raw(bytes) => Node::Raw(bytes),
            Self::Symlink(target) => Node::Symlink(target),
            Self::File(FileNode { data, links, size_bytes }) => {
                let stored = |link: FileLink<LinkCid>| {
                    link.cid.cid().map(|cid| FileLink { cid, size_bytes: link.size_bytes })
                };
                let links = links.into_iter().map(stored).collect::<Result<_, _>>()?;
                Node::File(FileNode { data, links, size_bytes })
            }
            Self::Directory(all) => {
                let (mut entries, mut refused) = (Vec::with_capacity(all.len()), Vec::new());
                for entry in all {
                    match entry.stored() {
                        Ok(entry) => entries.push(entry),
                        Err(error) => refused.push(error),
                    }
                }
                return Ok((Node::Directory(entries), refused));
            }
            Self::Shard(shard) => {
                let (shard, refused) = shard.stored();
                return Ok((Node::Shard(shard), refused));
            }
        };
        Ok((node, Vec::new()))
    }

    fn read_pb(cid: Cid, bytes: &Bytes) -> Result<(Self, Vec<Error>), Error> {
        let malformed = |reason: String| Error::malformed(cid, reason);
        if bytes.len() > NODE_BYTES {
            return Err(malformed(format!("{} bytes", bytes.len())));
        }
        let node = dag_pb::decode(cid, bytes)?;
        let data = node.data.ok_or_else(|| malformed("it has no data".into()))?;
        let data = data::decode(data).map_err(malformed)?;
        let node = match data.kind {
            NodeType::File | NodeType::Raw => file(cid, bytes, node.links, &data)?,
            NodeType::Directory if data.block_sizes.is_empty() && data.data.is_empty() => {
                let (entries, refused) = directory::entries(node.links);
                return Ok((Self::Directory(entries), refused));
            }
            NodeType::Directory => {
                return Err(malformed("a directory with content of its own".into()));
            }
            NodeType::Metadata => return Err(Error::Unsupported { cid, what: "metadata" }),
            NodeType::Symlink => symlink(cid, &node.links, &data)?,
            NodeType::Shard => {
                let (shard, refused) = Shard::read(cid, node.links, &data)?;
                return Ok((Self::Shard(shard), refused));
            }
        };
        Ok((node, Vec::new()))
    }
}

impl<C> Node<C> {
    /// The type of the node for error messages.
    pub(crate) fn what(&self) -> &'static str {
        match self {
            Self::Raw(_) | Self::File(_) => "a file",
            Self::Directory(_) => "a directory",
            Self::Shard(_) => "a sharded directory",
            Self::Symlink(_) => "a symbolic link",
        }
    }
}

fn symlink(
    cid: Cid,
    links: &[dag_pb::Link],
    data: &data::Data<'_>,
) -> Result<Node<LinkCid>, Error> {
    let malformed = |reason: &str| Error::malformed(cid, reason);
    if !links.is_empty() {
        return Err(malformed("a symbolic link with links of its own"));
    }
    let target = std::str::from_utf8(data.data);
    let target = target.map_err(|_| malformed("a symbolic link to a path that is not UTF-8"))?;
    Ok(Node::Symlink(target.to_string()))
}

fn file(
    cid: Cid,
    bytes: &Bytes,
    links: Vec<dag_pb::Link>,
    data: &data::Data<'_>,
) -> Result<Node<LinkCid>, Error> {
    let malformed = |reason: &str| Err(Error::malformed(cid, reason));
    if links.len() > MAX_FILE_LINKS {
        return malformed("too many links in one node");
    }
    if links.len() != data.block_sizes.len() {
        return malformed("its links and their sizes do not pair up");
    }
    let total = data
        .block_sizes
        .iter()
        .try_fold(data.data.len() as u64, |sum, size| sum.checked_add(*size));
    let Some(total) = total.filter(|total| data.size_bytes.is_none_or(|stated| stated == *total))
    else {
        return malformed("its size is not the sum of its parts");
    };
    let mut parts = Vec::with_capacity(links.len());
    for (link, size_bytes) in links.into_iter().zip(data.block_sizes.iter().copied()) {
        let is_value = link.cid.cid().is_ok_and(|cid| cid.codec() == Codec::DagCbor);
        if !link.name.is_empty() || is_value {
            return malformed("a part has a name, or is not a file");
        }
        // If parts without content were read, a small file could require any number of blocks.
        if size_bytes > 0 {
            parts.push(FileLink { cid: link.cid, size_bytes });
        }
    }
    let data_bytes = if data.data.is_empty() { Bytes::new() } else { bytes.slice_ref(data.data) };
    Ok(Node::File(FileNode { data: data_bytes, links: parts, size_bytes: total }))
}

#[cfg(test)]
#[path = "tests/node.rs"]
mod tests;
