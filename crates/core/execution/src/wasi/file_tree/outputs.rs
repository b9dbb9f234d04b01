//! The results of a guest: the files that it has created or changed.

use super::{Content, FileTree, GuestInterface, IN, NodeId, NodeKind, OUT, ROOT, TMP};
use bytes::Bytes;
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
    pub(crate) fn into_outputs(mut self) -> Vec<(String, Bytes)> {
        let with_files = self.directories_with_files(OUT);
        let mut found = Vec::new();
        for (node, preferred) in [(OUT, None), (ROOT, Some(OUT))] {
            let mut open = vec![OpenDirectory { node, path: String::new(), preferred }];
            while let Some(directory) = open.pop() {
                self.collect(&directory, &with_files, &mut open, &mut found);
            }
        }
        found.sort_unstable();
        found
    }

    /// Adds the results in a directory to `found`, and the directories in it to `open`.
    fn collect(
        &mut self,
        directory: &OpenDirectory,
        with_files: &BTreeSet<NodeId>,
        open: &mut Vec<OpenDirectory>,
        found: &mut Vec<(String, Bytes)>,
    ) {
        let entries = self.node(directory.node).entries().into_iter().flatten();
        let entries: Vec<_> = entries.map(|(name, &node)| self.described(name, node)).collect();
        for entry in entries.into_iter().filter(|entry| ![IN, OUT, TMP].contains(&entry.node)) {
            // Carried directories are read-only, so there are no results below them.
            if !self.nodes.contains_key(&entry.node) {
                continue;
            }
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
            if let (true, false, Some(bytes)) = (node.counted, replaced, node.content.share()) {
                found.push((path, bytes));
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
