//! Preview 1 calls that open, create, link, remove and rename files by path.

use super::{
    call::Call,
    cost,
    descriptor::{Descriptor, OpenDirectory, OpenFile},
    errno::{CallResult, Errno},
    file_tree::{NodeId, NodeKind},
    paths::{self, LastLink, PathBase, ResolvedPath},
    rights,
};

/// The lookup flag that follows a symbolic link at the end of a path.
const SYMLINK_FOLLOW: u32 = 1;

impl Call<'_> {
    #[expect(clippy::too_many_arguments, reason = "WASI defines the arguments")]
    pub(crate) fn path_open(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        path_len: u32,
        oflags: u32,
        base: u64,
        _inheriting: u64,
        flags: u32,
        result: u32,
    ) -> CallResult {
        self.memory.range(result, 4)?;
        if oflags > 15 || flags > u32::from(rights::FLAGS) {
            return Err(Errno::Inval.into());
        }
        let number = self.context.descriptors.next()?;
        let read = base & (rights::FD_READ | rights::FD_READDIR) != 0;
        let write = base & rights::FD_WRITE != 0;
        let resolved = self.resolve_path(fd, path, path_len, last_link(lookup))?;
        let kept = self.context.descriptors.rights(fd)?;
        kept.check(rights::to_open(oflags))?;
        kept.inherited().check(base)?;
        let node = self.context.open(&resolved, oflags, write)?;
        let descriptor = if self.context.tree.kind(node) == NodeKind::Directory {
            let base = PathBase::opened(node);
            Descriptor::Directory(OpenDirectory { base, preopen: None, listing: None })
        } else {
            Descriptor::File(OpenFile { node, offset: 0, read, write, flags: flags as u16 })
        };
        self.context.descriptors.set(number, descriptor, kept.inherited());
        Ok(self.memory.put_u32(result, number)?)
    }

    pub(crate) fn path_create_directory(
        &mut self,
        fd: u32,
        path: u32,
        path_len: u32,
    ) -> CallResult {
        let resolved = self.resolve_path(fd, path, path_len, LastLink::Keep)?;
        self.context.make_directory(&resolved)
    }

    pub(crate) fn path_remove_directory(
        &mut self,
        fd: u32,
        path: u32,
        path_len: u32,
    ) -> CallResult {
        let resolved = self.resolve_path(fd, path, path_len, LastLink::Keep)?;
        self.context.remove(&resolved, NodeKind::Directory)
    }

    pub(crate) fn path_unlink_file(&mut self, fd: u32, path: u32, path_len: u32) -> CallResult {
        let resolved = self.resolve_path(fd, path, path_len, LastLink::Keep)?;
        self.context.remove(&resolved, NodeKind::File)
    }

    pub(crate) fn path_rename(
        &mut self,
        fd: u32,
        path: u32,
        path_len: u32,
        new_fd: u32,
        new_path: u32,
        new_path_len: u32,
    ) -> CallResult {
        let old = self.resolve_path(fd, path, path_len, LastLink::Keep)?;
        self.context.begin_rename(&old, &mut self.meter)?;
        let new = self.resolve_path(new_fd, new_path, new_path_len, LastLink::Keep)?;
        self.context.rename(&old, &new, &mut self.meter)
    }

    /// Writes as much of the link's path as fits into the buffer.
    pub(crate) fn path_readlink(
        &mut self,
        fd: u32,
        path: u32,
        path_len: u32,
        buffer: u32,
        len: u32,
        result: u32,
    ) -> CallResult {
        let node = self.look_up(fd, path, path_len, LastLink::Keep)?;
        let target = self.context.tree.link_target(node).ok_or(Errno::Inval)?;
        let part = &target.as_bytes()[..target.len().min(len as usize)];
        self.memory.range(buffer, len)?;
        self.memory.range(result, 4)?;
        self.meter.charge(part.len() as u64)?;
        self.memory.put(buffer, part)?;
        Ok(self.memory.put_u32(result, part.len() as u32)?)
    }

    pub(crate) fn path_symlink(
        &mut self,
        target: u32,
        target_len: u32,
        fd: u32,
        path: u32,
        path_len: u32,
    ) -> CallResult {
        self.context.descriptors.get(fd)?;
        self.context.since_v4()?;
        let target = self.path_text(target, target_len)?;
        let resolved = self.resolve_path(fd, path, path_len, LastLink::Keep)?;
        self.context.make_symlink(&target, &resolved)
    }

    #[expect(clippy::too_many_arguments, reason = "WASI defines the arguments")]
    pub(crate) fn path_link(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        path_len: u32,
        new_fd: u32,
        new_path: u32,
        new_path_len: u32,
    ) -> CallResult {
        self.context.descriptors.get(fd)?;
        self.context.descriptors.get(new_fd)?;
        self.context.since_v4()?;
        if lookup & SYMLINK_FOLLOW != 0 {
            return Err(Errno::Inval.into());
        }
        let old = self.resolve_path(fd, path, path_len, LastLink::Keep)?;
        let new = self.resolve_path(new_fd, new_path, new_path_len, LastLink::Keep)?;
        self.context.link(&old, &new, &mut self.meter)
    }

    /// The node that a path leads to.
    pub(super) fn look_up(
        &mut self,
        fd: u32,
        path: u32,
        path_len: u32,
        last: LastLink,
    ) -> CallResult<NodeId> {
        let resolved = self.resolve_path(fd, path, path_len, last)?;
        Ok(resolved.existing(&self.context.tree)?)
    }

    /// Resolves a path of the guest.
    fn resolve_path(
        &mut self,
        fd: u32,
        path: u32,
        path_len: u32,
        last: LastLink,
    ) -> CallResult<ResolvedPath> {
        let base = self.context.descriptors.get(fd)?.directory()?.base;
        let path = self.path_text(path, path_len)?;
        paths::resolve(&self.context.tree, base, &path, last, &mut self.meter)
    }

    /// Reads a path from the guest's memory.
    fn path_text(&mut self, path: u32, len: u32) -> CallResult<String> {
        if len as usize > paths::PATH_BYTES {
            return Err(Errno::Nametoolong.into());
        }
        let path = self.memory.text(path, len)?.to_owned();
        self.charge(path.len(), cost::PATH_BYTE)?;
        Ok(path)
    }
}

/// Decodes the lookup flags of a call.
pub(super) fn last_link(lookup: u32) -> LastLink {
    LastLink::new(lookup & SYMLINK_FOLLOW != 0)
}
