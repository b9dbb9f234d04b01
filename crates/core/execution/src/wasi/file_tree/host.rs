//! The files of the machine in the tree: places their copies, and finds the guest's changes.

use super::{Content, FileTimes, FileTree, IN, NodeId, NodeKind, OUT, ROOT};
use crate::wasi::{device::Device, file_data::FileData};
use protocol::{
    fleet::is_within,
    port::{HostChange, HostContent, HostEntry, HostView},
};
use std::{collections::BTreeMap, mem};

/// The tree's record of a [`HostView`].
#[derive(Clone, Default)]
pub(super) struct HostFiles {
    /// The writable paths, each with its directory. The guest may create such a path although the
    /// directory is read-only.
    roots: Vec<(NodeId, String)>,
    /// The path that each writable node had at the start.
    origins: BTreeMap<NodeId, String>,
}

impl HostFiles {
    pub(super) fn is_root(&self, directory: NodeId, name: &str) -> bool {
        self.roots.iter().any(|(parent, path)| *parent == directory && last_name(path) == name)
    }
}

impl FileTree {
    /// Places the view. Where the program carries a file, that file stays. `None` if a path is
    /// invalid or lies in `/in` or `/out`.
    pub(super) fn place_host(&mut self, view: &HostView) -> Option<()> {
        for (index, path) in view.devices.keys().enumerate() {
            let directory = self.host_directory(path)?;
            self.add(directory, last_name(path), Content::Device(Device::Host(index)), false)?;
        }
        for path in &view.writable {
            let directory = self.host_directory(path)?;
            self.host.roots.push((directory, path.clone()));
        }
        let mut placed = Vec::new();
        for (path, entry) in &view.entries {
            let directory = self.host_directory(path)?;
            let writable = view.writable.iter().any(|root| is_within(path, root));
            let id = match (self.child(directory, last_name(path)).ok()?, &entry.content) {
                (None, _) => self.add(directory, last_name(path), content_of(entry), writable)?,
                (Some(id), HostContent::Directory) if self.kind(id) == NodeKind::Directory => id,
                (Some(_), _) => continue,
            };
            self.node_mut(id).writable = writable;
            if writable {
                self.host.origins.insert(id, path.clone());
            }
            placed.push((id, entry.modified_ns));
        }
        // Times come last, because a new entry changes those of its directory.
        for (id, modified_ns) in placed {
            self.node_mut(id).times = FileTimes::all(modified_ns);
        }
        self.given += self.host.origins.len();
        Some(())
    }

    /// The directory that contains a path. Missing directories are added, read-only.
    fn host_directory(&mut self, path: &str) -> Option<NodeId> {
        let mut names = path.strip_prefix('/')?.split('/');
        if matches!(self.child(ROOT, names.clone().next()?).ok()?, Some(IN | OUT)) {
            return None;
        }
        names.next_back();
        let directory = names.try_fold(ROOT, |directory, name| {
            let found = self.child(directory, name).ok()?;
            found.or_else(|| self.add(directory, name, Content::Directory(BTreeMap::new()), false))
        });
        directory.filter(|&directory| self.kind(directory) == NodeKind::Directory)
    }

    /// Takes the writable paths out of the tree, so that they are not results, and returns how they
    /// differ from the start.
    pub(crate) fn take_host_changes(&mut self) -> BTreeMap<String, HostChange> {
        let HostFiles { roots, origins } = mem::take(&mut self.host);
        let removed = origins.values().map(|path| (path.clone(), HostChange::Removed));
        let mut changes: BTreeMap<_, _> = removed.collect();
        let mut open = Vec::new();
        for (directory, path) in roots {
            open.extend(self.entries_mut(directory).remove(last_name(&path)).map(|id| (id, path)));
        }
        while let Some((id, path)) = open.pop() {
            let node = self.node_mut(id);
            // Devices and the files that the program carries.
            if !node.writable {
                continue;
            }
            let content = match &mut node.content {
                Content::Directory(entries) => {
                    open.extend(entries.iter().map(|(name, &id)| (id, format!("{path}/{name}"))));
                    HostContent::Directory
                }
                Content::Symlink(target) => HostContent::Symlink(target.to_string()),
                file => HostContent::File(
                    file.data_mut().expect("no device is writable").share().into_bytes(),
                ),
            };
            let origin = origins.get(&id).cloned();
            if origin.as_ref() == Some(&path) && !node.counted {
                changes.remove(&path);
            } else {
                changes.insert(path, HostChange::Written { content, origin });
            }
        }
        changes
    }
}

fn content_of(entry: &HostEntry) -> Content {
    match &entry.content {
        HostContent::Directory => Content::Directory(BTreeMap::new()),
        HostContent::File(bytes) => Content::File(FileData::Shared(bytes.clone())),
        HostContent::Symlink(target) => Content::Symlink(target.as_str().into()),
    }
}

fn last_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
