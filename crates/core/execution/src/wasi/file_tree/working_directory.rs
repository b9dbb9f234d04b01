//! The working directory of version 6, which lists each of the user's files once and nothing else.

use super::{FileTree, NodeId, NodeKind, OUT, ROOT, TMP};
use bytes::Bytes;
use protocol::InputPlace;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The beginning of the names of inputs with which the Python package runs functions.
const OWN_PREFIX: &str = "_polity_";

/// The inputs of a task while the tree is built.
pub(super) struct Given<'a> {
    /// Sorted by name.
    pub(super) inputs: &'a [(String, Bytes)],
    pub(super) places: &'a [InputPlace],
    /// The names in `/` that belong to the system, the program or the machine.
    pub(super) taken: &'a BTreeSet<Arc<str>>,
    /// The maximum number of nodes in the tree.
    pub(super) limit: usize,
}

impl FileTree {
    /// Adds the inputs at their places, and takes their other copies out of the listings. The tree
    /// already has the inputs under their names. `None` if it grows too large.
    pub(super) fn list_inputs_once(&mut self, given: &Given<'_>) -> Option<()> {
        let places: BTreeMap<_, _> = given.places.iter().map(|it| (it.name.as_str(), it)).collect();
        let mut listed = BTreeSet::from([ROOT]);
        for (name, bytes) in given.inputs.iter().filter(|(name, _)| !name.starts_with(OWN_PREFIX)) {
            let Some(path) = InputPlace::path_of(name, |above| places.get(above).copied()) else {
                continue;
            };
            let file = self.put(&path, bytes, given).or_else(|| self.put(name, bytes, given));
            if self.nodes.len() > given.limit {
                return None;
            }
            let mut node = file.unwrap_or(ROOT);
            while listed.insert(node) {
                node = self.parent(node);
            }
        }
        for &directory in &listed {
            let Ok(entries) = self.node(directory).entries() else { continue };
            let is_input = |name: &str| directory != ROOT || !given.taken.contains(name);
            let copies = entries.iter().filter(|(name, id)| is_input(name) && !listed.contains(id));
            let copies: Vec<_> = copies.map(|(_, &id)| id).collect();
            self.unlisted.extend(copies);
        }
        self.unlisted.retain(|id| !listed.contains(id));
        Some(())
    }

    /// The file with these bytes at a path, which is created unless it is there. `None` if the path
    /// is taken. The name of an input never leads to other bytes.
    fn put(&mut self, path: &str, bytes: &Bytes, given: &Given<'_>) -> Option<NodeId> {
        let first = path.split('/').next()?;
        let is_open = matches!(self.child(ROOT, first), Ok(Some(OUT | TMP)));
        if given.taken.contains(first) && !is_open {
            return None;
        }
        if let Ok(at) = given.inputs.binary_search_by(|(name, _)| name.as_str().cmp(path))
            && !are_equal(&given.inputs[at].1, bytes)
        {
            return None;
        }
        match path.split('/').try_fold(ROOT, |above, name| self.child(above, name).ok()?) {
            Some(found) => {
                let is_file = self.kind(found) == NodeKind::File;
                (is_file && are_equal(self.bytes(found), bytes)).then_some(found)
            }
            None => self.place(ROOT, path, bytes, true),
        }
    }

    /// Whether the listing of its directory shows a node. A copy of an input appears once the guest
    /// changes it, and `/out` once it has entries.
    pub(super) fn is_listed(&self, id: NodeId) -> bool {
        if !self.unlisted.contains(&id) {
            return true;
        }
        let node = self.node(id);
        node.counted || (id == OUT && node.entries().is_ok_and(|entries| !entries.is_empty()))
    }
}

/// Does not read an input of gigabytes to compare it with itself.
fn are_equal(one: &[u8], other: &[u8]) -> bool {
    std::ptr::eq(one, other) || one == other
}
