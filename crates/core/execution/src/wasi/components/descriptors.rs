//! Functions of `wasi:filesystem/types` that act on an open file or directory.

use super::{
    call::Call,
    filesystem::Descriptor,
    streams::{InputStream, OutputStream, READ_BYTES, write_at},
    types::{Advice, DescriptorFlags, DescriptorStat, DescriptorType, MetadataHash, NewTimestamp},
};
use crate::{
    stop_reason::StopReason,
    wasi::{
        device::Device,
        errno::{CallResult, Errno},
        file_tree::{NodeId, NodeKind},
    },
};
use wasmtime::component::{Resource, WasmList};

impl Call<'_> {
    /// Returns the node of a file if `is_allowed` accepts its descriptor.
    fn file_opened(
        &self,
        descriptor: &Resource<Descriptor>,
        is_allowed: impl FnOnce(&Descriptor) -> bool,
    ) -> Result<NodeId, Errno> {
        let descriptor = self.get(descriptor);
        if self.context.tree.kind(descriptor.node) == NodeKind::Directory {
            return Err(Errno::Isdir);
        }
        if is_allowed(descriptor) { Ok(descriptor.node) } else { Err(Errno::Badf) }
    }

    pub(super) fn read_via_stream(
        &mut self,
        file: Resource<Descriptor>,
        offset: u64,
    ) -> CallResult<Resource<InputStream>> {
        let node = self.file_opened(&file, |file| file.read)?;
        match self.context.tree.device(node) {
            Some(Device::Stdin) => return Ok(self.push(InputStream::Stdin)?),
            Some(Device::Random) => return Ok(self.push(InputStream::Random)?),
            Some(Device::Host(index)) => return Ok(self.push(InputStream::Host { index, offset })?),
            _ => {}
        }
        self.context.tree.hold(node);
        Ok(self.push(InputStream::File { node, offset })?)
    }

    pub(super) fn write_via_stream(
        &mut self,
        file: Resource<Descriptor>,
        offset: u64,
    ) -> CallResult<Resource<OutputStream>> {
        let node = self.file_opened(&file, |file| file.write)?;
        self.context.tree.hold(node);
        Ok(self.push(OutputStream::File { node, offset })?)
    }

    pub(super) fn append_via_stream(
        &mut self,
        file: Resource<Descriptor>,
    ) -> CallResult<Resource<OutputStream>> {
        let node = self.file_opened(&file, |file| file.write)?;
        self.context.tree.hold(node);
        Ok(self.push(OutputStream::Append(node))?)
    }

    pub(super) fn advise(
        &mut self,
        file: Resource<Descriptor>,
        _offset: u64,
        _len: u64,
        _advice: Advice,
    ) -> CallResult {
        self.file_opened(&file, |_| true)?;
        Ok(())
    }

    /// Files are in memory, so there is nothing to sync.
    pub(super) fn sync(&mut self, _of: Resource<Descriptor>) -> CallResult {
        Ok(())
    }

    pub(super) fn flags(&mut self, of: Resource<Descriptor>) -> CallResult<DescriptorFlags> {
        let descriptor = *self.get(&of);
        let directory = self.context.tree.kind(descriptor.node) == NodeKind::Directory;
        let writable = self.context.tree.is_writable(descriptor.node);
        let mut flags = DescriptorFlags::empty();
        if descriptor.read {
            flags |= DescriptorFlags::READ;
        }
        if descriptor.write {
            flags |= DescriptorFlags::WRITE;
        }
        if directory && writable {
            flags |= DescriptorFlags::MUTATE_DIRECTORY;
        }
        Ok(flags)
    }

    pub(super) fn kind(&mut self, of: Resource<Descriptor>) -> CallResult<DescriptorType> {
        Ok(self.context.tree.kind(self.get(&of).node).into())
    }

    pub(super) fn set_size(&mut self, file: Resource<Descriptor>, size: u64) -> CallResult {
        let node = self.file_opened(&file, |file| file.write)?;
        self.context.tree.truncate(node, size, &mut self.context.budget)?;
        self.context.extend(node, size, &mut self.meter)
    }

    pub(super) fn set_times(
        &mut self,
        of: Resource<Descriptor>,
        accessed: NewTimestamp,
        modified: NewTimestamp,
    ) -> CallResult {
        self.set_times_of(self.get(&of).node, accessed, modified)
    }

    pub(super) fn set_times_of(
        &mut self,
        node: NodeId,
        accessed: NewTimestamp,
        modified: NewTimestamp,
    ) -> CallResult {
        let now_ns = self.context.now_ns(&self.meter);
        self.context.set_times(node, accessed.resolve(now_ns), modified.resolve(now_ns))
    }

    /// Returns the bytes, and whether the read reached the end of the file.
    pub(super) fn read_file(
        &mut self,
        file: Resource<Descriptor>,
        len: u64,
        offset: u64,
    ) -> CallResult<(Vec<u8>, bool)> {
        let node = self.file_opened(&file, |file| file.read)?;
        match self.context.tree.device(node) {
            // Only a stream remembers what was read.
            Some(Device::Stdin) => return Err(Errno::Spipe.into()),
            Some(Device::Random) => return Ok((self.random_bytes(len.min(READ_BYTES))?, false)),
            Some(Device::Host(index)) => {
                let bytes = self.context.read_host_device(index, len, offset, &mut self.meter)?;
                let is_at_end = bytes.is_empty() && len > 0;
                return Ok((bytes, is_at_end));
            }
            _ => {}
        }
        let tree = &self.context.tree;
        let len = len.min(READ_BYTES).min(tree.size(node).saturating_sub(offset));
        self.meter.charge(len)?;
        Ok((tree.backing.read_range(tree.data(node), offset..offset + len)?, len == 0))
    }

    pub(super) fn write_file(
        &mut self,
        file: Resource<Descriptor>,
        bytes: WasmList<u8>,
        offset: u64,
    ) -> CallResult<u64> {
        let node = self.file_opened(&file, |file| file.write)?;
        let bytes = bytes.as_le_slice(&self.store);
        write_at(self.context, &mut self.meter, node, offset, bytes)?;
        Ok(bytes.len() as u64)
    }

    pub(super) fn stat(&mut self, of: Resource<Descriptor>) -> CallResult<DescriptorStat> {
        Ok(self.stat_of(self.get(&of).node))
    }

    pub(super) fn stat_of(&self, node: NodeId) -> DescriptorStat {
        DescriptorStat::new(&self.context.tree, node)
    }

    pub(super) fn is_same(
        &mut self,
        of: Resource<Descriptor>,
        other: Resource<Descriptor>,
    ) -> Result<bool, StopReason> {
        Ok(self.get(&of).node == self.get(&other).node)
    }

    pub(super) fn metadata_hash(&mut self, of: Resource<Descriptor>) -> CallResult<MetadataHash> {
        self.hash_of(self.get(&of).node)
    }

    /// The same number that preview 1 returns as the inode number.
    pub(super) fn hash_of(&mut self, node: NodeId) -> CallResult<MetadataHash> {
        let lower = self.context.inode(node, &mut self.meter)?;
        Ok(MetadataHash { lower, upper: 0 })
    }
}
