//! Large directories of common inputs, whose nodes all tasks of a job share.
//!
//! The files of a directory are neighbours in the sorted inputs, so their nodes get consecutive
//! numbers. The result is the same tree as if each file were placed by itself.

use super::{
    Content, FileTree, Layer, NodeId,
    initial::{NODES, TreeInput},
};
use crate::wasi::file_data::FileData;
use concurrency::lock;
use protocol::{InputPlace, port::CommonInputs};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

/// Each task builds smaller directories itself.
const MIN_FILES: usize = 16;
/// A directory is in up to three places, and its numbers depend on the task's own inputs.
const MAX_LAYERS: usize = 9;

/// What the nodes of a placed directory depend on: its parent, its own number and path, and whether
/// it is writable.
type LayerKey = (NodeId, NodeId, String, bool);

/// The common inputs in one directory of `/in`, or those directly in `/in`.
#[derive(Default)]
pub(super) struct CommonDirectory {
    /// Sorted by their paths in the directory.
    files: BTreeMap<String, FileData>,
    layers: Mutex<BTreeMap<LayerKey, Layer>>,
}

/// By their names with a final slash. The empty name stands for `/in`.
type Directories = BTreeMap<String, CommonDirectory>;

/// Adds the common inputs to those of a task. A large directory is one input, unless another input or
/// a place has a name in it.
pub(super) fn add_inputs<'a>(
    common: &'a CommonInputs,
    places: &[InputPlace],
    inputs: &mut Vec<(String, TreeInput<'a>)>,
) {
    let directories = common.derived.get_or_init(|| Box::new(directories_of(common)));
    let directories: &Directories =
        directories.downcast_ref().expect("only this file derives them");
    let own_count = inputs.len();
    for (prefix, directory) in directories {
        let own_names = inputs[..own_count].iter().map(|(name, _)| name);
        let is_whole = !prefix.is_empty()
            && directory.files.len() >= MIN_FILES
            && !own_names
                .chain(places.iter().map(|place| &place.name))
                .any(|name| name.starts_with(prefix.as_str()));
        if is_whole {
            inputs.push((prefix.clone(), TreeInput::Directory(directory)));
        } else {
            for (path, data) in &directory.files {
                inputs.push((format!("{prefix}{path}"), TreeInput::File(data.clone())));
            }
        }
    }
}

fn directories_of(common: &CommonInputs) -> Directories {
    let mut directories = Directories::new();
    for input in &common.files {
        let (prefix, path) = input.name.split_at(input.name.find('/').map_or(0, |at| at + 1));
        let data = FileData::stored(input.cid, input.size_bytes);
        directories.entry(prefix.into()).or_default().files.insert(path.into(), data);
    }
    directories
}

impl FileTree {
    /// Adds a directory with all its files. `None` if the path is taken, or a file cannot be placed.
    pub(super) fn mount(
        &mut self,
        base: NodeId,
        path: &str,
        directory: &CommonDirectory,
        writable: bool,
    ) -> Option<NodeId> {
        let top = self.place_content(base, path, Content::Directory(BTreeMap::new()), writable)?;
        let key = (self.parent(top), top, self.path(top), writable);
        let mut layers = lock(&directory.layers);
        if !layers.contains_key(&key) {
            for (path, data) in &directory.files {
                self.place(top, path, data, writable).filter(|id| id.0 - top.0 <= NODES)?;
            }
            if layers.len() == MAX_LAYERS {
                layers.clear();
            }
            layers.insert(key.clone(), Arc::new(self.nodes.split_off(&top)));
        }
        let layer = layers[&key].clone();
        self.nodes.remove(&top);
        self.next = top.0 + layer.len() as u64;
        self.layers.insert(top, layer);
        Some(top)
    }
}
