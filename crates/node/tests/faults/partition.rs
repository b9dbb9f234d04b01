//! A network splits into two halves, neither of which can finalise blocks alone.

use super::test_network::{
    Node, found_at, inputs, nonstop_blocks, program,
    split_network::{LEFT, RIGHT, SplitNetwork},
    until, until_parties,
};

/// The log filter with which the leader timeouts of a validator can be counted, and the log message
/// of one: the vote to skip a leader, repeated while no quorum answers.
const LOG_FILTER: &str = "warn,node=info,commonware_consensus::simplex::actors::voter=debug";
const TIMEOUT_MESSAGE: &str = "broadcasting nullify";
/// Leader timeouts of every validator while the network is split.
const MIN_TIMEOUTS: usize = 12;

/// Runs a job until its replicas agree, which needs no validators.
fn run_until_agreed(node: &Node, out: &str) {
    let run =
        ["run", "copy.wasm", "--fresh", "--each", "in/*.txt", "--arg", "{}", "--verify", "2of2"];
    let mut args = run.to_vec();
    args.extend(["--wait", "agreed", "-o", out]);
    node.polity(&args).ok();
}

/// Waits until the last job of a node is final, fetches its results and verifies them.
fn fetch(node: &Node, out: &str) {
    node.polity(&["job", "get", "last", "-o", out]).ok();
    node.polity(&["verify", out]).ok();
}

fn heights(nodes: &[Node]) -> Vec<u64> {
    nodes.iter().map(Node::height).collect()
}

/// The number of leader timeouts of each validator.
fn timeouts_of(nodes: &[Node]) -> Vec<usize> {
    nodes.iter().map(|node| node.log().matches(TIMEOUT_MESSAGE).count()).collect()
}

#[test]
fn halves_of_a_split_network_finalise_nothing_and_the_rejoined_network_continues() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 3);
    let places = [(LEFT, 4001), (LEFT, 4002), (RIGHT, 4001), (RIGHT, 4002)];
    let homes = found_at(dir, &places, 4, nonstop_blocks());
    let split_network = SplitNetwork::new();
    let genesis = dir.join("genesis.polity");
    let genesis = genesis.to_string_lossy();
    let mut nodes: Vec<_> = homes
        .iter()
        .zip([&split_network.left, &split_network.left, &split_network.right, &split_network.right])
        .map(|(home, half)| {
            let prefix = half.prefix().with("POLITY_LOG", LOG_FILTER);
            Node::up_with(&prefix, home, &["--genesis", &genesis], None)
        })
        .collect();
    nodes.iter_mut().for_each(|node| node.ready(4));
    run_until_agreed(&nodes[0], "whole");
    fetch(&nodes[0], "whole");

    split_network.cut();
    until_parties(&mut nodes, 2);
    run_until_agreed(&nodes[0], "left");
    run_until_agreed(&nodes[2], "right");
    // Blocks that had a quorum before the split have arrived by now.
    let (before, timeouts) = (heights(&nodes), timeouts_of(&nodes));
    until("leaders to be given up", || {
        assert_eq!(heights(&nodes), before, "no block may be finalised during the split");
        let enough = |(now, before): (usize, &usize)| now >= before + MIN_TIMEOUTS;
        timeouts_of(&nodes).into_iter().zip(&timeouts).all(enough).then_some(())
    });
    for node in [&nodes[0], &nodes[2]] {
        let list = node.polity(&["job", "list", "--json"]).ok().json();
        let last = &list.as_array().unwrap()[0];
        assert_eq!((&last["state"], &last["settled"]), (&"running".into(), &0.into()), "{last}");
    }

    split_network.heal();
    until_parties(&mut nodes, 4);
    fetch(&nodes[0], "left");
    fetch(&nodes[2], "right");
    let target = before.iter().max().unwrap() + 10;
    for node in &nodes {
        until("blocks after the healing", || (node.height() >= target).then_some(()));
    }
    // Each block contains the hash of the one before, so equal last blocks mean equal chains.
    for height in before.iter().chain([&target]) {
        let height = height.to_string();
        let of = |node: &Node| {
            node.polity(&["ledger", "block", &height, "--json"]).ok().json()["block"].to_string()
        };
        let expected = of(&nodes[0]);
        assert!(nodes.iter().all(|node| of(node) == expected), "block {height}");
    }
}
