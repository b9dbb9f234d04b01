//! Tests of the directories that the tasks of a job share.

use super::{at, budget, change, names};
use crate::wasi::{
    GuestInterface,
    file_data::{self, FileData},
    file_tree::{FileTree, ProgramFiles, ROOT, TaskFiles},
};
use proptest::{collection::vec, prelude::any, prop_assert_eq, proptest};
use protocol::{Input, InputPlace, port::CommonInputs};

fn stored_input(name: String) -> Input {
    let cid = objects::Cid::of(objects::Codec::Raw, name.as_bytes());
    Input { cid, size_bytes: name.len() as u64, name }
}

/// Two directories with this many files each, and some more.
fn common_inputs(count: usize) -> CommonInputs {
    let many = (0..count).flat_map(|number| [format!("b/c/{number}"), format!("d/{number}")]);
    let names = many.chain(["b/a", "b/c/d", "d/b", "e"].map(String::from));
    CommonInputs { files: names.map(stored_input).collect(), ..CommonInputs::default() }
}

fn stored_tree(
    own: &[Input],
    common: Option<&CommonInputs>,
    places: &[InputPlace],
) -> Option<FileTree> {
    let data = |input: &Input| (input.name.clone(), FileData::stored(input.cid, input.size_bytes));
    let own = own.iter().map(data).collect();
    let task = TaskFiles { own, common, places, host: None, backing: file_data::tests::backing() };
    FileTree::of_task(&ProgramFiles::new(GuestInterface::V4, &[])?, GuestInterface::V6, task)
}

/// Everything that a guest can see of a tree after some changes, and then its results.
fn observed(mut tree: FileTree, changes: &[[u8; 4]]) -> Vec<String> {
    let mut budget = budget();
    changes.iter().for_each(|each| change(&mut tree, *each, &mut budget));
    let mut lines = vec![format!("{} {}", tree.next, tree.movable_count())];
    for (id, _) in tree.below(ROOT) {
        let node = tree.node(id);
        let place = (id, node.parent, &node.name, node.path_bytes, tree.is_listed(id));
        lines.push(format!("{place:?} {} {} {:?}", node.size(), node.writable, node.times));
    }
    lines.extend(names(tree));
    lines
}

const PATHS: [&str; 12] =
    ["a", "b", "b.x", "b/a", "b/c", "b/x", "c", "c/a", "c/b", "d", "d/a", "out/a"];

proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(96))]

    #[test]
    fn common_directories_give_the_same_tree_as_single_files(
        tasks in vec(0..PATHS.len(), 3),
        places in vec((0..5_usize, 0..=PATHS.len()), 0..4),
        changes in vec(any::<[u8; 4]>(), 0..20),
    ) {
        let place = |(name, path): (usize, usize)| InputPlace {
            name: ["a", "b", "d", "e", "b/c"][name].into(),
            path: PATHS.get(path).map(|path| path.to_string()),
        };
        let places: Vec<_> = places.into_iter().map(place).collect();
        let common = common_inputs(16);
        for task in tasks {
            let mut own = vec![stored_input(PATHS[task].into())];
            let shared = stored_tree(&own, Some(&common), &places);
            own.extend(common.files.clone());
            let single = stored_tree(&own, None, &places);
            let observe = |tree| observed(tree, &changes);
            prop_assert_eq!(shared.map(observe), single.map(observe));
        }
    }
}

#[test]
fn ten_thousand_common_files_are_placed_once_for_all_tasks() {
    let common = common_inputs(5_000);
    let places = [InputPlace { name: "d".into(), path: Some("raw/d".into()) }];
    let [first, second] = ["s1", "s2"]
        .map(|name| stored_tree(&[stored_input(name.into())], Some(&common), &places).unwrap());
    assert!(second.nodes.len() < 20);
    for path in ["in/b/c/4999", "d/0", "raw/d/7"] {
        assert!(std::ptr::eq(first.node(at(&first, path)), second.node(at(&second, path))));
    }
}
