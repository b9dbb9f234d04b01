//! The file system of a guest: `/in` with the inputs, which is read-only, `/out` for
//! results, `/tmp` for scratch files, `/dev` with devices, and the inputs once more in `/`,
//! where the guest may change them.
//!
//! Only files have several names, so every directory has one parent and `..` is never ambiguous.

mod common;
mod contents;
mod host;
mod initial;
mod names;
mod node;
mod outputs;
mod state;
mod working_directory;

use super::{
    GuestInterface,
    context::START_NS,
    cost,
    device::Device,
    errno::{CallResult, Errno},
    file_data::{Backing, FileData},
    output_budget::OutputBudget,
};
use crate::stop_reason::StopReason;
use identity::Digest;
pub(crate) use initial::{ProgramFiles, TaskFiles};
use node::{Content, Node};
pub(crate) use node::{FileTimes, NodeId, NodeKind};
use protocol::limits;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

pub(crate) const ROOT: NodeId = NodeId(1);
pub(crate) const IN: NodeId = NodeId(2);
pub(crate) const OUT: NodeId = NodeId(3);
const TMP: NodeId = NodeId(4);

/// Nodes with consecutive numbers that many runs share.
type Layer = Arc<BTreeMap<NodeId, Node>>;

/// An entry of a directory.
#[derive(Clone)]
pub(crate) struct DirectoryEntry {
    pub(crate) name: Arc<str>,
    pub(crate) node: NodeId,
    pub(crate) kind: NodeKind,
}

/// All files, directories and symbolic links of one guest.
#[derive(Clone)]
pub(crate) struct FileTree {
    interface: GuestInterface,
    nodes: BTreeMap<NodeId, Node>,
    /// The files of the program, and directories of common inputs, each by its first node. A run
    /// copies a node to `nodes` before it opens or changes it.
    layers: BTreeMap<NodeId, Layer>,
    pub(crate) backing: Backing,
    next: u64,
    /// Number of names of all nodes that count as output. A removed file that is open counts, too.
    created: usize,
    /// Number of nodes that the guest found and may rename.
    given: usize,
    /// The time that changed nodes get.
    now_ns: u64,
    /// Nodes that open by their paths, but that listings leave out. Empty before version 6.
    unlisted: BTreeSet<NodeId>,
    host: host::HostFiles,
}

impl FileTree {
    /// Sets the time that nodes get when the guest changes them.
    pub(crate) fn set_time(&mut self, now_ns: u64) {
        self.now_ns = now_ns;
    }

    pub(crate) fn kind(&self, id: NodeId) -> NodeKind {
        match self.node(id).content {
            Content::Directory(_) => NodeKind::Directory,
            Content::File(_) => NodeKind::File,
            Content::Symlink(_) => NodeKind::Symlink,
            Content::Device(_) => NodeKind::Device,
        }
    }

    /// The device that a node is; `None` for any other node.
    pub(crate) fn device(&self, id: NodeId) -> Option<Device> {
        match self.node(id).content {
            Content::Device(device) => Some(device),
            _ => None,
        }
    }

    /// Whether the guest may change the node or its entries.
    pub(crate) fn is_writable(&self, id: NodeId) -> bool {
        self.node(id).writable
    }

    /// The price of one step along a path.
    pub(crate) fn step_cost(&self) -> u64 {
        match self.interface {
            GuestInterface::V3 => 0,
            GuestInterface::V4 | GuestInterface::V5 | GuestInterface::V6 => cost::ENTRY,
        }
    }

    /// The directory that contains a directory. The root contains itself.
    pub(crate) fn parent(&self, directory: NodeId) -> NodeId {
        self.node(directory).parent
    }

    /// The size of a file, or of the path of a symbolic link; otherwise 0.
    pub(crate) fn size(&self, id: NodeId) -> u64 {
        self.node(id).size()
    }

    /// The content of a file; empty for any other node.
    pub(crate) fn data(&self, id: NodeId) -> &FileData {
        static EMPTY: FileData = FileData::Written(Vec::new());
        self.node(id).content.data().unwrap_or(&EMPTY)
    }

    /// The path to which a symbolic link leads; `None` for any other node.
    pub(crate) fn link_target(&self, id: NodeId) -> Option<&Arc<str>> {
        match &self.node(id).content {
            Content::Symlink(path) => Some(path),
            _ => None,
        }
    }

    /// Number of names of a node.
    pub(crate) fn link_count(&self, id: NodeId) -> u64 {
        match self.interface {
            GuestInterface::V3 => 1,
            GuestInterface::V4 | GuestInterface::V5 | GuestInterface::V6 => {
                self.node(id).links.into()
            }
        }
    }

    pub(crate) fn times(&self, id: NodeId) -> FileTimes {
        self.node(id).times
    }

    /// Sets the times that are given.
    pub(crate) fn set_times(
        &mut self,
        id: NodeId,
        accessed_ns: Option<u64>,
        modified_ns: Option<u64>,
    ) {
        let changed_ns = self.now_ns;
        let times = &mut self.node_mut(id).times;
        *times = FileTimes {
            accessed_ns: accessed_ns.unwrap_or(times.accessed_ns),
            modified_ns: modified_ns.unwrap_or(times.modified_ns),
            changed_ns,
        };
    }

    /// An entry of a directory: its name as the directory holds it, and its node.
    pub(crate) fn entry(
        &self,
        directory: NodeId,
        name: &str,
    ) -> Result<Option<(Arc<str>, NodeId)>, Errno> {
        let entry = self.node(directory).entries()?.get_key_value(name);
        Ok(entry.map(|(name, &id)| (name.clone(), id)))
    }

    pub(crate) fn child(&self, directory: NodeId, name: &str) -> Result<Option<NodeId>, Errno> {
        Ok(self.node(directory).entries()?.get(name).copied())
    }

    /// The entries of a directory that the guest sees, sorted by name.
    pub(crate) fn listing(&self, directory: NodeId) -> Result<Vec<DirectoryEntry>, Errno> {
        let entries = self.node(directory).entries()?;
        let listed = entries.iter().filter(|(_, node)| self.is_listed(**node));
        Ok(listed.map(|(name, &node)| self.described(name, node)).collect())
    }

    /// The first listed entry of a directory whose name comes after `after`.
    pub(crate) fn entry_after(
        &self,
        directory: NodeId,
        after: Option<&str>,
    ) -> Result<Option<DirectoryEntry>, Errno> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut later = self.node(directory).entries()?.range::<str, _>((start, Bound::Unbounded));
        let found = later.find(|(_, node)| self.is_listed(**node));
        Ok(found.map(|(name, &node)| self.described(name, node)))
    }

    /// How many unlisted entries [`Self::entry_after`] passes. They cost fuel like listed ones.
    pub(crate) fn unlisted_after(
        &self,
        directory: NodeId,
        after: Option<&str>,
    ) -> Result<usize, Errno> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.node(directory).entries()?.range::<str, _>((start, Bound::Unbounded));
        Ok(later.take_while(|(_, node)| !self.is_listed(**node)).count())
    }

    /// The number of all entries of a directory, listed or not.
    pub(crate) fn entry_count(&self, directory: NodeId) -> Result<usize, Errno> {
        Ok(self.node(directory).entries()?.len())
    }

    fn described(&self, name: &Arc<str>, node: NodeId) -> DirectoryEntry {
        DirectoryEntry { name: name.clone(), node, kind: self.kind(node) }
    }

    /// The absolute path of a node. For a removed node it is the last path, marked as removed.
    pub(crate) fn path(&self, id: NodeId) -> String {
        let mut node = self.node(id);
        if node.links == 0 {
            return format!("{} (removed)", node.name);
        }
        let mut names = Vec::new();
        while !node.name.is_empty() {
            names.push(&*node.name);
            node = self.node(node.parent);
        }
        names.iter().rev().fold(String::new(), |path, name| path + "/" + name)
    }

    /// Counts one more descriptor that refers to the node.
    pub(crate) fn hold(&mut self, id: NodeId) {
        self.node_mut(id).opens += 1;
    }

    /// Counts one descriptor less, and drops the node if it is removed and no other is left.
    pub(crate) fn release(&mut self, id: NodeId, budget: &mut OutputBudget) {
        self.node_mut(id).opens -= 1;
        self.drop_unused(id, budget);
    }

    /// A node and everything below it, each with the length of its path from there.
    fn below(&self, id: NodeId) -> impl Iterator<Item = (NodeId, usize)> {
        let mut open = vec![(id, 0)];
        std::iter::from_fn(move || {
            let (id, bytes) = open.pop()?;
            if let Content::Directory(entries) = &self.node(id).content {
                open.extend(entries.iter().map(|(name, &id)| (id, bytes + 1 + name.len())));
            }
            Some((id, bytes))
        })
    }

    /// Counts a file as output, because the guest renames, links or changes it.
    fn count(&mut self, id: NodeId, budget: &mut OutputBudget) -> CallResult {
        let node = self.node(id);
        if node.counted || matches!(node.content, Content::Directory(_)) {
            return Ok(());
        }
        budget.take(node.size())?;
        self.count_names(1)?;
        self.node_mut(id).counted = true;
        // An interpreter tells inputs from results by this time.
        if self.interface == GuestInterface::V6 {
            self.node_mut(id).times.changed_ns = self.now_ns;
        }
        Ok(())
    }

    fn count_names(&mut self, more: usize) -> Result<(), StopReason> {
        if self.created + more > limits::OUTPUTS {
            return Err(StopReason::OutputLimit);
        }
        self.created += more;
        Ok(())
    }

    fn insert(
        &mut self,
        parent: NodeId,
        name: Arc<str>,
        content: Content,
        writable: bool,
        counted: bool,
    ) -> NodeId {
        let id = NodeId(self.next);
        self.next += 1;
        let node = Node {
            parent,
            name: name.clone(),
            content,
            writable,
            counted,
            opens: 0,
            links: 1,
            path_bytes: self.node(parent).path_bytes + 1 + name.len(),
            times: FileTimes::all(self.now_ns),
        };
        self.nodes.insert(id, node);
        self.add_entry(parent, name, id);
        id
    }

    fn add_entry(&mut self, directory: NodeId, name: Arc<str>, id: NodeId) {
        self.entries_mut(directory).insert(name, id);
        self.touch(directory);
    }

    fn remove_entry(&mut self, directory: NodeId, name: &str) {
        self.entries_mut(directory).remove(name);
        self.touch(directory);
    }

    /// Notes that a file or directory was changed now.
    fn touch(&mut self, id: NodeId) {
        let now_ns = self.now_ns;
        let times = &mut self.node_mut(id).times;
        (times.modified_ns, times.changed_ns) = (now_ns, now_ns);
    }

    fn drop_unused(&mut self, id: NodeId, budget: &mut OutputBudget) {
        let node = self.node(id);
        if node.links == 0 && node.opens == 0 {
            budget.give_back(node.size() * node.copies());
            self.created -= usize::from(node.counted);
            if let Some(Content::File(data)) = self.nodes.remove(&id).map(|node| node.content) {
                self.backing.free(data);
            }
        }
    }

    fn find(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id).or_else(|| find_in(&self.layers, id))
    }

    fn node(&self, id: NodeId) -> &Node {
        self.find(id).expect("a node that is named or open exists")
    }

    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        self.node_and_backing(id).0
    }

    fn node_and_backing(&mut self, id: NodeId) -> (&mut Node, &mut Backing) {
        let copy =
            || find_in(&self.layers, id).expect("a node that is named or open exists").clone();
        (self.nodes.entry(id).or_insert_with(copy), &mut self.backing)
    }

    fn entries_mut(&mut self, id: NodeId) -> &mut BTreeMap<Arc<str>, NodeId> {
        match &mut self.node_mut(id).content {
            Content::Directory(entries) => entries,
            _ => panic!("only a directory has entries"),
        }
    }
}

fn find_in(layers: &BTreeMap<NodeId, Layer>, id: NodeId) -> Option<&Node> {
    layers.range(..=id).next_back()?.1.get(&id)
}

/// The inode number for a path.
pub(crate) fn inode(path: &str) -> u64 {
    let digest = Digest::of("polity inode", &[path.as_bytes()]);
    u64::from_be_bytes(std::array::from_fn(|i| digest.as_bytes()[i]))
}

#[cfg(test)]
mod tests;
