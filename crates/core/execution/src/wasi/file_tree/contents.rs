//! Changes the contents of files, which count as output.

use super::{FileTree, NodeId};
use crate::wasi::{
    errno::{CallResult, Errno},
    file_data::{Backing, FileData},
    output_budget::OutputBudget,
};

impl FileTree {
    /// Number of bytes of a file that count as output only once the guest renames, links or changes
    /// it.
    pub(crate) fn uncounted_bytes(&self, id: NodeId) -> u64 {
        let node = self.node(id);
        if node.writable && !node.counted { node.size() } else { 0 }
    }

    /// Number of bytes that must be copied before the guest can change a file.
    pub(crate) fn shared_bytes(&self, id: NodeId) -> u64 {
        if self.data(id).is_shared() { self.size(id) } else { 0 }
    }

    /// Copies the bytes of a file that shares them, so that the guest can change them.
    pub(crate) fn unshare(&mut self, id: NodeId, budget: &mut OutputBudget) -> CallResult {
        if !self.data(id).is_shared() {
            return Ok(());
        }
        if !self.is_writable(id) {
            return Err(Errno::Rofs.into());
        }
        self.count(id, budget)?;
        let (data, backing) = self.file_mut(id).ok_or(Errno::Inval)?;
        Ok(backing.unshare(data)?)
    }

    /// Moves a file into memory. The guest cannot tell.
    pub(crate) fn load(&mut self, id: NodeId) -> CallResult {
        let (data, backing) = self.file_mut(id).ok_or(Errno::Inval)?;
        Ok(backing.load(data)?)
    }

    /// Number of bytes by which the output grows if a file is extended to `size` bytes.
    pub(crate) fn growth(&self, id: NodeId, size: u64) -> u64 {
        let node = self.node(id);
        size.saturating_sub(node.size()).saturating_mul(node.copies())
    }

    /// Extends a file with zeros to at least `size` bytes.
    pub(crate) fn extend(
        &mut self,
        id: NodeId,
        size: u64,
        budget: &mut OutputBudget,
    ) -> CallResult {
        let growth = self.growth(id, size);
        let (data, backing) = self.own_file_mut(id).ok_or(Errno::Rofs)?;
        if size <= data.size() {
            return Ok(());
        }
        budget.take(growth)?;
        backing.extend(data, size)?;
        self.touch(id);
        Ok(())
    }

    /// Truncates a file to at most `size` bytes.
    pub(crate) fn truncate(
        &mut self,
        id: NodeId,
        size: u64,
        budget: &mut OutputBudget,
    ) -> CallResult {
        let (node, backing) = self.node_and_backing(id);
        if !node.writable {
            return Err(Errno::Rofs.into());
        }
        let Some(less) = node.size().checked_sub(size).filter(|less| *less > 0) else {
            return Ok(());
        };
        backing.truncate(node.content.data_mut().ok_or(Errno::Inval)?, size)?;
        budget.give_back(less * node.copies());
        self.touch(id);
        self.count(id, budget)
    }

    /// Overwrites existing bytes of a file.
    pub(crate) fn overwrite(&mut self, id: NodeId, offset: u64, new: &[u8]) -> CallResult {
        let Some((data, backing)) = self.own_file_mut(id) else {
            return if new.is_empty() { Ok(()) } else { Err(Errno::Rofs.into()) };
        };
        if offset.saturating_add(new.len() as u64) > data.size() {
            return Err(Errno::Fbig.into());
        }
        backing.write(data, offset, new)?;
        self.touch(id);
        Ok(())
    }

    fn file_mut(&mut self, id: NodeId) -> Option<(&mut FileData, &mut Backing)> {
        let (node, backing) = self.node_and_backing(id);
        Some((node.content.data_mut()?, backing))
    }

    fn own_file_mut(&mut self, id: NodeId) -> Option<(&mut FileData, &mut Backing)> {
        self.file_mut(id).filter(|(data, _)| !data.is_shared())
    }
}
