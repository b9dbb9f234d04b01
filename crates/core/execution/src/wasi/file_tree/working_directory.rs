//! The working directory of version 6, which lists each of the user's files once and nothing else.

use super::{
    FileTree, NodeId, NodeKind, OUT, ROOT, TMP, common::CommonDirectory, initial::TreeInput,
};
use crate::wasi::file_data::FileData;
use protocol::InputPlace;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

/// The beginning of the names of inputs with which the Python package runs functions.
const OWN_PREFIX: &str = "_polity_";

/// The inputs of a task while the tree is built.
pub(super) struct Given<'a> {
    /// Sorted by name.
    pub(super) inputs: &'a [(String, TreeInput<'a>)],
    pub(super) places: &'a [InputPlace],
    /// The names in `/` that belong to the system, the program or the machine.
    pub(super) taken: &'a BTreeSet<Arc<str>>,
    /// The numbers of all nodes must stay below this one.
    pub(super) limit: u64,
}

impl FileTree {
    /// Adds the inputs at their places, and takes their other copies out of the listings. The tree
    /// already has the inputs under their names. `None` if it grows too large, or if the place of a
    /// common directory is taken.
    pub(super) fn list_inputs_once(&mut self, given: &Given<'_>) -> Option<()> {
        let places: BTreeMap<_, _> = given.places.iter().map(|it| (it.name.as_str(), it)).collect();
        let mut listed = BTreeSet::from([ROOT]);
        let mut listed_layers: Vec<Range<NodeId>> = Vec::new();
        for (name, input) in given.inputs.iter().filter(|(name, _)| !name.starts_with(OWN_PREFIX)) {
            let name = name.trim_end_matches('/');
            let Some(path) = InputPlace::path_of(name, |above| places.get(above).copied()) else {
                continue;
            };
            let file = match input {
                TreeInput::File(data) => {
                    self.put(&path, data, given).or_else(|| self.put(name, data, given))
                }
                TreeInput::Directory(directory) => {
                    let top = self.put_directory(name, &path, directory, given)?;
                    listed_layers.push(top..NodeId(top.0 + self.layers[&top].len() as u64));
                    Some(top)
                }
            };
            if self.next > given.limit {
                return None;
            }
            let mut node = file.unwrap_or(ROOT);
            while listed.insert(node) {
                node = self.parent(node);
            }
        }
        // In those layers, only a directory that got more entries can have unlisted ones.
        let in_layer = |id: &NodeId| listed_layers.iter().any(|layer| layer.contains(id));
        listed.retain(|id| !in_layer(id));
        listed.extend(self.nodes.keys().copied().filter(in_layer));
        for &directory in &listed {
            let Ok(entries) = self.node(directory).entries() else { continue };
            let is_input = |name: &str| directory != ROOT || !given.taken.contains(name);
            let copies = entries.iter().filter(|(name, id)| is_input(name) && !listed.contains(id));
            let copies: Vec<_> = copies.map(|(_, &id)| id).filter(|id| !in_layer(id)).collect();
            self.unlisted.extend(copies);
        }
        self.unlisted.retain(|id| !listed.contains(id));
        Some(())
    }

    fn put_directory(
        &mut self,
        name: &str,
        path: &str,
        directory: &CommonDirectory,
        given: &Given<'_>,
    ) -> Option<NodeId> {
        if path == name {
            return self.child(ROOT, name).ok()?;
        }
        if given.taken.contains(path.split('/').next()?) {
            return None;
        }
        self.mount(ROOT, path, directory, true)
    }

    /// The file with these bytes at a path, which is created unless it is there. `None` if the path
    /// is taken. The name of an input never leads to other bytes.
    fn put(&mut self, path: &str, data: &FileData, given: &Given<'_>) -> Option<NodeId> {
        let first = path.split('/').next()?;
        let is_open = matches!(self.child(ROOT, first), Ok(Some(OUT | TMP)));
        if given.taken.contains(first) && !is_open {
            return None;
        }
        if let Ok(at) = given.inputs.binary_search_by(|(name, _)| name.as_str().cmp(path))
            && let TreeInput::File(named) = &given.inputs[at].1
            && !self.backing.are_equal(named, data)
        {
            return None;
        }
        match path.split('/').try_fold(ROOT, |above, name| self.child(above, name).ok()?) {
            Some(found) => {
                let is_file = self.kind(found) == NodeKind::File;
                (is_file && self.backing.are_equal(self.data(found), data)).then_some(found)
            }
            None => self.place(ROOT, path, data, true),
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
