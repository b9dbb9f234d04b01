//! The files that a guest finds when it starts.

use super::{
    Content, FileTimes, FileTree, GuestInterface, IN, Node, NodeId, OUT, ROOT, START_NS, TMP,
    working_directory::Given,
};
use crate::wasi::{device, paths};
use bytes::Bytes;
use protocol::{InputPlace, port::HostView};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Maximum number of files and directories that the inputs create. Paths with many directories
/// could otherwise take much memory before the guest uses any fuel.
const NODES: usize = 65_536;

/// The tree that every run of a program begins with: the directories of the system, and the files
/// that the program carries.
pub(crate) struct ProgramFiles(FileTree);

impl ProgramFiles {
    /// `None` if a path is invalid or occurs twice.
    pub(crate) fn new(interface: GuestInterface, carried: &[(String, Bytes)]) -> Option<Self> {
        let mut tree = FileTree::empty(interface);
        let first = NodeId(tree.next);
        for (path, bytes) in carried {
            tree.place(ROOT, path.strip_prefix('/')?, bytes, false)?;
        }
        tree.carried = Arc::new(tree.nodes.split_off(&first));
        Some(Self(tree))
    }

    pub(crate) fn interface(&self) -> GuestInterface {
        self.0.interface
    }
}

impl FileTree {
    /// A tree without files of the machine.
    #[cfg(test)]
    pub(crate) fn new(
        interface: GuestInterface,
        inputs: Vec<(String, Bytes)>,
        carried: &[(String, Bytes)],
    ) -> Option<Self> {
        Self::with_host(&ProgramFiles::new(interface, carried)?, interface, inputs, &[], None)
    }

    /// A tree with `inputs` under `/in` and in `/`, and the files that the program carries at their
    /// absolute paths, read-only. An input in `/` whose path begins with a name that is taken there,
    /// such as `out`, is only under `/in`. `None` if a path is invalid or occurs twice, or if the
    /// tree is too large. Files of the machine need version 4, and take their names in `/` first.
    /// Only version 6 uses the places.
    pub(crate) fn with_host(
        files: &ProgramFiles,
        interface: GuestInterface,
        mut inputs: Vec<(String, Bytes)>,
        places: &[InputPlace],
        host: Option<&HostView>,
    ) -> Option<Self> {
        // The numbers of the nodes must not depend on the order of the inputs.
        inputs.sort_by(|(one, _), (other, _)| one.cmp(other));
        let mut tree = Self { interface, ..files.0.clone() };
        if interface == GuestInterface::V6 {
            tree.unlisted = tree.node(ROOT).entries().ok()?.values().copied().collect();
        }
        if let Some(view) = host {
            tree.place_host(view).filter(|()| interface != GuestInterface::V3)?;
        }
        let limit = tree.nodes.len() + NODES;
        for (path, bytes) in &inputs {
            if interface == GuestInterface::V3 && path.contains('/') {
                return None;
            }
            tree.place(IN, path, bytes, false).filter(|_| tree.nodes.len() <= limit)?;
        }
        if interface == GuestInterface::V3 {
            return Some(tree);
        }
        let taken: BTreeSet<Arc<str>> = tree.node(ROOT).entries().ok()?.keys().cloned().collect();
        let read_only = tree.nodes.len();
        for (path, bytes) in &inputs {
            let first = path.split('/').next().unwrap_or(path);
            if !taken.contains(first) {
                tree.place(ROOT, path, bytes, true).filter(|_| tree.nodes.len() <= limit)?;
            }
        }
        if interface == GuestInterface::V6 {
            let limit = tree.nodes.len() + NODES;
            tree.list_inputs_once(&Given { inputs: &inputs, places, taken: &taken, limit })?;
        }
        tree.given += tree.nodes.len() - read_only;
        Some(tree)
    }

    fn empty(interface: GuestInterface) -> Self {
        let mut tree = Self {
            interface,
            nodes: BTreeMap::new(),
            carried: Arc::default(),
            next: TMP.0 + 1,
            created: 0,
            given: 0,
            now_ns: START_NS,
            unlisted: BTreeSet::new(),
            host: Default::default(),
        };
        for (id, name, writable) in
            [(ROOT, "", true), (IN, "in", false), (OUT, "out", true), (TMP, "tmp", true)]
        {
            let node = Node {
                parent: ROOT,
                name: name.into(),
                content: Content::Directory(BTreeMap::new()),
                writable,
                counted: false,
                opens: 0,
                links: 1,
                path_bytes: if id == ROOT { 0 } else { 1 + name.len() },
                times: FileTimes::all(START_NS),
            };
            tree.nodes.insert(id, node);
            if id != ROOT {
                tree.add_entry(ROOT, name.into(), id);
            }
        }
        if interface != GuestInterface::V3 {
            let mut read_only = |directory, name: &str, content| {
                tree.insert(directory, name.into(), content, false, false)
            };
            let directory = read_only(ROOT, device::DIRECTORY, Content::Directory(BTreeMap::new()));
            for (name, device) in device::DEVICES {
                read_only(directory, name, Content::Device(device));
            }
        }
        tree
    }

    /// Adds a file with the directories above it.
    pub(super) fn place(
        &mut self,
        base: NodeId,
        path: &str,
        bytes: &Bytes,
        writable: bool,
    ) -> Option<NodeId> {
        let (above, name) = path.rsplit_once('/').map_or((None, path), |(a, n)| (Some(a), n));
        let mut directory = base;
        for name in above.into_iter().flat_map(|above| above.split('/')) {
            directory = match self.child(directory, name).ok()? {
                Some(found) => found,
                None => self.add(directory, name, Content::Directory(BTreeMap::new()), writable)?,
            };
        }
        if self.child(directory, name).ok()?.is_some() {
            return None;
        }
        self.add(directory, name, Content::Shared(bytes.clone()), writable)
    }

    pub(super) fn add(
        &mut self,
        directory: NodeId,
        name: &str,
        content: Content,
        writable: bool,
    ) -> Option<NodeId> {
        paths::check_name(name).ok()?;
        let path_bytes = self.node(directory).path_bytes + 1 + name.len();
        if path_bytes > paths::PATH_BYTES {
            return None;
        }
        Some(self.insert(directory, name.into(), content, writable, false))
    }
}
