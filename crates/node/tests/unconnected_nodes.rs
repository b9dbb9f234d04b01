//! A network in which each node is connected to few others, and dials the rest when it needs them.

use crate::test_network::{Node, api_client, found, inputs, program, until, up_all};
use protocol::Params;
use serde_json::Value;
use std::fs;

const NODES: usize = 8;
/// At most three neighbours, and the validator.
const MAX_IDLE_PEERS: usize = 4;
const CONFIG: &str = "
[network]
neighbours = 2
idle_connection_ms = 300
[durability]
grace_ms = 1000
retry_ms = 500
";

fn json(node: &Node, args: &[&str]) -> Value {
    node.polity(&[args, &["--json"]].concat()).ok().json()
}

/// Waits until the connections that the last command needed have closed.
fn until_sparse(node: &Node) {
    until("idle connections to close", || {
        let metrics = api_client::metrics(&node.data);
        let peers = metrics.lines().find_map(|line| line.strip_prefix("polity_peers "))?;
        (peers.parse::<usize>().unwrap() <= MAX_IDLE_PEERS).then_some(())
    });
}

fn until_listed(node: &Node, online: usize) {
    until(&format!("{online} nodes to be listed as online"), || {
        let all = json(node, &["node", "list"]);
        let mut found = all.as_array()?.iter().filter(|it| it["connected"] == true);
        (found.clone().count() == online && found.all(|it| it["profile"].is_object())).then_some(())
    });
}

fn run(home: &Node, out: &str, options: &[&str]) {
    let job = ["run", "copy.wasm", "--each", "in/*.txt", "--arg", "{}", "--fresh", "-o", out];
    home.polity(&[&job, options].concat()).ok();
}

/// The holders that have all their shards of an object.
fn holders(node: &Node, object: &str) -> Vec<Value> {
    let found = json(node, &["storage", "where", object]);
    let all = found[0]["holders"].as_array().unwrap().iter();
    let whole = all.filter(|it| it["unreachable"].is_null() && it["present"] == it["shards"]);
    whole.map(|it| it["node"].clone()).collect()
}

#[test]
fn unconnected_nodes_take_part_and_a_dead_one_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let homes = found(dir, NODES as u8, 1, Params::default());
    for (n, home) in homes.iter().enumerate() {
        let config = format!("labels = {{ number = \"{n}\", half = \"{}\" }}{CONFIG}", n % 2);
        fs::write(home.join("config.toml"), config).unwrap();
    }
    program(dir);
    inputs(dir, 2);
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(2));
    let home = nodes.pop().unwrap();
    until_listed(&home, NODES);

    // Content that only one node has. At least one of these nodes is not connected to the home.
    until_sparse(&home);
    for (n, node) in nodes.iter().enumerate().skip(1).take(MAX_IDLE_PEERS) {
        let (text, copy) = (format!("only on node {n}"), format!("copy-{n}"));
        fs::write(dir.join("file"), &text).unwrap();
        let object = node.polity(&["put", "file"]).ok().out;
        home.polity(&["get", object.trim(), "-o", &copy]).ok();
        assert_eq!(fs::read_to_string(dir.join(copy)).unwrap(), text);
    }

    until_sparse(&home);
    fs::write(dir.join("file"), "protected\n".repeat(1_000)).unwrap();
    let put = home.polity(&["put", "file", "--durability", "4+2"]).ok();
    assert!(put.err.contains("any 2 nodes or 2 owners may be lost"), "{}", put.err);
    let object = put.out.trim();
    let before = holders(&home, object);
    assert_eq!(before.len(), 6);

    let key_of = |node: &Node| json(node, &["node", "describe"])["node"].clone();
    let victim = (1..nodes.len()).find(|n| before.contains(&key_of(&nodes[*n]))).unwrap();
    let dead = key_of(&nodes[victim]);
    until_sparse(&home);
    until_sparse(&nodes[victim]);
    let data = nodes.remove(victim).kill();

    // Jobs that need more nodes than their homes are connected to.
    run(&home, "labelled", &["--label", &format!("half={}", 1 - victim % 2), "--verify", "4of4"]);
    run(&nodes[1], "all", &["--verify", "7of7"]);
    until_listed(&home, NODES - 1);

    // Only the dead holder is replaced.
    let after = until("a new holder", || Some(holders(&home, object)).filter(|it| it.len() == 6));
    assert_eq!(before.iter().filter(|node| !after.contains(node)).collect::<Vec<_>>(), [&dead]);

    let mut returned = Node::up(&data, &[], None);
    until("the node to start", || returned.status());
    run(&nodes[1], "again", &["--label", &format!("number={victim}"), "--verify", "single"]);
}
