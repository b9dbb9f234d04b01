//! Tests of the file tree.

mod common_inputs;

use super::{
    Content, FileTree, IN, NodeId, NodeKind, OUT, ProgramFiles, ROOT, TMP, TaskFiles, inode,
};
use crate::{
    stop_reason::StopReason,
    wasi::{
        GuestInterface,
        errno::{CallError, CallResult, Errno},
        file_data::{Backing, FileData},
        output_budget::OutputBudget,
    },
};
use bytes::Bytes;
use proptest::{collection::vec, prelude::any, prop_assert_eq, proptest};
use protocol::{InputPlace, limits};

impl FileTree {
    pub(crate) fn new(
        interface: GuestInterface,
        inputs: Vec<(String, Bytes)>,
        carried: &[(String, Bytes)],
    ) -> Option<Self> {
        Self::with_places(&ProgramFiles::new(interface, carried)?, interface, inputs, &[])
    }

    fn with_places(
        files: &ProgramFiles,
        interface: GuestInterface,
        inputs: Vec<(String, Bytes)>,
        places: &[InputPlace],
    ) -> Option<Self> {
        let own = inputs.into_iter().map(|(name, bytes)| (name, FileData::Shared(bytes))).collect();
        let task = TaskFiles { own, common: None, places, host: None, backing: Backing::default() };
        Self::of_task(files, interface, task)
    }

    fn bytes(&self, id: NodeId) -> &[u8] {
        self.data(id).in_memory().unwrap()
    }
}

fn budget() -> OutputBudget {
    OutputBudget::new(1 << 20)
}

/// Writes to a new file.
fn file(tree: &mut FileTree, directory: NodeId, name: &str, bytes: &[u8]) -> NodeId {
    let id = tree.create(directory, name, NodeKind::File).unwrap();
    write(tree, id, bytes);
    id
}

fn write(tree: &mut FileTree, id: NodeId, bytes: &[u8]) {
    tree.unshare(id, &mut budget()).unwrap();
    tree.extend(id, bytes.len() as u64, &mut budget()).unwrap();
    tree.overwrite(id, 0, bytes).unwrap();
}

fn tree_of(inputs: &[(&str, &'static str)]) -> Option<FileTree> {
    let inputs = inputs.iter().map(|&(name, text)| (name.into(), text.into())).collect();
    FileTree::new(GuestInterface::V4, inputs, &[])
}

fn tree() -> FileTree {
    tree_of(&[("b", "B"), ("a", "A")]).unwrap()
}

fn rename(
    tree: &mut FileTree,
    old: (NodeId, &str),
    new: (NodeId, &str),
    budget: &mut OutputBudget,
) -> CallResult {
    let moved = tree.subtree(child(tree, old.0, old.1));
    tree.rename(old, new, &moved, budget)
}

fn child(tree: &FileTree, directory: NodeId, name: &str) -> NodeId {
    tree.child(directory, name).unwrap().unwrap()
}

fn outputs(tree: FileTree) -> Vec<(String, Bytes)> {
    tree.into_outputs().into_iter().map(|(path, data)| (path, data.into_bytes())).collect()
}

fn names(tree: FileTree) -> Vec<String> {
    tree.into_outputs().into_iter().map(|(path, _)| path).collect()
}

fn fails<T>(answer: CallResult<T>) -> CallError {
    answer.map(|_| ()).expect_err("an error was expected")
}

fn errno(errno: Errno) -> CallError {
    CallError::Errno(errno)
}

#[test]
fn inputs_need_valid_and_distinct_paths() {
    for names in
        [&["a", "a"][..], &["a/../b"], &[".."], &[""], &["a\0"], &["/a"], &["a/"], &["a", "a/b"]]
    {
        let inputs: Vec<_> = names.iter().map(|&name| (name, "x")).collect();
        assert!(tree_of(&inputs).is_none(), "{names:?}");
    }
    let deep = ["d/".repeat(2100), "f".into()].concat();
    assert!(tree_of(&[(&deep, "x")]).is_none());
    let inputs = vec![("a/b".to_owned(), Bytes::new())];
    assert!(FileTree::new(GuestInterface::V3, inputs, &[]).is_none());
}

#[test]
fn inputs_with_countless_directories_are_refused() {
    let path = |n: usize| (format!("{n}/{}f", "d/".repeat(100)), Bytes::new());
    let inputs = |count| (0..count).map(path).collect();
    assert!(FileTree::new(GuestInterface::V4, inputs(100), &[]).is_some());
    assert!(FileTree::new(GuestInterface::V4, inputs(1000), &[]).is_none());
}

#[test]
fn inputs_are_sorted_and_read_only() {
    let mut tree = tree();
    let names: Vec<_> = tree.listing(IN).unwrap().into_iter().map(|entry| entry.name).collect();
    assert_eq!(names, ["a".into(), "b".into()]);
    let after = |last| tree.entry_after(IN, last).unwrap().map(|entry| entry.name.to_string());
    let one_by_one = [None, Some("a"), Some("ab"), Some("b")].map(after);
    assert_eq!(one_by_one, [Some("a".into()), Some("b".into()), Some("b".into()), None]);
    let a = child(&tree, IN, "a");
    let mut budget = budget();
    let rofs = errno(Errno::Rofs);
    assert_eq!(fails(tree.create(IN, "c", NodeKind::File)), rofs);
    assert_eq!(fails(tree.unshare(a, &mut budget)), rofs);
    assert_eq!(fails(tree.extend(a, 9, &mut budget)), rofs);
    assert_eq!(fails(tree.truncate(a, 0, &mut budget)), rofs);
    assert_eq!(fails(tree.overwrite(a, 0, b"x")), rofs);
    assert_eq!(fails(tree.remove(IN, "a", NodeKind::File, &mut budget)), rofs);
    assert_eq!(fails(rename(&mut tree, (IN, "a"), (OUT, "a"), &mut budget)), rofs);
    assert_eq!(fails(tree.link(a, OUT, "a", &mut budget)), errno(Errno::Xdev));
    file(&mut tree, OUT, "f", b"1");
    assert_eq!(fails(rename(&mut tree, (OUT, "f"), (IN, "f"), &mut budget)), rofs);
}

#[test]
fn only_changed_and_renamed_inputs_are_outputs() {
    let inputs =
        [("read", "1"), ("changed", "2"), ("renamed", "3"), ("emptied", "4"), ("gone", "5")];
    let mut tree = tree_of(&[&inputs[..], &[("d/below", "6"), ("linked", "7")]].concat()).unwrap();
    let mut budget = budget();
    let changed = child(&tree, ROOT, "changed");
    write(&mut tree, changed, b"new");
    rename(&mut tree, (ROOT, "renamed"), (ROOT, "moved"), &mut budget).unwrap();
    tree.truncate(child(&tree, ROOT, "emptied"), 0, &mut budget).unwrap();
    tree.remove(ROOT, "gone", NodeKind::File, &mut budget).unwrap();
    rename(&mut tree, (ROOT, "d"), (ROOT, "e"), &mut budget).unwrap();
    tree.link(child(&tree, ROOT, "linked"), ROOT, "other", &mut budget).unwrap();
    assert_eq!(tree.bytes(child(&tree, IN, "changed")), b"2", "the one under /in is untouched");
    let found = outputs(tree);
    let found: Vec<_> = found.iter().map(|(path, bytes)| (&**path, &bytes[..])).collect();
    let expected: [(&str, &[u8]); 6] = [
        ("changed", b"new"),
        ("e/below", b"6"),
        ("emptied", b""),
        ("linked", b"7"),
        ("moved", b"3"),
        ("other", b"7"),
    ];
    assert_eq!(found, expected);
}

#[test]
fn renamed_linked_and_copied_inputs_take_from_the_budget() {
    let mut tree = tree_of(&[("a", "12345"), ("b", "12345"), ("c", "12345")]).unwrap();
    let mut budget = OutputBudget::new(20);
    rename(&mut tree, (ROOT, "a"), (OUT, "a"), &mut budget).unwrap();
    let b = child(&tree, ROOT, "b");
    tree.link(b, OUT, "b", &mut budget).unwrap();
    assert_eq!(budget.check(6), Err(StopReason::OutputLimit), "a once and b twice");
    assert_eq!(tree.growth(b, 7), 4, "two bytes for each of two names");
    assert_eq!(tree.movable_count(), 3 + 3);
    let c = child(&tree, ROOT, "c");
    tree.unshare(c, &mut budget).unwrap();
    assert_eq!(budget.check(1), Err(StopReason::OutputLimit));
    tree.remove(ROOT, "b", NodeKind::File, &mut budget).unwrap();
    assert_eq!(budget.check(5), Ok(()));
    tree.truncate(b, 2, &mut budget).unwrap();
    tree.remove(OUT, "b", NodeKind::File, &mut budget).unwrap();
    tree.remove(OUT, "a", NodeKind::File, &mut budget).unwrap();
    tree.remove(ROOT, "c", NodeKind::File, &mut budget).unwrap();
    assert_eq!((budget.check(20), budget.check(21)), (Ok(()), Err(StopReason::OutputLimit)));
    assert_eq!(tree.movable_count(), 3);
}

#[test]
fn files_under_out_replace_those_with_the_same_path() {
    let mut tree = tree();
    for directory in [ROOT, OUT, TMP] {
        file(&mut tree, directory, "x", if directory == OUT { b"out" } else { b"other" });
    }
    file(&mut tree, ROOT, "y", b"");
    file(&mut tree, OUT, "file", b"");
    let d = tree.create(ROOT, "file", NodeKind::Directory).unwrap();
    file(&mut tree, d, "below", b"");
    file(&mut tree, ROOT, "directory", b"");
    let d = tree.create(OUT, "directory", NodeKind::Directory).unwrap();
    file(&mut tree, d, "below", b"");
    file(&mut tree, ROOT, "empty", b"");
    tree.create(OUT, "empty", NodeKind::Directory).unwrap();
    let found = outputs(tree);
    let names: Vec<_> = found.iter().map(|(path, _)| &**path).collect();
    assert_eq!(names, ["directory/below", "empty", "file", "x", "y"]);
    assert_eq!(found[3].1, "out");
}

#[test]
fn names_that_the_system_or_the_program_uses_are_only_under_in() {
    let inputs = ["in", "out/x", "tmp", "usr/x", "other"];
    let inputs = inputs.map(|name| (name.to_owned(), Bytes::from("input"))).into();
    let library = Bytes::from(vec![7; 1000]);
    let carried = [("/usr/lib/library.zip".to_owned(), library.clone())];
    let mut tree = FileTree::new(GuestInterface::V4, inputs, &carried).unwrap();
    let entries = |directory| {
        let entries = tree.listing(directory).unwrap().into_iter();
        entries.map(|entry| entry.name.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(entries(ROOT), ["dev", "in", "other", "out", "tmp", "usr"]);
    assert_eq!(entries(IN), ["in", "other", "out", "tmp", "usr"]);
    assert!(entries(OUT).is_empty());
    let usr = child(&tree, ROOT, "usr");
    let zip = child(&tree, child(&tree, usr, "lib"), "library.zip");
    assert_eq!(tree.bytes(zip).as_ptr(), library.as_ptr(), "the bytes are shared");
    assert_eq!(fails(tree.unshare(zip, &mut budget())), errno(Errno::Rofs));
    assert_eq!(fails(tree.create(usr, "x", NodeKind::File)), errno(Errno::Rofs));
    let renamed = rename(&mut tree, (ROOT, "usr"), (ROOT, "x"), &mut budget());
    assert_eq!(fails(renamed), errno(Errno::Rofs));
    assert!(names(tree).is_empty());
}

#[test]
fn the_directories_of_the_system_stay_where_they_are() {
    let mut tree = tree();
    for name in ["in", "out", "tmp"] {
        let removed = tree.remove(ROOT, name, NodeKind::Directory, &mut budget());
        assert_eq!(fails(removed), errno(Errno::Busy));
        let renamed = rename(&mut tree, (ROOT, name), (ROOT, "x"), &mut budget());
        assert_eq!(fails(renamed), errno(Errno::Busy));
        let d = tree.create(ROOT, "d", NodeKind::Directory).unwrap();
        let replaced = rename(&mut tree, (ROOT, "d"), (ROOT, name), &mut budget());
        assert_eq!(fails(replaced), errno(Errno::Busy));
        tree.remove(ROOT, "d", NodeKind::Directory, &mut budget()).unwrap();
        assert!(!tree.nodes.contains_key(&d));
    }
}

#[test]
fn outputs_are_sorted_by_their_full_path() {
    let mut tree = tree();
    let d = tree.create(OUT, "d", NodeKind::Directory).unwrap();
    tree.create(OUT, "empty", NodeKind::Directory).unwrap();
    tree.create_symlink(OUT, "link", "c", &mut budget()).unwrap();
    file(&mut tree, d, "x", b"1");
    file(&mut tree, OUT, "d.csv", b"2");
    file(&mut tree, OUT, "c", b"");
    assert_eq!(names(tree), ["c", "d.csv", "d/x"]);
}

#[test]
fn a_removed_file_frees_its_bytes_when_it_is_closed() {
    let mut tree = FileTree::new(GuestInterface::V3, Vec::new(), &[]).unwrap();
    let mut budget = OutputBudget::new(10);
    let id = tree.create(OUT, "f", NodeKind::File).unwrap();
    tree.extend(id, 10, &mut budget).unwrap();
    tree.hold(id);
    tree.remove(OUT, "f", NodeKind::File, &mut budget).unwrap();
    assert_eq!(tree.bytes(id).len(), 10);
    assert_eq!(tree.path(id), "/out/f (removed)");
    assert_eq!(tree.movable_count(), 1);
    assert_eq!(budget.take(1), Err(StopReason::OutputLimit));
    let mut budget = OutputBudget::new(0);
    tree.release(id, &mut budget);
    assert_eq!(tree.movable_count(), 0);
    assert_eq!(budget.take(10), Ok(()));
}

#[test]
fn no_file_can_be_created_in_a_removed_directory() {
    let mut tree = tree();
    let mut budget = OutputBudget::new(10);
    let d = tree.create(OUT, "d", NodeKind::Directory).unwrap();
    tree.hold(d);
    tree.remove(OUT, "d", NodeKind::Directory, &mut budget).unwrap();
    assert_eq!(fails(tree.create(d, "f", NodeKind::File)), errno(Errno::Noent));
    tree.release(d, &mut budget);
}

#[test]
fn renaming_follows_posix() {
    let mut tree = tree();
    let mut budget = OutputBudget::new(100);
    let d = tree.create(OUT, "d", NodeKind::Directory).unwrap();
    let e = tree.create(d, "e", NodeKind::Directory).unwrap();
    let f = file(&mut tree, OUT, "f", b"f");
    file(&mut tree, e, "g", b"g");
    let mut rename = |old, new| rename(&mut tree, old, new, &mut budget);
    assert_eq!(fails(rename((OUT, "d"), (e, "d"))), errno(Errno::Inval));
    assert_eq!(fails(rename((OUT, "d"), (d, "x"))), errno(Errno::Inval));
    assert_eq!(fails(rename((OUT, "d"), (OUT, "f"))), errno(Errno::Notdir));
    assert_eq!(fails(rename((OUT, "f"), (OUT, "d"))), errno(Errno::Isdir));
    assert_eq!(fails(rename((d, "e"), (OUT, "d"))), errno(Errno::Notempty));
    assert_eq!(fails(rename((OUT, "f"), (OUT, "a/b"))), errno(Errno::Inval));
    rename((OUT, "f"), (OUT, "f")).unwrap();
    rename((OUT, "f"), (e, "g")).unwrap();
    rename((OUT, "d"), (OUT, "moved")).unwrap();
    assert_eq!(tree.path(f), "/out/moved/e/g");
    assert_eq!(tree.node(e).path_bytes, "/out/moved/e".len());
    assert_eq!(tree.created, 3, "the replaced file is gone");
}

#[test]
fn renaming_cannot_exceed_the_path_limit() {
    let mut tree = tree();
    let long = "n".repeat(limits::NAME_BYTES);
    let mut deep = tree.create(OUT, "deep", NodeKind::Directory).unwrap();
    let other = tree.create(OUT, "other", NodeKind::Directory).unwrap();
    file(&mut tree, other, &long, b"");
    while let Ok(next) = tree.create(deep, &long, NodeKind::Directory) {
        deep = next;
    }
    let depth = tree.path(deep).len();
    assert!(depth <= 4096 && depth + 256 > 4096, "{depth}");
    let renamed = rename(&mut tree, (OUT, "other"), (deep, "o"), &mut budget());
    assert_eq!(fails(renamed), errno(Errno::Nametoolong));
}

#[test]
fn the_number_of_output_files_is_limited() {
    let mut tree = tree();
    let stopped = CallError::Stop(StopReason::OutputLimit);
    for name in 0..limits::OUTPUTS {
        tree.create(OUT, &name.to_string(), NodeKind::File).unwrap();
    }
    assert_eq!(fails(tree.create(OUT, "one more", NodeKind::Directory)), stopped);
    assert_eq!(fails(rename(&mut tree, (ROOT, "a"), (ROOT, "c"), &mut budget())), stopped);
    assert_eq!(fails(tree.unshare(child(&tree, ROOT, "a"), &mut budget())), stopped);
    let link = tree.link(child(&tree, OUT, "0"), ROOT, "link", &mut budget());
    assert_eq!(fails(link), stopped);
}

#[test]
fn files_get_the_time_of_their_change() {
    let mut tree = tree();
    let begin = tree.times(child(&tree, ROOT, "a"));
    tree.set_time(begin.modified_ns + 5);
    let a = child(&tree, ROOT, "a");
    write(&mut tree, a, b"x");
    let times = tree.times(a);
    assert_eq!((times.accessed_ns, times.modified_ns), (begin.accessed_ns, begin.modified_ns + 5));
    assert_eq!(tree.times(ROOT), begin, "no entry of the directory has changed");
    tree.create(ROOT, "new", NodeKind::File).unwrap();
    assert_eq!(tree.times(ROOT).modified_ns, begin.modified_ns + 5);
    tree.set_times(a, Some(1), None);
    let set = tree.times(a);
    assert_eq!((set.accessed_ns, set.modified_ns), (1, begin.modified_ns + 5));
}

#[test]
fn an_inode_number_depends_only_on_the_path() {
    assert_eq!(inode("/in/a"), inode("/in/a"));
    assert_ne!(inode("/in/a"), inode("/in/b"));
}

/// Changes the tree in a random way. Most changes fail.
fn change(tree: &mut FileTree, [action, from, to, size]: [u8; 4], budget: &mut OutputBudget) {
    let nodes = tree.below(ROOT).map(|(id, _)| id);
    let directories: Vec<_> = nodes.filter(|id| tree.kind(*id) == NodeKind::Directory).collect();
    let place = |choice: u8| {
        let directory = directories[usize::from(choice / 4) % directories.len()];
        (directory, ["a", "b", "c", "d"][usize::from(choice % 4)])
    };
    let ((directory, name), new) = (place(from), place(to));
    let node = tree.child(directory, name).ok().flatten();
    let is_free = tree.child(new.0, new.1).is_ok_and(|node| node.is_none());
    let size = u64::from(size % 50);
    let _ = match (action % 8, node) {
        (0, None) => tree.create(directory, name, NodeKind::Directory).map(drop),
        (1, None) => tree.create(directory, name, NodeKind::File).map(drop),
        (2, None) => tree.create_symlink(directory, name, "target", budget),
        (3, Some(node)) if tree.kind(node) == NodeKind::File => tree
            .unshare(node, budget)
            .and_then(|()| tree.extend(node, size, budget))
            .and_then(|()| tree.truncate(node, size, budget)),
        (4, Some(node)) if tree.kind(node) != NodeKind::Directory && is_free => {
            tree.link(node, new.0, new.1, budget)
        }
        (5, Some(_)) => rename(tree, (directory, name), new, budget),
        (6, Some(node)) => tree.remove(directory, name, tree.kind(node), budget),
        (7, Some(node)) if tree.kind(node) == NodeKind::File => tree.truncate(node, size, budget),
        _ => Ok(()),
    };
}

proptest! {
    /// After any changes, the counters agree with the tree.
    #[test]
    fn the_counters_agree_with_the_tree(changes in vec(any::<[u8; 4]>(), 0..300)) {
        const BUDGET: u64 = 1 << 20;
        let mut tree = tree_of(&[("a", "12345"), ("b/a", "123"), ("b/c/d", "1")]).unwrap();
        let mut budget = OutputBudget::new(BUDGET);
        for each in changes {
            change(&mut tree, each, &mut budget);
        }
        let mut links = std::collections::BTreeMap::new();
        for node in tree.nodes.values() {
            if let Content::Directory(entries) = &node.content {
                entries.values().for_each(|id| *links.entry(*id).or_insert(0) += 1);
            }
        }
        for (id, node) in tree.nodes.iter().filter(|(id, _)| **id != ROOT) {
            prop_assert_eq!(node.links, links[id]);
            if tree.kind(*id) == NodeKind::Directory {
                prop_assert_eq!(node.path_bytes, tree.path(*id).len());
            }
        }
        let copies = tree.nodes.values().map(|node| node.copies());
        prop_assert_eq!(tree.created as u64, copies.sum::<u64>());
        let taken = tree.nodes.values().map(|node| node.size() * node.copies()).sum::<u64>();
        prop_assert_eq!(budget.check(BUDGET - taken), Ok(()));
        prop_assert_eq!(budget.check(BUDGET - taken + 1), Err(StopReason::OutputLimit));
    }
}

/// A tree of version 6 in which each input contains its name.
fn placed(names: &[&str], places: &[(&str, Option<&str>)]) -> FileTree {
    let inputs = names.iter().map(|&name| (name.into(), name.to_owned().into())).collect();
    let place = |&(name, path): &(&str, Option<&str>)| InputPlace {
        name: name.into(),
        path: path.map(Into::into),
    };
    let places: Vec<_> = places.iter().map(place).collect();
    let files = ProgramFiles::new(GuestInterface::V4, &[("/usr/lib.csv".into(), "x".into())]);
    FileTree::with_places(&files.unwrap(), GuestInterface::V6, inputs, &places).unwrap()
}

/// The paths that a walk from a directory finds. Modules and components list the same.
fn walk(tree: &FileTree, directory: NodeId) -> Vec<String> {
    let mut last = None;
    let mut paths = Vec::new();
    for entry in tree.listing(directory).unwrap() {
        let next = tree.entry_after(directory, last.as_deref()).unwrap().unwrap();
        assert_eq!(next.name, entry.name);
        match entry.kind {
            NodeKind::Directory => {
                let below = walk(tree, entry.node);
                assert!(!below.is_empty(), "{} is listed without files", entry.name);
                paths.extend(below.iter().map(|path| format!("{}/{path}", entry.name)));
            }
            _ => paths.push(entry.name.to_string()),
        }
        last = Some(entry.name);
    }
    assert!(tree.entry_after(directory, last.as_deref()).unwrap().is_none());
    paths
}

fn at(tree: &FileTree, path: &str) -> NodeId {
    path.split('/').fold(ROOT, |directory, name| child(tree, directory, name))
}

#[test]
fn version_6_lists_each_input_once_and_opens_it_by_its_name_too() {
    let tree = placed(
        &["_polity_code", "a.csv", "fit.py", "packages/a.whl", "step1/x/b"],
        &[
            ("a.csv", Some("data/a.csv")),
            ("packages/a.whl", None),
            ("step1", Some("results/step1")),
        ],
    );
    assert_eq!(walk(&tree, ROOT), ["data/a.csv", "fit.py", "results/step1/x/b"]);
    for path in ["results/step1/x/b", "step1/x/b", "in/step1/x/b"] {
        assert_eq!(tree.bytes(at(&tree, path)), b"step1/x/b");
    }
    assert_eq!(walk(&tree, at(&tree, "step1")), ["x/b"]);
    for path in ["_polity_code", "packages/a.whl", "usr/lib.csv", "dev/null", "tmp", "out"] {
        at(&tree, path);
    }
    assert_eq!(names(tree), [""; 0]);
}

#[test]
fn earlier_versions_ignore_places() {
    let files = ProgramFiles::new(GuestInterface::V4, &[]).unwrap();
    let places = [InputPlace { name: "a".into(), path: Some("data/a".into()) }];
    let inputs = vec![("a".into(), "A".into())];
    let tree = FileTree::with_places(&files, GuestInterface::V5, inputs, &places).unwrap();
    let listed: Vec<_> = tree.listing(ROOT).unwrap().iter().map(|it| it.name.to_string()).collect();
    assert_eq!(listed, ["a", "dev", "in", "out", "tmp"]);
}

#[test]
fn results_have_the_paths_that_the_guest_wrote_to() {
    let places = [("a", Some("raw/a")), ("b", Some("raw/b")), ("step1", Some("results/step1"))];
    let mut tree = placed(&["a", "b", "step1/c"], &places);
    for directory in ["results/step1", "step1", "out", "tmp"] {
        let directory = at(&tree, directory);
        file(&mut tree, directory, "new", b"N");
    }
    let copy = at(&tree, "a");
    write(&mut tree, copy, b"cleaned");
    rename(&mut tree, (ROOT, "b"), (ROOT, "moved"), &mut budget()).unwrap();
    assert_eq!(tree.bytes(at(&tree, "raw/a")), b"a", "the copy is another file");
    assert_eq!(
        walk(&tree, ROOT),
        ["a", "moved", "out/new", "raw/a", "raw/b", "results/step1/c", "results/step1/new"]
    );
    assert_eq!(names(tree), ["a", "moved", "new", "results/step1/new", "step1/new"]);
}

#[test]
fn inputs_in_out_and_tmp_are_there_but_are_not_results() {
    let mut tree = placed(&["b", "out/a", "out/sub/c", "tmp/d"], &[("b", Some("out/b"))]);
    assert_eq!(walk(&tree, ROOT), ["out/a", "out/b", "out/sub/c", "tmp/d"]);
    file(&mut tree, ROOT, "a", b"A");
    file(&mut tree, ROOT, "sub", b"S");
    let changed = at(&tree, "out/b");
    write(&mut tree, changed, b"B");
    assert_eq!(
        outputs(tree),
        [("a", "A"), ("b", "B"), ("sub", "S")]
            .map(|(path, text)| (path.to_owned(), Bytes::from(text)))
    );
}

#[test]
fn a_directory_lists_only_the_inputs_that_are_placed_in_it() {
    let tree = placed(&["a", "data/b"], &[("a", Some("data/a")), ("data", Some("raw/data"))]);
    assert_eq!(walk(&tree, ROOT), ["data/a", "raw/data/b"]);
    assert_eq!(tree.bytes(at(&tree, "data/b")), b"data/b");
}

#[test]
fn an_input_whose_place_is_taken_keeps_its_name() {
    for path in ["fit.py", "fit.py/x", "lib", "in/x", "dev/null", "usr/x", "out", "out/c", "a"] {
        let places = [("a", Some(path)), ("fit.py", None), ("out/c", None)];
        let tree = placed(&["a", "fit.py", "lib/b", "out/c"], &places);
        assert_eq!(walk(&tree, ROOT), ["a", "lib/b"], "{path}");
        assert_eq!(tree.bytes(at(&tree, "fit.py")), b"fit.py");
    }
    let tree = placed(&["a", "b"], &[("a", Some("x/c")), ("b", Some("x/c"))]);
    assert_eq!(walk(&tree, ROOT), ["b", "x/c"]);
}
