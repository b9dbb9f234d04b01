//! Creates, links, renames and removes files, directories and symbolic links.

use super::{Content, FileTree, GuestInterface, IN, NodeId, NodeKind, OUT, ROOT, TMP};
use crate::wasi::{
    errno::{CallResult, Errno},
    output_budget::OutputBudget,
    paths,
};
use std::{collections::BTreeMap, sync::Arc};

/// A node and everything below it.
pub(crate) struct Subtree {
    /// Length of the longest path below the node.
    longest: usize,
    /// All directories, each with the length of its path below the node.
    directories: Vec<(NodeId, usize)>,
    /// The files that count as output only once the guest renames, links or changes them.
    pub(crate) uncounted: Vec<NodeId>,
}

impl FileTree {
    /// Creates a file or a directory under a name that is free.
    pub(crate) fn create(
        &mut self,
        directory: NodeId,
        name: &str,
        kind: NodeKind,
    ) -> CallResult<NodeId> {
        let content = match kind {
            NodeKind::Directory => Content::Directory(BTreeMap::new()),
            _ => Content::File(Default::default()),
        };
        self.check_new_name(directory, name, 0)?;
        self.count_names(1)?;
        Ok(self.insert(directory, name.into(), content, true, true))
    }

    /// Creates a symbolic link to the path `target` under a name that is free.
    pub(crate) fn create_symlink(
        &mut self,
        directory: NodeId,
        name: &str,
        target: &str,
        budget: &mut OutputBudget,
    ) -> CallResult {
        self.check_new_name(directory, name, 0)?;
        self.count_names(1)?;
        budget.take(target.len() as u64)?;
        self.insert(directory, name.into(), Content::Symlink(target.into()), true, true);
        Ok(())
    }

    /// Gives a file another name that is free. It counts as one more file.
    pub(crate) fn link(
        &mut self,
        id: NodeId,
        directory: NodeId,
        name: &str,
        budget: &mut OutputBudget,
    ) -> CallResult {
        if !self.is_writable(id) {
            return Err(Errno::Xdev.into());
        }
        self.check_new_name(directory, name, 0)?;
        self.count(id, budget)?;
        self.count_names(1)?;
        let node = self.node_mut(id);
        budget.take(node.size())?;
        node.links += 1;
        self.add_entry(directory, name.into(), id);
        Ok(())
    }

    /// Removes a name of a file or symbolic link, or an empty directory.
    pub(crate) fn remove(
        &mut self,
        directory: NodeId,
        name: &str,
        kind: NodeKind,
        budget: &mut OutputBudget,
    ) -> CallResult {
        let id = self.child(directory, name)?.ok_or(Errno::Noent)?;
        self.check_movable(id)?;
        match (kind, self.kind(id)) {
            (NodeKind::Directory, NodeKind::Directory) if !self.node(id).entries()?.is_empty() => {
                return Err(Errno::Notempty.into());
            }
            (NodeKind::Directory, NodeKind::Directory) => {}
            (NodeKind::Directory, _) => return Err(Errno::Notdir.into()),
            (_, NodeKind::Directory) => return Err(Errno::Isdir.into()),
            _ => {}
        }
        if self.interface == GuestInterface::V3 {
            let path = self.path(id);
            self.node_mut(id).name = path.into();
        }
        self.remove_entry(directory, name);
        let changed_ns = self.now_ns;
        let node = self.node_mut(id);
        node.times.changed_ns = changed_ns;
        node.links -= 1;
        if node.links > 0 {
            budget.give_back(node.size());
            self.created -= 1;
        }
        self.drop_unused(id, budget);
        Ok(())
    }

    /// The nodes that a rename of this node moves.
    pub(crate) fn subtree(&self, id: NodeId) -> Subtree {
        let mut subtree = Subtree { longest: 0, directories: Vec::new(), uncounted: Vec::new() };
        for (id, below) in self.below(id) {
            subtree.longest = subtree.longest.max(below);
            let node = self.node(id);
            if let Content::Directory(_) = node.content {
                subtree.directories.push((id, below));
            } else if node.writable && !node.counted {
                subtree.uncounted.push(id);
            }
        }
        subtree
    }

    /// Renames a node, within its directory or into another one, and replaces the node that has the
    /// new name.
    pub(crate) fn rename(
        &mut self,
        (old_directory, old_name): (NodeId, &str),
        (directory, name): (NodeId, &str),
        moved: &Subtree,
        budget: &mut OutputBudget,
    ) -> CallResult {
        let id = self.child(old_directory, old_name)?.ok_or(Errno::Noent)?;
        self.check_movable(id)?;
        self.check_new_name(directory, name, moved.longest)?;
        let mut above = directory;
        while above != ROOT {
            if above == id {
                return Err(Errno::Inval.into());
            }
            above = self.parent(above);
        }
        match self.child(directory, name)? {
            Some(same) if same == id => return Ok(()),
            Some(_) => self.remove(directory, name, self.kind(id), budget)?,
            None => {}
        }
        moved.uncounted.iter().try_for_each(|&id| self.count(id, budget))?;
        let path_bytes = self.node(directory).path_bytes + 1 + name.len();
        for &(id, below) in &moved.directories {
            self.node_mut(id).path_bytes = path_bytes + below;
        }
        self.remove_entry(old_directory, old_name);
        self.unlisted.remove(&id);
        let name: Arc<str> = name.into();
        let node = self.node_mut(id);
        node.name = name.clone();
        node.parent = directory;
        self.add_entry(directory, name, id);
        Ok(())
    }

    /// Number of nodes that the guest can rename.
    pub(crate) fn movable_count(&self) -> usize {
        self.created + self.given
    }

    /// Checks that the guest may remove or rename a node.
    fn check_movable(&self, id: NodeId) -> Result<(), Errno> {
        if [ROOT, IN, OUT, TMP].contains(&id) {
            return Err(Errno::Busy);
        }
        if self.is_writable(id) { Ok(()) } else { Err(Errno::Rofs) }
    }

    /// Checks whether a node may get this name in this directory. `below` is the length of the
    /// longest path below the node.
    fn check_new_name(&self, directory: NodeId, name: &str, below: usize) -> CallResult {
        let parent = self.node(directory);
        if parent.links == 0 {
            return Err(Errno::Noent.into());
        }
        if !parent.writable && !self.host.is_root(directory, name) {
            return Err(Errno::Rofs.into());
        }
        paths::check_name(name)?;
        if parent.path_bytes + 1 + name.len() + below > paths::PATH_BYTES {
            return Err(Errno::Nametoolong.into());
        }
        Ok(())
    }
}
