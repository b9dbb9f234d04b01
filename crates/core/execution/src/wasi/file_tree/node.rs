//! A file, directory or symbolic link of the file tree.

use crate::wasi::{device::Device, errno::Errno, file_data::FileData};
use std::{collections::BTreeMap, sync::Arc};

/// Identifies a node of the tree. It is the inode number that the guest sees, and never 0, which
/// means an unknown number to a C library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeId(pub(super) u64);

impl NodeId {
    pub(crate) fn inode(self) -> u64 {
        self.0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeKind {
    Directory,
    File,
    Symlink,
    Device,
}

/// When a node was read, written and changed, in nanoseconds since 1970. Reading a file does not
/// set its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileTimes {
    pub(crate) accessed_ns: u64,
    pub(crate) modified_ns: u64,
    pub(crate) changed_ns: u64,
}

impl FileTimes {
    pub(crate) fn all(ns: u64) -> Self {
        Self { accessed_ns: ns, modified_ns: ns, changed_ns: ns }
    }
}

#[derive(Clone)]
pub(super) enum Content {
    Directory(BTreeMap<Arc<str>, NodeId>),
    File(FileData),
    /// The path to which a symbolic link leads.
    Symlink(Arc<str>),
    Device(Device),
}

impl Content {
    pub(super) fn data(&self) -> Option<&FileData> {
        match self {
            Self::File(data) => Some(data),
            _ => None,
        }
    }

    pub(super) fn data_mut(&mut self) -> Option<&mut FileData> {
        match self {
            Self::File(data) => Some(data),
            _ => None,
        }
    }
}

#[derive(Clone)]
pub(super) struct Node {
    /// The directory that contains the node; for a file with several names one of them.
    pub(super) parent: NodeId,
    /// The name in `parent`; the whole path once the node is removed.
    pub(super) name: Arc<str>,
    pub(super) content: Content,
    pub(super) writable: bool,
    /// Whether the node counts as output: the guest has created or changed it.
    pub(super) counted: bool,
    /// Number of descriptors that refer to the node.
    pub(super) opens: u32,
    /// Number of directory entries that refer to the node. A removed file exists until its last
    /// descriptor is closed.
    pub(super) links: u32,
    /// Length of the path of a directory.
    pub(super) path_bytes: usize,
    pub(super) times: FileTimes,
}

impl Node {
    pub(super) fn size(&self) -> u64 {
        match &self.content {
            Content::Directory(_) | Content::Device(_) => 0,
            Content::File(data) => data.size(),
            Content::Symlink(path) => path.len() as u64,
        }
    }

    /// How often the bytes count as output: once for each name, because each can be a result.
    pub(super) fn copies(&self) -> u64 {
        if self.counted { u64::from(self.links.max(1)) } else { 0 }
    }

    pub(super) fn entries(&self) -> Result<&BTreeMap<Arc<str>, NodeId>, Errno> {
        match &self.content {
            Content::Directory(entries) => Ok(entries),
            _ => Err(Errno::Notdir),
        }
    }
}
