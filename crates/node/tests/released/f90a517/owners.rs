//! Data of a network of four owners, all of them validators, with a grant, a rotated key and a
//! snapshot that is spread over three nodes.

use super::unpacked;
use crate::{
    catalog::known,
    released::files,
    test_network::{Node, namespace::Namespace},
};
use std::path::Path;

/// The job of owner 0, whose results are in `out`.
const JOB: &str = "bafyreidg3vn7uzjjjdz6n55ylbjmrarbosc3uvwwcenrznzzli76wz6h2q";

#[test]
fn old_validators_continue_with_their_names_grants_keys_and_snapshots() {
    let dir = unpacked("owners");
    let dir = dir.path();
    // The addresses of the nodes are in the genesis, so the test needs a loopback of its own.
    let namespace = Namespace::network();
    check_and_stop(start(&namespace, dir), dir, JOB);
}

pub(in crate::released) fn start(namespace: &Namespace, dir: &Path) -> Vec<Node> {
    let homes = (0..4).map(|n| dir.join(format!("owner-{n}")));
    let mut nodes: Vec<_> =
        homes.map(|home| Node::up_with(namespace.prefix(), &home, &[], None)).collect();
    nodes.iter_mut().for_each(|node| node.ready(4));
    nodes
}

/// Uses the names, grants, keys and snapshots. The results of `old_job` are in `out`.
pub(in crate::released) fn check_and_stop(mut nodes: Vec<Node>, dir: &Path, old_job: &str) {
    for (node, results) in nodes.iter().zip(["out", "fleet", "rotated"]) {
        node.polity(&["verify", results]).ok();
    }
    nodes[0].polity(&["job", "get", old_job, "-o", "again"]).ok();
    assert_eq!(files(&dir.join("again")), files(&dir.join("out")));

    // Owner 2 signs with its rotated key, and finds the program by a name of owner 1.
    let key = nodes[2].polity(&["key", "show", "--json"]).ok().json();
    assert!(key["owner_key"].is_string() && key["owner_key"] != key["owner"], "{key}");
    known(&nodes[2], "Lab 1/tool@1.0.0");
    let job = ["run", "Lab 1/tool@1.0.0", "--arg", "args", "--verify", "2of3", "--fresh"];
    nodes[2].polity(&[&job[..], &["-o", "new"]].concat()).ok();
    nodes[0].polity(&["verify", "new"]).ok();

    // Owner 1 gives a command to the device of owner 0, under a grant that lasts until 2036.
    let command = ["run", "tool.wasm", "--all-nodes", "--arg", "args", "-o", "new-fleet"];
    nodes[1].polity(&command).ok();
    let report = nodes[0].polity(&["verify", "new-fleet"]).ok().out;
    assert!(report.contains("Grant") && report.contains("of Lab 0"), "{report}");

    // The snapshot survives the loss of the node that took it.
    known(&nodes[0], "Lab 3/out");
    nodes.pop().unwrap().kill();
    nodes[0].polity(&["snapshot", "restore", "Lab 3/out", "-o", "restored"]).ok();
    assert_eq!(files(&dir.join("restored")), files(&dir.join("out")));
    let _all: Vec<_> = nodes.into_iter().map(Node::stop).collect();
}

#[test]
fn a_home_refuses_the_kernels_until_the_others_are_known_to_have_them() {
    let dir = unpacked("owners");
    let program = r#"(module (import "polity_kernels" "silu" (func (param i32) (result i32)))
        (memory (export "memory") 1) (func (export "_start")))"#;
    std::fs::write(dir.path().join("kernels.wasm"), wat::parse_str(program).unwrap()).unwrap();
    let namespace = Namespace::network();
    let mut node = Node::up_with(namespace.prefix(), &dir.path().join("owner-0"), &[], None);
    node.ready(1);
    let refused = node.polity(&["run", "kernels.wasm", "-o", "new"]);
    assert!(refused.err.contains("have not adopted"), "{refused:?}");
    let refused = node.polity(&["run", "tool.wasm", "--private", "--owner", "Lab 1", "-o", "new"]);
    assert!(refused.err.contains("have not adopted"), "{refused:?}");
    assert!(!node.data.join("private").exists());
    node.stop();
}
