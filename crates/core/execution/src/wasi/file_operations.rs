//! File operations that preview 1 and WASI 0.2 share: open, create, link, remove, rename and extend.

use super::{
    GuestInterface, WasiContext, cost,
    errno::{CallResult, Errno},
    file_tree::{NodeId, NodeKind},
    fuel_meter::FuelMeter,
    paths::{self, ResolvedPath},
    rights::{CREAT, EXCL, MUST_BE_DIRECTORY, TRUNC},
};

impl WasiContext {
    /// Opens the file or directory at a resolved path, or creates a file there, as `oflags` say.
    /// The returned node is held; the caller must release it.
    pub(crate) fn open(
        &mut self,
        resolved: &ResolvedPath,
        oflags: u32,
        write: bool,
    ) -> CallResult<NodeId> {
        let node = match resolved.node {
            Some(_) => self.open_existing(resolved, oflags, write)?,
            None => self.open_new(resolved, oflags)?,
        };
        self.tree.hold(node);
        Ok(node)
    }

    fn open_existing(
        &mut self,
        resolved: &ResolvedPath,
        oflags: u32,
        write: bool,
    ) -> CallResult<NodeId> {
        let node = resolved.existing(&self.tree)?;
        if oflags & CREAT != 0 && oflags & EXCL != 0 {
            return Err(Errno::Exist.into());
        }
        match self.tree.kind(node) {
            NodeKind::Directory => {
                let as_file = write || oflags & (TRUNC | CREAT) != 0;
                return if as_file { Err(Errno::Isdir.into()) } else { Ok(node) };
            }
            NodeKind::Symlink => return Err(Errno::Loop.into()),
            NodeKind::File | NodeKind::Device => {}
        }
        if oflags & MUST_BE_DIRECTORY != 0 {
            return Err(Errno::Notdir.into());
        }
        if self.tree.device(node).is_some() {
            return Ok(node);
        }
        if (write || oflags & TRUNC != 0) && !self.tree.is_writable(node) {
            return Err(Errno::Rofs.into());
        }
        if oflags & TRUNC != 0 {
            self.tree.truncate(node, 0, &mut self.budget)?;
        }
        Ok(node)
    }

    fn open_new(&mut self, resolved: &ResolvedPath, oflags: u32) -> CallResult<NodeId> {
        if oflags & CREAT == 0 {
            return Err(Errno::Noent.into());
        }
        if oflags & MUST_BE_DIRECTORY != 0 {
            return Err(Errno::Inval.into());
        }
        if resolved.slash {
            return Err(Errno::Isdir.into());
        }
        let name = resolved.name.as_ref().ok_or(Errno::Isdir)?;
        self.tree.create(resolved.directory, name, NodeKind::File)
    }

    pub(crate) fn make_directory(&mut self, resolved: &ResolvedPath) -> CallResult {
        let name = resolved.name.as_ref().filter(|_| resolved.node.is_none());
        let name = name.ok_or(Errno::Exist)?;
        self.tree.create(resolved.directory, name, NodeKind::Directory)?;
        Ok(())
    }

    /// Creates a symbolic link that leads to the path `target`, which need not exist.
    pub(crate) fn make_symlink(&mut self, target: &str, resolved: &ResolvedPath) -> CallResult {
        paths::check_path(target)?;
        let name = resolved.new_name(&self.tree)?;
        self.tree.create_symlink(resolved.directory, name, target, &mut self.budget)
    }

    /// Gives a file or a symbolic link another name.
    pub(crate) fn link(
        &mut self,
        old: &ResolvedPath,
        new: &ResolvedPath,
        meter: &mut FuelMeter,
    ) -> CallResult {
        let node = old.existing(&self.tree)?;
        if self.tree.kind(node) == NodeKind::Directory {
            return Err(Errno::Perm.into());
        }
        let name = new.new_name(&self.tree)?;
        let bytes = self.tree.size(node);
        self.charge_output(self.tree.uncounted_bytes(node).saturating_add(bytes), meter)?;
        self.tree.link(node, new.directory, name, &mut self.budget)
    }

    pub(crate) fn remove(&mut self, resolved: &ResolvedPath, kind: NodeKind) -> CallResult {
        resolved.existing(&self.tree)?;
        let name = resolved.name.as_ref().ok_or(Errno::Inval)?;
        self.tree.remove(resolved.directory, name, kind, &mut self.budget)
    }

    /// Checks the path from which a rename moves a node, and charges for the nodes whose path may
    /// change.
    pub(crate) fn begin_rename(&self, old: &ResolvedPath, meter: &mut FuelMeter) -> CallResult {
        old.existing(&self.tree)?;
        old.name.as_ref().ok_or(Errno::Busy)?;
        Ok(meter.charge((self.tree.movable_count() as u64).saturating_mul(cost::ENTRY))?)
    }

    /// Moves a node to another path.
    pub(crate) fn rename(
        &mut self,
        old: &ResolvedPath,
        new: &ResolvedPath,
        meter: &mut FuelMeter,
    ) -> CallResult {
        let node = old.existing(&self.tree)?;
        let old_name = old.name.as_ref().ok_or(Errno::Busy)?;
        if new.slash && self.tree.kind(node) != NodeKind::Directory {
            return Err(Errno::Notdir.into());
        }
        let name = new.name.as_ref().ok_or(Errno::Busy)?;
        let moved = self.tree.subtree(node);
        let uncounted = moved.uncounted.iter().map(|&id| self.tree.uncounted_bytes(id)).sum();
        self.charge_output(uncounted, meter)?;
        let (old, new) = ((old.directory, &**old_name), (new.directory, &**name));
        self.tree.rename(old, new, &moved, &mut self.budget)
    }

    /// Extends a file with zeros to at least `size` bytes, and charges for the new ones. A file that
    /// the guest has not changed yet is copied first.
    pub(crate) fn extend(&mut self, node: NodeId, size: u64, meter: &mut FuelMeter) -> CallResult {
        self.budget.check(self.tree.uncounted_bytes(node))?;
        meter.charge(self.tree.shared_bytes(node))?;
        self.tree.unshare(node, &mut self.budget)?;
        self.charge_output(self.tree.growth(node, size), meter)?;
        self.tree.extend(node, size, &mut self.budget)
    }

    /// Sets the times that are given. In version 3 all times are fixed, and the request succeeds if
    /// the file is writable.
    pub(crate) fn set_times(
        &mut self,
        node: NodeId,
        accessed_ns: Option<u64>,
        modified_ns: Option<u64>,
    ) -> CallResult {
        if !self.tree.is_writable(node) {
            return Err(Errno::Rofs.into());
        }
        if self.interface != GuestInterface::V3 {
            self.tree.set_times(node, accessed_ns, modified_ns);
        }
        Ok(())
    }

    /// Charges for bytes that become output.
    fn charge_output(&self, bytes: u64, meter: &mut FuelMeter) -> CallResult {
        // The limit is checked first, so that a request for a petabyte ends with the output limit
        // instead of running out of fuel.
        self.budget.check(bytes)?;
        Ok(meter.charge(bytes)?)
    }

    /// The inode number of a node. In version 3 it depends only on the path.
    pub(crate) fn inode(&self, node: NodeId, meter: &mut FuelMeter) -> CallResult<u64> {
        if self.interface != GuestInterface::V3 {
            return Ok(node.inode());
        }
        let path = self.tree.path(node);
        meter.charge((path.len() as u64).saturating_mul(cost::PATH_BYTE))?;
        Ok(super::file_tree::inode(&path))
    }
}
