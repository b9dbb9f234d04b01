//! The preview 1 call that lists a directory, always sorted by name.

use super::{
    GuestInterface,
    call::Call,
    cost,
    errno::{CallResult, Errno},
    file_tree::{self, DirectoryEntry, NodeId, NodeKind},
    memory::Range,
    stat::filetype,
};

/// Size in bytes of an entry without its name.
const HEAD: usize = 24;

impl Call<'_> {
    /// The listing is a snapshot from the time when the guest begins to read the directory (cookie
    /// 0). Entries that are created or removed meanwhile neither appear twice nor hide others.
    pub(crate) fn fd_readdir(
        &mut self,
        fd: u32,
        buffer: u32,
        len: u32,
        cookie: u64,
        result: u32,
    ) -> CallResult {
        let buffer = self.memory.range(buffer, len)?;
        self.memory.range(result, 4)?;
        self.begin_listing(fd, cookie == 0)?;
        let directory = self.context.descriptors.get(fd)?.directory()?.base.directory;
        let path = match self.context.interface {
            GuestInterface::V3 => Some(self.context.tree.path(directory)),
            GuestInterface::V4 | GuestInterface::V5 | GuestInterface::V6 => None,
        };
        let mut used = 0;
        let mut at = cookie;
        while used < len as usize {
            let Some(DirectoryEntry { name, node, kind }) = self.entry(fd, directory, at)? else {
                break;
            };
            let inode = match &path {
                Some(path) => self.inode_of_path(path, &name)?,
                None => {
                    self.charge(name.len(), cost::PATH_BYTE)?;
                    node.inode()
                }
            };
            self.charge(1, cost::ENTRY)?;
            let mut entry = [0; HEAD];
            entry[..8].copy_from_slice(&(at + 1).to_le_bytes());
            entry[8..16].copy_from_slice(&inode.to_le_bytes());
            entry[16..20].copy_from_slice(&(name.len() as u32).to_le_bytes());
            entry[20] = filetype(kind);
            used += self.put_part(buffer, used, &entry);
            used += self.put_part(buffer, used, name.as_bytes());
            at += 1;
        }
        Ok(self.memory.put_u32(result, used as u32)?)
    }

    /// The inode number of an entry in version 3.
    fn inode_of_path(&mut self, directory: &str, name: &str) -> CallResult<u64> {
        let path = match name {
            "." => directory.to_owned(),
            ".." => directory.rfind('/').map_or("", |slash| &directory[..slash]).to_owned(),
            _ => format!("{directory}/{name}"),
        };
        self.charge(path.len(), cost::PATH_BYTE)?;
        Ok(file_tree::inode(&path))
    }

    /// Takes a snapshot of the directory, if there is none or the guest starts again.
    fn begin_listing(&mut self, fd: u32, again: bool) -> CallResult {
        let directory = self.context.descriptors.get_mut(fd)?.directory_mut()?;
        if again {
            directory.listing = None;
        }
        if directory.listing.is_some() {
            return Ok(());
        }
        let node = directory.base.directory;
        let listing = self.context.tree.listing(node)?;
        self.context.descriptors.may_list(listing.len())?;
        self.charge(self.context.tree.entry_count(node)?, cost::ENTRY)?;
        self.context.descriptors.get_mut(fd)?.directory_mut()?.listing = Some(listing);
        Ok(())
    }

    /// The entry at an index of the listing, which begins with `.` and `..`.
    fn entry(&self, fd: u32, directory: NodeId, at: u64) -> Result<Option<DirectoryEntry>, Errno> {
        let dots = |name: &str, node| {
            Some(DirectoryEntry { name: name.into(), node, kind: NodeKind::Directory })
        };
        Ok(match at {
            0 => dots(".", directory),
            1 => dots("..", self.context.tree.parent(directory)),
            _ => {
                let listing = self.context.descriptors.get(fd)?.directory()?.listing.as_ref();
                let index = usize::try_from(at - 2).ok();
                index.and_then(|index| listing?.get(index).cloned())
            }
        })
    }

    /// Writes as much of `part` as fits. A guest that finds an incomplete entry asks again from
    /// there.
    fn put_part(&mut self, buffer: Range, used: usize, part: &[u8]) -> usize {
        let room = &mut self.memory.bytes_mut(buffer)[used..];
        let fits = part.len().min(room.len());
        room[..fits].copy_from_slice(&part[..fits]);
        fits
    }
}
