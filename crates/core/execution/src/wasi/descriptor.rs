//! The open files, directories and standard streams that descriptors refer to.

use super::{
    errno::{CallResult, Errno},
    file_tree::{DirectoryEntry, NodeId},
    paths::PathBase,
    rights,
};

/// The target of a descriptor.
pub(crate) enum Descriptor {
    Stdin,
    Stdout,
    Stderr,
    File(OpenFile),
    Directory(OpenDirectory),
}

pub(crate) struct OpenFile {
    pub(crate) node: NodeId,
    pub(crate) offset: u64,
    pub(crate) read: bool,
    pub(crate) write: bool,
    pub(crate) flags: u16,
}

impl OpenFile {
    pub(crate) fn appends(&self) -> bool {
        self.flags & rights::APPEND != 0
    }
}

pub(crate) struct OpenDirectory {
    pub(crate) base: PathBase,
    /// The guest's name for the directory, if it was open from the start.
    pub(crate) preopen: Option<&'static str>,
    /// The entries at the time when the guest began to read the directory, so that a guest that
    /// removes entries while it reads misses none.
    pub(crate) listing: Option<Vec<DirectoryEntry>>,
}

impl Descriptor {
    /// The node in the file tree; `None` for standard streams.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Self::Stdin | Self::Stdout | Self::Stderr => None,
            Self::File(file) => Some(file.node),
            Self::Directory(directory) => Some(directory.base.directory),
        }
    }

    pub(crate) fn file(&self) -> Result<&OpenFile, Errno> {
        match self {
            Self::File(file) => Ok(file),
            Self::Directory(_) => Err(Errno::Isdir),
            Self::Stdin | Self::Stdout | Self::Stderr => Err(Errno::Spipe),
        }
    }

    pub(crate) fn file_mut(&mut self) -> Result<&mut OpenFile, Errno> {
        match self {
            Self::File(file) => Ok(file),
            Self::Directory(_) => Err(Errno::Isdir),
            Self::Stdin | Self::Stdout | Self::Stderr => Err(Errno::Spipe),
        }
    }

    /// Returns the file if it was opened for writing.
    pub(crate) fn writable_file(&mut self) -> CallResult<&mut OpenFile> {
        let file = self.file_mut()?;
        if file.write { Ok(file) } else { Err(Errno::Badf.into()) }
    }

    pub(crate) fn directory(&self) -> Result<&OpenDirectory, Errno> {
        match self {
            Self::Directory(directory) => Ok(directory),
            _ => Err(Errno::Notdir),
        }
    }

    pub(crate) fn directory_mut(&mut self) -> Result<&mut OpenDirectory, Errno> {
        match self {
            Self::Directory(directory) => Ok(directory),
            _ => Err(Errno::Notdir),
        }
    }
}
