//! The files that a guest finds when it starts.

use super::{
    Content, FileTimes, FileTree, GuestInterface, IN, Node, NodeId, OUT, ROOT, START_NS, TMP,
    common::{self, CommonDirectory},
    working_directory::Given,
};
use crate::wasi::{
    device,
    file_data::{Backing, FileData},
    paths,
};
use bytes::Bytes;
use protocol::{
    InputPlace,
    port::{CommonInputs, HostView},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Maximum number of files and directories that the inputs create. Paths with many directories
/// could otherwise take much memory before the guest uses any fuel.
pub(super) const NODES: u64 = 65_536;

/// The files that one run adds to those of its program.
pub(crate) struct TaskFiles<'a> {
    pub(crate) own: Vec<(String, FileData)>,
    pub(crate) common: Option<&'a CommonInputs>,
    pub(crate) places: &'a [InputPlace],
    pub(crate) host: Option<&'a HostView>,
    pub(crate) backing: Backing,
}

#[derive(Clone)]
pub(super) enum TreeInput<'a> {
    File(FileData),
    /// Its name ends with a slash, so that it sorts like its files.
    Directory(&'a CommonDirectory),
}

/// The tree that every run of a program begins with: the directories of the system, and the files
/// that the program carries.
pub(crate) struct ProgramFiles(FileTree);

impl ProgramFiles {
    /// `None` if a path is invalid or occurs twice.
    pub(crate) fn new(interface: GuestInterface, carried: &[(String, Bytes)]) -> Option<Self> {
        let mut tree = FileTree::empty(interface);
        let first = NodeId(tree.next);
        for (path, bytes) in carried {
            tree.place(ROOT, path.strip_prefix('/')?, &FileData::Shared(bytes.clone()), false)?;
        }
        let carried = tree.nodes.split_off(&first);
        tree.layers.insert(first, Arc::new(carried));
        Some(Self(tree))
    }

    pub(crate) fn interface(&self) -> GuestInterface {
        self.0.interface
    }
}

impl FileTree {
    /// A tree with the inputs under `/in` and in `/`, and the files that the program carries at their
    /// absolute paths, read-only. An input in `/` whose path begins with a name that is taken there,
    /// such as `out`, is only under `/in`. `None` if a path is invalid or occurs twice, or if the
    /// tree is too large. Files of the machine need version 4, and take their names in `/` first.
    /// Only version 6 uses the places.
    pub(crate) fn of_task(
        files: &ProgramFiles,
        interface: GuestInterface,
        mut task: TaskFiles<'_>,
    ) -> Option<Self> {
        let own = std::mem::take(&mut task.own).into_iter();
        let mut inputs: Vec<_> = own.map(|(name, data)| (name, TreeInput::File(data))).collect();
        if let Some(common) = task.common.filter(|common| !common.files.is_empty()) {
            let mut with_directories = inputs.clone();
            common::add_inputs(common, task.places, &mut with_directories);
            if let Some(tree) = Self::build(files, interface, with_directories, &task) {
                return Some(tree);
            }
            // A directory may have to be merged with another one, file by file.
            for input in &common.files {
                let data = FileData::stored(input.cid, input.size_bytes);
                inputs.push((input.name.clone(), TreeInput::File(data)));
            }
        }
        Self::build(files, interface, inputs, &task)
    }

    fn build(
        files: &ProgramFiles,
        interface: GuestInterface,
        mut inputs: Vec<(String, TreeInput<'_>)>,
        task: &TaskFiles<'_>,
    ) -> Option<Self> {
        let TaskFiles { places, host, .. } = *task;
        // The numbers of the nodes must not depend on the order of the inputs.
        inputs.sort_by(|(one, _), (other, _)| one.cmp(other));
        let mut tree = Self { interface, backing: task.backing.clone(), ..files.0.clone() };
        if interface == GuestInterface::V6 {
            tree.unlisted = tree.node(ROOT).entries().ok()?.values().copied().collect();
        }
        if let Some(view) = host {
            tree.place_host(view).filter(|()| interface != GuestInterface::V3)?;
        }
        let limit = tree.next + NODES;
        for (path, input) in &inputs {
            if interface == GuestInterface::V3 && path.contains('/') {
                return None;
            }
            tree.place_input(IN, path, input, false).filter(|_| tree.next <= limit)?;
        }
        if interface == GuestInterface::V3 {
            return Some(tree);
        }
        let taken: BTreeSet<Arc<str>> = tree.node(ROOT).entries().ok()?.keys().cloned().collect();
        let read_only = tree.next;
        for (path, input) in &inputs {
            let first = path.split('/').next().unwrap_or(path);
            if !taken.contains(first) {
                tree.place_input(ROOT, path, input, true).filter(|_| tree.next <= limit)?;
            } else if matches!(input, TreeInput::Directory(_)) {
                return None;
            }
        }
        if interface == GuestInterface::V6 {
            let limit = tree.next + NODES;
            tree.list_inputs_once(&Given { inputs: &inputs, places, taken: &taken, limit })?;
        }
        tree.given += (tree.next - read_only) as usize;
        Some(tree)
    }

    fn empty(interface: GuestInterface) -> Self {
        let mut tree = Self {
            interface,
            nodes: BTreeMap::new(),
            layers: BTreeMap::new(),
            backing: Backing::default(),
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

    fn place_input(
        &mut self,
        base: NodeId,
        path: &str,
        input: &TreeInput<'_>,
        writable: bool,
    ) -> Option<NodeId> {
        match input {
            TreeInput::File(data) => self.place(base, path, data, writable),
            TreeInput::Directory(directory) => {
                self.mount(base, path.strip_suffix('/')?, directory, writable)
            }
        }
    }

    /// Adds a file with the directories above it.
    pub(super) fn place(
        &mut self,
        base: NodeId,
        path: &str,
        data: &FileData,
        writable: bool,
    ) -> Option<NodeId> {
        self.place_content(base, path, Content::File(data.clone()), writable)
    }

    pub(super) fn place_content(
        &mut self,
        base: NodeId,
        path: &str,
        content: Content,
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
        self.add(directory, name, content, writable)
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
