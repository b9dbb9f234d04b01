//! Functions of `wasi:filesystem/types` that list directories and resolve paths.

use super::{
    call::Call,
    filesystem::{Descriptor, DirectoryStream},
    types::{
        DescriptorFlags, DescriptorStat, DirectoryEntry, MetadataHash, NewTimestamp, OpenFlags,
        PathFlags,
    },
};
use crate::wasi::{
    cost,
    errno::{CallResult, Errno},
    file_tree::{self, NodeId, NodeKind},
    paths::{self, LastLink, PathBase, ResolvedPath},
};
use wasmtime::component::{Resource, WasmStr};

impl Call<'_> {
    fn directory(&self, descriptor: &Resource<Descriptor>) -> Result<PathBase, Errno> {
        let Descriptor { node, floor, .. } = *self.get(descriptor);
        match self.context.tree.kind(node) {
            NodeKind::Directory => Ok(PathBase { directory: node, floor }),
            _ => Err(Errno::Notdir),
        }
    }

    /// Resolves a path of the guest.
    fn resolve_path(
        &mut self,
        base: &Resource<Descriptor>,
        path: &WasmStr,
        last: LastLink,
    ) -> CallResult<ResolvedPath> {
        let base = self.directory(base)?;
        let path = self.text(path)?;
        paths::resolve(&self.context.tree, base, &path, last, &mut self.meter)
    }

    /// The node that a path leads to.
    fn look_up(
        &mut self,
        base: &Resource<Descriptor>,
        path: &WasmStr,
        last: LastLink,
    ) -> CallResult<NodeId> {
        let resolved = self.resolve_path(base, path, last)?;
        Ok(resolved.existing(&self.context.tree)?)
    }

    pub(super) fn read_directory(
        &mut self,
        of: Resource<Descriptor>,
    ) -> CallResult<Resource<DirectoryStream>> {
        let node = self.directory(&of)?.directory;
        self.context.tree.hold(node);
        Ok(self.push(DirectoryStream { node, last: None })?)
    }

    /// Entries are sorted by name. Removing one meanwhile hides no other.
    pub(super) fn next_entry(
        &mut self,
        stream: Resource<DirectoryStream>,
    ) -> CallResult<Option<DirectoryEntry>> {
        self.charge(1, cost::ENTRY)?;
        let DirectoryStream { node, last } = self.get(&stream);
        let entry = self.context.tree.entry_after(*node, last.as_deref())?;
        let passed = self.context.tree.unlisted_after(*node, last.as_deref())?;
        self.charge(passed, cost::ENTRY)?;
        let Some(file_tree::DirectoryEntry { name, kind, .. }) = entry else { return Ok(None) };
        self.charge(name.len(), cost::PATH_BYTE)?;
        self.get_mut(&stream).last = Some(name.clone());
        Ok(Some(DirectoryEntry { kind: kind.into(), name: name.to_string() }))
    }

    pub(super) fn create_directory_at(
        &mut self,
        base: Resource<Descriptor>,
        path: WasmStr,
    ) -> CallResult {
        let resolved = self.resolve_path(&base, &path, LastLink::Keep)?;
        self.context.make_directory(&resolved)
    }

    pub(super) fn stat_at(
        &mut self,
        base: Resource<Descriptor>,
        path_flags: PathFlags,
        path: WasmStr,
    ) -> CallResult<DescriptorStat> {
        let node = self.look_up(&base, &path, path_flags.into())?;
        Ok(self.stat_of(node))
    }

    pub(super) fn set_times_at(
        &mut self,
        base: Resource<Descriptor>,
        path_flags: PathFlags,
        path: WasmStr,
        accessed: NewTimestamp,
        modified: NewTimestamp,
    ) -> CallResult {
        let node = self.look_up(&base, &path, path_flags.into())?;
        self.set_times_of(node, accessed, modified)
    }

    pub(super) fn link_at(
        &mut self,
        base: Resource<Descriptor>,
        path_flags: PathFlags,
        path: WasmStr,
        new_base: Resource<Descriptor>,
        new_path: WasmStr,
    ) -> CallResult {
        self.context.since_v4()?;
        if LastLink::from(path_flags) == LastLink::Follow {
            return Err(Errno::Inval.into());
        }
        let old = self.resolve_path(&base, &path, LastLink::Keep)?;
        let new = self.resolve_path(&new_base, &new_path, LastLink::Keep)?;
        self.context.link(&old, &new, &mut self.meter)
    }

    /// The rights in a directory depend on where it is, not on the flags with which it was opened.
    pub(super) fn open_at(
        &mut self,
        base: Resource<Descriptor>,
        path_flags: PathFlags,
        path: WasmStr,
        open: OpenFlags,
        flags: DescriptorFlags,
    ) -> CallResult<Resource<Descriptor>> {
        let read = flags.contains(DescriptorFlags::READ);
        let write = flags.contains(DescriptorFlags::WRITE);
        let [oflags] = open.as_array();
        let resolved = self.resolve_path(&base, &path, path_flags.into())?;
        let node = self.context.open(&resolved, oflags, write)?;
        Ok(self.push(Descriptor { node, floor: node, read, write })?)
    }

    pub(super) fn readlink_at(
        &mut self,
        base: Resource<Descriptor>,
        path: WasmStr,
    ) -> CallResult<String> {
        let node = self.look_up(&base, &path, LastLink::Keep)?;
        let target = self.context.tree.link_target(node).ok_or(Errno::Inval)?;
        self.meter.charge(target.len() as u64)?;
        Ok(target.to_string())
    }

    pub(super) fn remove_directory_at(
        &mut self,
        base: Resource<Descriptor>,
        path: WasmStr,
    ) -> CallResult {
        let resolved = self.resolve_path(&base, &path, LastLink::Keep)?;
        self.context.remove(&resolved, NodeKind::Directory)
    }

    pub(super) fn rename_at(
        &mut self,
        base: Resource<Descriptor>,
        path: WasmStr,
        new_base: Resource<Descriptor>,
        new_path: WasmStr,
    ) -> CallResult {
        let old = self.resolve_path(&base, &path, LastLink::Keep)?;
        self.context.begin_rename(&old, &mut self.meter)?;
        let new = self.resolve_path(&new_base, &new_path, LastLink::Keep)?;
        self.context.rename(&old, &new, &mut self.meter)
    }

    pub(super) fn symlink_at(
        &mut self,
        base: Resource<Descriptor>,
        target: WasmStr,
        path: WasmStr,
    ) -> CallResult {
        self.context.since_v4()?;
        let target = self.text(&target)?;
        let resolved = self.resolve_path(&base, &path, LastLink::Keep)?;
        self.context.make_symlink(&target, &resolved)
    }

    pub(super) fn unlink_file_at(
        &mut self,
        base: Resource<Descriptor>,
        path: WasmStr,
    ) -> CallResult {
        let resolved = self.resolve_path(&base, &path, LastLink::Keep)?;
        self.context.remove(&resolved, NodeKind::File)
    }

    pub(super) fn metadata_hash_at(
        &mut self,
        base: Resource<Descriptor>,
        path_flags: PathFlags,
        path: WasmStr,
    ) -> CallResult<MetadataHash> {
        let node = self.look_up(&base, &path, path_flags.into())?;
        self.hash_of(node)
    }
}

impl From<PathFlags> for LastLink {
    fn from(flags: PathFlags) -> Self {
        Self::new(flags.contains(PathFlags::SYMLINK_FOLLOW))
    }
}
