//! Compares two snapshots by their indexes.

use crate::{
    Snapshot,
    format::{Item, ItemKind, names},
    shown,
};
use serde::Serialize;
use std::cmp::Ordering;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub change: Change,
    /// That of a directory ends in a slash.
    pub path: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    Added,
    Removed,
    /// The content, the target of a link, or the kind of the item.
    Modified,
    /// Only the mode, the owner, the time or extended attributes.
    Metadata,
}

/// What has changed from one snapshot to the other, in the order of the paths. Under different keys
/// equal content has different ids; then all files that are not empty count as modified.
pub fn diff(old: &Snapshot, new: &Snapshot) -> Vec<Difference> {
    let mut old = old.items.iter().peekable();
    let mut new = new.items.iter().peekable();
    let mut differences = Vec::new();
    loop {
        let order = match (old.peek(), new.peek()) {
            (Some(old), Some(new)) => names(&old.path).cmp(names(&new.path)),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let (change, item) = match (old.next_if(|_| order.is_le()), new.next_if(|_| order.is_ge()))
        {
            (Some(old), Some(new)) => (change_of(old, new), new),
            (Some(old), None) => (Some(Change::Removed), old),
            (None, Some(new)) => (Some(Change::Added), new),
            (None, None) => return differences,
        };
        let slash = if item.kind == ItemKind::Directory { "/" } else { "" };
        differences
            .extend(change.map(|change| Difference { change, path: shown(&item.path) + slash }));
    }
}

fn change_of(old: &Item, new: &Item) -> Option<Change> {
    let has_same_content = match (old.file(), new.file()) {
        (Some(old), Some(new)) => old.extents == new.extents,
        _ => old.kind == new.kind,
    };
    // The time of a directory follows from the changes in it, which are listed themselves.
    let mut meta = old.meta.clone();
    if new.kind == ItemKind::Directory {
        meta.modified = new.meta.modified;
    }
    if has_same_content {
        (meta != new.meta).then_some(Change::Metadata)
    } else {
        Some(Change::Modified)
    }
}
