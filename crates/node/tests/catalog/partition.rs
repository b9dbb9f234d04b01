//! Writes on both sides of a split network, which the test in `kv/split.rs` starts.

use super::{known, owner_of};
use crate::test_network::{Node, split_network::SplitNetwork, until};
use std::{collections::BTreeSet, fs};

/// Nodes 4 to 6 are on the right side. Nodes 0 and 6 have one owner, so one name gets two writers.
pub(crate) fn names_end_with_one_root(nodes: &[Node], split: &SplitNetwork) {
    let dir = nodes[0].data.parent().unwrap();
    let names_at = |node: &Node| -> BTreeSet<String> {
        let all = node.polity(&["name", "search", "--json"]).ok().json();
        all.as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap().into()).collect()
    };
    let earlier = names_at(&nodes[0]);
    let set = |node: &Node, name: &str, content: &str| {
        fs::write(dir.join("file"), content).unwrap();
        node.polity(&["name", "set", name, "file", "--meta", &format!("says={content}")]).ok();
    };
    let owner = owner_of(&nodes[0]);
    set(&nodes[0], "removed", "x");
    nodes.iter().for_each(|node| drop(known(node, &format!("{owner}/removed"))));

    split.cut();
    nodes.iter().enumerate().for_each(|(at, node)| set(node, &format!("by-{at}"), "x"));
    set(&nodes[0], "both", "left");
    set(&nodes[6], "both", "right");
    nodes[6].polity(&["name", "remove", "removed"]).ok();
    known(&nodes[3], &format!("{owner}/by-0"));
    assert_ne!(nodes[3].polity(&["name", "describe", &format!("{owner}/by-6")]).code, Some(0));

    split.heal();
    until("one root everywhere", || {
        let root =
            |node: &Node| node.polity(&["name", "status", "--json"]).json()["root"].to_string();
        (nodes.iter().map(root).collect::<BTreeSet<_>>().len() == 1).then_some(())
    });
    for node in nodes {
        assert_eq!(
            Vec::from_iter(&names_at(node) - &earlier),
            ["both", "by-0", "by-1", "by-2", "by-3", "by-4", "by-5", "by-6"]
        );
        let both = known(node, &format!("{owner}/both"));
        assert_eq!(
            [&both["entry"]["metadata"]["says"], &both["superseded"][0]["metadata"]["says"]],
            ["right", "left"]
        );
    }
}
