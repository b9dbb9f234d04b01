//! Writes on both sides of a split network.

use super::{known, owner_of};
use crate::test_network::{
    Node, found_at,
    split_network::{LEFT, RIGHT, SplitNetwork},
    until,
};
use protocol::{Params, RULES};
use std::{collections::BTreeSet, fs};

#[test]
fn three_of_seven_nodes_are_cut_off_and_all_end_with_one_root() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let split = SplitNetwork::new();
    let places =
        [(LEFT, 4001), (LEFT, 4002), (LEFT, 4003), (LEFT, 4004), (RIGHT, 4001), (RIGHT, 4002)];
    let genesis = dir.join("genesis.polity");
    let start = |(at, home): (usize, &std::path::PathBuf)| {
        fs::write(home.join("config.toml"), "[catalog]\nreconcile_ms = 1000\n").unwrap();
        let half = if at < 4 { &split.left } else { &split.right };
        Node::up_with(half.prefix(), home, &["--genesis", genesis.to_str().unwrap()], None)
    };
    let mut nodes: Vec<_> = found_at(dir, &places, 1, Params { rules: RULES, ..Params::default() })
        .iter()
        .enumerate()
        .map(start)
        .collect();
    nodes[0].ready(6);
    // The first owner has a machine on each side, so that one name gets two writers.
    let line = nodes[0].polity(&["invite", "--mine"]).ok().out;
    let join = ["--join", "-", "--listen", &format!("/ip4/{RIGHT}/udp/4003/quic-v1")];
    nodes.push(Node::up_with(split.right.prefix(), &dir.join("second"), &join, Some(&line)));
    nodes.iter_mut().for_each(|node| node.ready(6));
    let set = |node: &Node, name: &str, content: &str| {
        fs::write(dir.join("file"), content).unwrap();
        node.polity(&["name", "set", name, "file", "--meta", &format!("says={content}")]).ok();
    };
    let owner = owner_of(&nodes[0]);
    set(&nodes[0], "doomed", "x");
    nodes.iter().for_each(|node| drop(known(node, &format!("{owner}/doomed"))));

    split.cut();
    nodes.iter().enumerate().for_each(|(at, node)| set(node, &format!("by-{at}"), "x"));
    set(&nodes[0], "both", "left");
    set(&nodes[6], "both", "right");
    nodes[6].polity(&["name", "remove", "doomed"]).ok();
    known(&nodes[3], &format!("{owner}/by-0"));
    assert_ne!(nodes[3].polity(&["name", "describe", &format!("{owner}/by-6")]).code, Some(0));

    split.heal();
    until("one root everywhere", || {
        let root =
            |node: &Node| node.polity(&["name", "status", "--json"]).json()["root"].to_string();
        (nodes.iter().map(root).collect::<BTreeSet<_>>().len() == 1).then_some(())
    });
    for node in &nodes {
        let all = node.polity(&["name", "search", "--json"]).ok().json();
        let names: BTreeSet<_> =
            all.as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect();
        assert_eq!(
            Vec::from_iter(names),
            ["both", "by-0", "by-1", "by-2", "by-3", "by-4", "by-5", "by-6"]
        );
        let both = known(node, &format!("{owner}/both"));
        assert_eq!(
            [&both["entry"]["metadata"]["says"], &both["superseded"][0]["metadata"]["says"]],
            ["right", "left"]
        );
    }
}
