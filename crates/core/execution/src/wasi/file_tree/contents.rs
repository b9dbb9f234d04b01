//! Changes the contents of files, which count as output.

use super::{Content, FileTree, NodeId};
use crate::{
    stop_reason::StopReason,
    wasi::{
        errno::{CallResult, Errno},
        output_budget::{OutputBudget, reserve},
    },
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
        match &self.node(id).content {
            Content::Shared(bytes) => bytes.len() as u64,
            _ => 0,
        }
    }

    /// Copies the bytes of a file that shares them, so that the guest can change them.
    pub(crate) fn unshare(&mut self, id: NodeId, budget: &mut OutputBudget) -> CallResult {
        let node = self.node(id);
        let Content::Shared(bytes) = &node.content else { return Ok(()) };
        if !node.writable {
            return Err(Errno::Rofs.into());
        }
        let mut own = Vec::new();
        reserve(&mut own, bytes.len())?;
        own.extend_from_slice(bytes);
        self.count(id, budget)?;
        self.node_mut(id).content = Content::Written(own);
        Ok(())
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
        let Content::Written(bytes) = &mut self.node_mut(id).content else {
            return Err(Errno::Rofs.into());
        };
        if size <= bytes.len() as u64 {
            return Ok(());
        }
        budget.take(growth)?;
        let size = usize::try_from(size).map_err(|_| StopReason::OutputLimit)?;
        reserve(bytes, size - bytes.len())?;
        bytes.resize(size, 0);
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
        let node = self.node_mut(id);
        if !node.writable {
            return Err(Errno::Rofs.into());
        }
        let Some(less) = node.size().checked_sub(size).filter(|less| *less > 0) else {
            return Ok(());
        };
        let size = usize::try_from(size).map_err(|_| Errno::Fbig)?;
        match &mut node.content {
            Content::Written(bytes) => {
                bytes.truncate(size);
                bytes.shrink_to_fit();
            }
            Content::Shared(bytes) => bytes.truncate(size),
            Content::Directory(_) | Content::Symlink(_) | Content::Device(_) => {
                return Err(Errno::Inval.into());
            }
        }
        budget.give_back(less * node.copies());
        self.touch(id);
        self.count(id, budget)
    }

    /// Overwrites existing bytes of a file.
    pub(crate) fn overwrite(&mut self, id: NodeId, offset: u64, new: &[u8]) -> CallResult {
        let Content::Written(bytes) = &mut self.node_mut(id).content else {
            return if new.is_empty() { Ok(()) } else { Err(Errno::Rofs.into()) };
        };
        let start = usize::try_from(offset).map_err(|_| Errno::Fbig)?;
        let held = bytes.get_mut(start..start.saturating_add(new.len())).ok_or(Errno::Fbig)?;
        held.copy_from_slice(new);
        self.touch(id);
        Ok(())
    }
}
