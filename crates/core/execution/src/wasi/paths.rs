//! Resolves a guest's paths in the file tree, and never above the directory that they start from.

use super::{
    cost,
    errno::{CallResult, Errno},
    file_tree::{FileTree, NodeId, NodeKind},
    fuel_meter::FuelMeter,
};
use protocol::limits;
use std::sync::Arc;

/// Maximum length of an absolute path in bytes.
pub(crate) const PATH_BYTES: usize = 4096;
/// Maximum number of symbolic links that one path may lead through, as in Linux.
const SYMLINKS: u32 = 40;

/// Where a path starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PathBase {
    pub(crate) directory: NodeId,
    /// The directory above which no path leads: `directory` or one above it.
    pub(crate) floor: NodeId,
}

impl PathBase {
    /// A directory that the guest has opened.
    pub(crate) fn opened(directory: NodeId) -> Self {
        Self { directory, floor: directory }
    }
}

/// Whether a symbolic link at the end of a path is followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastLink {
    Follow,
    Keep,
}

impl LastLink {
    pub(crate) fn new(follow: bool) -> Self {
        if follow { Self::Follow } else { Self::Keep }
    }
}

/// The target of a path, which may not exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResolvedPath {
    /// The directory that contains, or would contain, the last component.
    pub(crate) directory: NodeId,
    /// The last component; `None` if the path ends in `.` or `..`.
    pub(crate) name: Option<Arc<str>>,
    /// The existing node, if there is one.
    pub(crate) node: Option<NodeId>,
    /// Whether the path ends in a slash, and so can only mean a directory.
    pub(crate) slash: bool,
}

impl ResolvedPath {
    /// Returns the existing node.
    pub(crate) fn existing(&self, tree: &FileTree) -> Result<NodeId, Errno> {
        let node = self.node.ok_or(Errno::Noent)?;
        if self.slash && tree.kind(node) != NodeKind::Directory {
            return Err(Errno::Notdir);
        }
        Ok(node)
    }

    /// Returns the name for a new node, if there is none at the path yet.
    pub(crate) fn new_name(&self, tree: &FileTree) -> Result<&str, Errno> {
        if self.node.is_some() {
            self.existing(tree)?;
            return Err(Errno::Exist);
        }
        self.name.as_deref().filter(|_| !self.slash).ok_or(Errno::Noent)
    }
}

/// Follows `path` from `base`. Absolute paths, and paths that leave the base, are refused.
pub(crate) fn resolve(
    tree: &FileTree,
    base: PathBase,
    path: &str,
    last: LastLink,
    meter: &mut FuelMeter,
) -> CallResult<ResolvedPath> {
    check_path(path)?;
    let PathBase { directory, floor } = base;
    let at = ResolvedPath { directory, name: None, node: Some(directory), slash: false };
    let mut walk = Walk { tree, floor, links_left: SYMLINKS, at };
    walk.follow(path, last, meter)?;
    Ok(walk.at)
}

/// Checks a path that a call receives or a symbolic link contains.
pub(crate) fn check_path(path: &str) -> Result<(), Errno> {
    if path.is_empty() {
        return Err(Errno::Noent);
    }
    if path.len() > PATH_BYTES {
        return Err(Errno::Nametoolong);
    }
    if path.starts_with('/') { Err(Errno::Perm) } else { Ok(()) }
}

/// A position in the tree that follows paths.
struct Walk<'a> {
    tree: &'a FileTree,
    floor: NodeId,
    links_left: u32,
    at: ResolvedPath,
}

impl Walk<'_> {
    fn follow(&mut self, path: &str, last: LastLink, meter: &mut FuelMeter) -> CallResult {
        let mut names = path.split('/').filter(|name| !name.is_empty()).peekable();
        while let Some(name) = names.next() {
            meter.charge(self.tree.step_cost())?;
            self.step(name)?;
            let followed = last == LastLink::Follow || names.peek().is_some();
            let target = self.at.node.and_then(|node| self.tree.link_target(node));
            if let (true, Some(target)) = (followed, target) {
                self.links_left = self.links_left.checked_sub(1).ok_or(Errno::Loop)?;
                meter.charge((target.len() as u64).saturating_mul(cost::PATH_BYTE))?;
                self.at.node = Some(self.at.directory);
                self.follow(target, LastLink::Follow, meter)?;
            }
        }
        self.at.slash |= path.ends_with('/');
        Ok(())
    }

    /// Goes to one component of a path.
    fn step(&mut self, name: &str) -> Result<(), Errno> {
        let at = self.at.node.ok_or(Errno::Noent)?;
        if self.tree.kind(at) != NodeKind::Directory {
            return Err(Errno::Notdir);
        }
        let (directory, name, node) = match name {
            "." => (at, None, Some(at)),
            ".." if at == self.floor => return Err(Errno::Perm),
            ".." => {
                let parent = self.tree.parent(at);
                (parent, None, Some(parent))
            }
            _ => match self.tree.entry(at, name)? {
                Some((name, node)) => (at, Some(name), Some(node)),
                None => (at, Some(name.into()), None),
            },
        };
        self.at = ResolvedPath { directory, name, node, slash: false };
        Ok(())
    }
}

/// Checks a file name: one component without control characters, as `protocol` requires of names in
/// receipts.
pub(crate) fn check_name(name: &str) -> Result<(), Errno> {
    if name.len() > limits::NAME_BYTES {
        return Err(Errno::Nametoolong);
    }
    if name.is_empty() || name == "." || name == ".." || name.contains('/') {
        return Err(Errno::Inval);
    }
    if name.chars().any(char::is_control) {
        return Err(Errno::Ilseq);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{
        CallResult, Errno, FileTree, FuelMeter, LastLink, NodeId, NodeKind, PathBase, ResolvedPath,
        check_name, cost,
    };
    use crate::wasi::{
        GuestInterface,
        errno::CallError,
        file_tree::{IN, OUT, ROOT},
        output_budget::OutputBudget,
    };

    fn tree() -> FileTree {
        let inputs = vec![("a.csv".into(), "1,2".into())];
        let mut tree = FileTree::new(GuestInterface::V4, inputs, &[]).unwrap();
        let d = tree.create(OUT, "d", NodeKind::Directory).unwrap();
        tree.create(d, "f", NodeKind::File).unwrap();
        tree
    }

    fn resolve_from(tree: &FileTree, base: PathBase, path: &str) -> CallResult<ResolvedPath> {
        super::resolve(tree, base, path, LastLink::Follow, &mut FuelMeter::new(1 << 20))
    }

    fn resolve(tree: &FileTree, base: NodeId, path: &str) -> CallResult<ResolvedPath> {
        resolve_from(tree, PathBase::opened(base), path)
    }

    fn errno(errno: Errno) -> CallResult<ResolvedPath> {
        Err(CallError::Errno(errno))
    }

    #[test]
    fn paths_cannot_leave_their_base() {
        let tree = tree();
        let d = tree.child(OUT, "d").unwrap().unwrap();
        for path in ["/", "/in/a.csv", "..", "../in/a.csv", "d/../..", "d/../../in", "./../out"] {
            assert_eq!(resolve(&tree, OUT, path), errno(Errno::Perm), "{path}");
        }
        assert_eq!(resolve(&tree, d, ".."), errno(Errno::Perm));
        assert_eq!(resolve(&tree, d, "../d/f"), errno(Errno::Perm));
    }

    #[test]
    fn paths_can_leave_a_base_with_a_higher_floor() {
        let tree = tree();
        let base = PathBase { directory: OUT, floor: ROOT };
        let input = tree.child(IN, "a.csv").unwrap();
        assert_eq!(resolve_from(&tree, base, "d/../../in/a.csv").unwrap().node, input);
        assert_eq!(resolve_from(&tree, base, "../.."), errno(Errno::Perm));
    }

    #[test]
    fn dots_and_repeated_slashes_are_resolved() {
        let tree = tree();
        let f = tree.child(tree.child(OUT, "d").unwrap().unwrap(), "f").unwrap();
        for path in ["d/f", "./d//f", "d/../d/f", "d/./f"] {
            assert_eq!(resolve(&tree, OUT, path).unwrap().node, f, "{path}");
        }
        assert_eq!(resolve(&tree, OUT, "d/..").unwrap().node, Some(OUT));
        assert_eq!(resolve(&tree, OUT, "d/f/").unwrap().existing(&tree), Err(Errno::Notdir));
        assert_eq!(resolve(&tree, OUT, "d/f/g"), errno(Errno::Notdir));
        assert_eq!(resolve(&tree, OUT, "e/.."), errno(Errno::Noent));
        assert_eq!(resolve(&tree, IN, "b.csv").unwrap().existing(&tree), Err(Errno::Noent));
        assert_eq!(resolve(&tree, IN, ""), errno(Errno::Noent));
        assert_eq!(resolve(&tree, IN, &"a/".repeat(3000)), errno(Errno::Nametoolong));
    }

    #[test]
    fn symbolic_links_are_followed_from_their_directory_up_to_a_bound() {
        let mut tree = tree();
        let mut budget = OutputBudget::new(1000);
        let d = tree.child(OUT, "d").unwrap().unwrap();
        let f = tree.child(d, "f").unwrap();
        let mut link = |directory, name: &str, target: &str| {
            tree.create_symlink(directory, name, target, &mut budget).unwrap();
        };
        link(OUT, "to d", "d/.");
        link(d, "up", "../d/f");
        link(OUT, "far", "to d/up");
        link(OUT, "new", "d/new");
        link(OUT, "out", "../in");
        link(OUT, "loop", "./loop");
        link(OUT, "0", "d/f");
        for n in 1..=40 {
            link(OUT, &n.to_string(), &(n - 1).to_string());
        }
        for path in ["to d/f", "to d/up", "far", "39"] {
            assert_eq!(resolve(&tree, OUT, path).unwrap().node, f, "{path}");
        }
        assert_eq!(resolve(&tree, OUT, "40"), errno(Errno::Loop));
        assert_eq!(resolve(&tree, OUT, "loop"), errno(Errno::Loop));
        assert_eq!(resolve(&tree, OUT, "out/a.csv"), errno(Errno::Perm));
        let new = resolve(&tree, OUT, "new").unwrap();
        assert_eq!((new.directory, new.name.as_deref(), new.node), (d, Some("new"), None));
        assert_eq!(resolve(&tree, OUT, "far/").unwrap().existing(&tree), Err(Errno::Notdir));
        let mut meter = FuelMeter::new(1 << 20);
        let base = PathBase::opened(OUT);
        let kept = super::resolve(&tree, base, "to d/up", LastLink::Keep, &mut meter).unwrap();
        assert_eq!(kept.node, tree.child(d, "up").unwrap());
        let used = 4 * cost::ENTRY + cost::PATH_BYTE * "d/.".len() as u64;
        assert_eq!(meter.left(), (1 << 20) - used, "four steps and one link");
    }

    #[test]
    fn invalid_file_names_are_refused() {
        for name in ["", ".", "..", "a/b", "a\0", "a\n", "\u{85}", &"x".repeat(256)] {
            assert!(check_name(name).is_err(), "{name:?}");
        }
        check_name("temperature 2026-11 (°C).csv").unwrap();
    }
}
