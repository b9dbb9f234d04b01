//! The results of a guest: the files that it has created or changed.

use super::{Content, FileTree, GuestInterface, IN, Node, NodeId, NodeKind, OUT, ROOT, TMP};
use crate::wasi::file_data::FileData;
use std::collections::BTreeSet;

/// A directory whose files are collected.
struct OpenDirectory {
    node: NodeId,
    /// The path that its results begin with.
    path: String,
    /// The directory whose files count instead, where both have the same path.
    preferred: Option<NodeId>,
}

impl FileTree {
    /// The files under `/out`, by path relative to it, and all others that the guest has created or
    /// changed outside `/tmp`, by path relative to `/`. Where two would have the same path, or one
    /// would be a directory of the other, the one under `/out` counts. The paths are sorted.
    pub(crate) fn into_outputs(self) -> Vec<(String, FileData)> {
        self.into_files("", Some(OUT))
    }

    /// The same files by their paths from `/`, for [`Self::restore_state`].
    pub(crate) fn into_state(self) -> Vec<(String, FileData)> {
        self.into_files("out", None)
    }

    fn into_files(mut self, out_path: &str, preferred: Option<NodeId>) -> Vec<(String, FileData)> {
        self.copy_directories_above_changes();
        let with_files = self.directories_with_files(OUT);
        let mut found = Vec::new();
        for (node, path, preferred) in [(OUT, out_path, None), (ROOT, "", preferred)] {
            let mut open = vec![OpenDirectory { node, path: path.into(), preferred }];
            while let Some(directory) = open.pop() {
                self.collect(&directory, &with_files, &mut open, &mut found);
            }
        }
        found.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        found
    }

    /// Makes every changed node reachable without a walk through the layers.
    fn copy_directories_above_changes(&mut self) {
        let may_have_changed =
            |node: &&Node| node.counted || (node.writable && node.entries().is_ok());
        let changed = self.nodes.values().filter(may_have_changed);
        let parents: BTreeSet<_> = changed.map(|node| node.parent).collect();
        for mut above in parents {
            // The former parent of a node may be gone.
            while !self.nodes.contains_key(&above) && self.find(above).is_some() {
                above = self.node_mut(above).parent;
            }
        }
    }

    /// Adds the results in a directory to `found`, and the directories in it to `open`.
    fn collect(
        &mut self,
        directory: &OpenDirectory,
        with_files: &BTreeSet<NodeId>,
        open: &mut Vec<OpenDirectory>,
        found: &mut Vec<(String, FileData)>,
    ) {
        let entries = self.node(directory.node).entries().into_iter().flatten();
        // The nodes of layers are unchanged, and so is everything below them.
        let entries = entries.filter(|(_, node)| self.nodes.contains_key(*node));
        let entries: Vec<_> = entries.map(|(name, &node)| self.described(name, node)).collect();
        for entry in entries.into_iter().filter(|entry| ![IN, OUT, TMP].contains(&entry.node)) {
            let slash = if directory.path.is_empty() { "" } else { "/" };
            let path = format!("{}{slash}{}", directory.path, entry.name);
            let preferred = directory
                .preferred
                .and_then(|directory| self.child(directory, &entry.name).ok()?)
                .filter(|&node| !self.is_unchanged_input(node));
            let preferred_kind = preferred.map(|node| self.kind(node));
            if entry.kind == NodeKind::Directory {
                if preferred_kind != Some(NodeKind::File) {
                    let preferred =
                        preferred.filter(|_| preferred_kind == Some(NodeKind::Directory));
                    open.push(OpenDirectory { node: entry.node, path, preferred });
                }
                continue;
            }
            let replaced = preferred_kind == Some(NodeKind::File)
                || preferred.is_some_and(|node| with_files.contains(&node));
            let node = self.node_mut(entry.node);
            if let (true, false, Some(data)) = (node.counted, replaced, node.content.data_mut()) {
                found.push((path, data.share()));
            }
        }
    }

    /// Only version 6 has inputs in `/out`.
    fn is_unchanged_input(&self, id: NodeId) -> bool {
        self.interface == GuestInterface::V6
            && self.kind(id) == NodeKind::File
            && !self.node(id).counted
    }

    /// The directories at or below `top` that have a result at any depth.
    fn directories_with_files(&self, top: NodeId) -> BTreeSet<NodeId> {
        let mut with_files = BTreeSet::new();
        for (id, _) in self.below(top) {
            let Content::Directory(entries) = &self.node(id).content else { continue };
            let is_result =
                |&id: &NodeId| self.kind(id) == NodeKind::File && !self.is_unchanged_input(id);
            if entries.values().any(is_result) {
                let mut above = id;
                while above != ROOT && with_files.insert(above) {
                    above = self.parent(above);
                }
            }
        }
        with_files
    }
}
