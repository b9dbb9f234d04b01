//! Jobs that wait in the queue, or for which no node is eligible.

use super::{
    executors::start_two,
    explanation::until_explained,
    order::{Order, counting},
    test_network::{NOTHING, Node, fast_blocks},
};
use crate::long_lived::key;
use identity::SecretKey;
use protocol::{Class, NodeRequirements, Priority, Scheduling};
use std::{collections::BTreeSet, fs, path::Path};

/// Starts the nodes of two owners with default settings; the first one is the validator.
fn start_two_default(dir: &Path) -> Vec<Node> {
    start_two(dir, fast_blocks(), ["", ""])
}

/// An order with these requirements.
fn order_with(needs: NodeRequirements) -> Order<'static> {
    Order { terms: Scheduling { needs, ..Scheduling::default() }, ..Order::of(NOTHING, "single") }
}

#[test]
fn a_job_that_no_node_can_take_names_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two_default(dir.path());
    cordoned_nodes_are_named_with_the_reason(&nodes);
    a_paused_job_says_so_and_continues_when_it_is_resumed(&nodes);
    unmet_requirements_are_named(&nodes[0]);
    reserved_cores_are_not_used_until_the_reservation_ends(&nodes);
    a_node_gets_no_task_during_its_maintenance_window(&nodes);
}

fn unmet_requirements_are_named(home: &Node) {
    let none = NodeRequirements::default;
    let labels = [("zone".to_string(), "moon".to_string())].into();
    let arch = Some("riscv64".to_string());
    let owners = BTreeSet::from([SecretKey::from_seed([77; 32]).public()]);
    let lower = "lower the requirements";
    for (needs, fact, next) in [
        (NodeRequirements { labels, ..none() }, "Without the label zone=moon: ", "labels = { zone"),
        (NodeRequirements { arch, ..none() }, "A processor other than riscv64: ", lower),
        (NodeRequirements { cpus: 4_096, ..none() }, "Fewer than 4,096 cores: ", lower),
        (
            NodeRequirements { class: Class::Restricted, ..none() },
            "May not see restricted data: ",
            "",
        ),
        (NodeRequirements { owners, ..none() }, "Of owners that the job does not name: ", ""),
    ] {
        let job = order_with(needs).submit(home);
        until_explained(home, job, &["Of 2 nodes, none", fact], next);
        home.polity(&["job", "cancel", &job.to_string()]).ok();
    }
}

fn a_paused_job_says_so_and_continues_when_it_is_resumed(nodes: &[Node]) {
    let keys: Vec<_> = nodes.iter().map(key).collect();
    // While the nodes are cordoned, the job cannot end before it is paused.
    for key in &keys {
        nodes[0].polity(&["node", "cordon", key]).ok();
    }
    let job = Order { tasks: 50, ..Order::of(NOTHING, "single") }.submit(&nodes[0]);
    nodes[0].polity(&["job", "pause", &job.to_string()]).ok();
    for key in &keys {
        nodes[0].polity(&["node", "uncordon", key]).ok();
    }
    let facts = ["Paused: running tasks continue, and no new ones start", "of 50 tasks"];
    until_explained(&nodes[0], job, &facts, "polity job resume");
    nodes[0].polity(&["job", "resume", &job.to_string()]).ok();
    until_explained(&nodes[0], job, &["Finished: 50 of 50 tasks final"], "");
}

fn cordoned_nodes_are_named_with_the_reason(nodes: &[Node]) {
    for key in nodes.iter().map(key) {
        nodes[0].polity(&["node", "cordon", &key, "--reason", "new disk"]).ok();
    }
    let job = Order::of(NOTHING, "single").submit(&nodes[0]);
    let facts = ["Of 2 nodes, none can take its tasks now.", "Cordoned (new disk): "];
    until_explained(&nodes[0], job, &facts, "polity node uncordon");
    nodes[0].polity(&["node", "uncordon", &key(&nodes[1])]).ok();
    until_explained(&nodes[0], job, &["Finished: 1 of 1 task final"], "");
    nodes[0].polity(&["node", "uncordon", &key(&nodes[0])]).ok();
}

fn a_node_gets_no_task_during_its_maintenance_window(nodes: &[Node]) {
    for key in nodes.iter().map(key) {
        nodes[0].polity(&["node", "window", &key, "--for", "1h"]).ok();
    }
    let job = Order::of(NOTHING, "single").submit(&nodes[0]);
    let facts = ["none can take its tasks now.", "In maintenance now, or soon"];
    until_explained(&nodes[0], job, &facts, "");
    nodes[0].polity(&["node", "window", &key(&nodes[0]), "--none"]).ok();
    until_explained(&nodes[0], job, &["Finished: 1 of 1 task final"], "");
}

#[test]
fn a_job_behind_others_tells_their_number_and_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two(dir.path(), fast_blocks(), ["[work]\nnode_tasks = 1\n"; 2]);
    let urgent = Scheduling { priority: Priority::Critical, ..Scheduling::default() };
    let long = Order { tasks: 40, terms: urgent, ..Order::of(&counting(3_000), "single") };
    let first = long.submit(&nodes[0]);
    until_explained(&nodes[0], first, &["40 tasks"], "");
    let low = Scheduling { priority: Priority::Low, ..Scheduling::default() };
    let job = Order { tasks: 2, terms: low, ..Order::of(NOTHING, "single") }.submit(&nodes[0]);
    let facts = ["In the queue 1 job goes first, because the priority of this one is low."];
    until_explained(&nodes[0], job, &facts, "polity job pause JOB");
    nodes[0].polity(&["job", "cancel", &first.to_string()]).ok();
    until_explained(&nodes[0], job, &["Finished: 2 of 2 tasks final"], "");
}

#[test]
fn a_submitter_at_its_replica_quota_is_told_so() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two(dir.path(), fast_blocks(), ["[work.quota]\nreplicas = 1\n"; 2]);
    let order = Order { tasks: 20, ..Order::of(&counting(3_000), "single") };
    let job = order.submit(&nodes[0]);
    let facts = ["Its owner has 1 replica", "a limit of 1"];
    until_explained(&nodes[0], job, &facts, "polity job cancel JOB");
}

/// The key of the owner of a node.
fn owner_of(node: &Node) -> String {
    let key = key(node);
    let nodes = node.polity(&["node", "list", "--json"]).ok().json();
    let all = nodes.as_array().expect("a list");
    let info_of_node =
        all.iter().find(|info| info["node"] == key.as_str()).expect("the node is admitted");
    info_of_node["owner"].as_str().expect("a key").to_string()
}

#[test]
fn an_owner_is_told_its_own_quota_and_refused_beyond_it() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two_default(dir.path());
    let owner = owner_of(&nodes[0]);
    let set = nodes[0].polity(&["cluster", "quota", "owner 1", "--jobs", "1", "--replicas", "1"]);
    assert!(set.ok().err.contains("owner 1 (…"));
    let order = Order { tasks: 20, ..Order::of(&counting(3_000), "single") };
    let job = order.submit(&nodes[0]);
    until_explained(&nodes[0], job, &["Its owner has 1 replica", "a limit of 1"], "");
    let shown = nodes[0].polity(&["cluster", "quota"]).ok().out;
    assert!(shown.contains("1 of 1") && shown.contains("its own"), "{shown}");
    fs::write(dir.path().join("nothing.wasm"), wat::parse_str(NOTHING).unwrap()).unwrap();
    let run = ["run", "nothing.wasm", "--verify", "single", "-o", "over"];
    let refused = nodes[0].polity(&run);
    assert_eq!(refused.code, Some(121), "{refused:?}");
    assert!(
        refused.err.contains("your quota of jobs here (allowed: 1, yours: 1)"),
        "{}",
        refused.err
    );
    nodes[0].polity(&["cluster", "quota", &owner, "--default"]).ok();
    nodes[0].polity(&["job", "cancel", &job.to_string()]).ok();
    nodes[0].polity(&run).ok();
}

fn reserved_cores_are_not_used_until_the_reservation_ends(nodes: &[Node]) {
    let other = owner_of(&nodes[1]);
    let keys: Vec<_> = nodes.iter().map(key).collect();
    let reserved = ["--owner", &other, "--node", &keys[0], "--node", &keys[1], "--cpus", "4096"];
    let reserve = ["cluster", "reserve", "nightly", "--for", "1h"];
    let set = nodes[0].polity(&[&reserve[..], &reserved].concat()).ok();
    assert!(set.err.contains("for the jobs of owner 2 (…"), "{set:?}");
    let shown = nodes[0].polity(&["cluster", "reserve"]).ok().out;
    assert!(shown.contains("nightly") && shown.contains("4,096 cores"), "{shown}");
    let job =
        order_with(NodeRequirements { cpus: 1, ..NodeRequirements::default() }).submit(&nodes[0]);
    until_explained(&nodes[0], job, &["Of 2 nodes, none can take its tasks now."], "");
    nodes[0].polity(&["cluster", "reserve", "nightly", "--none"]).ok();
    until_explained(&nodes[0], job, &["Finished: 1 of 1 task final"], "");
    let gone = nodes[0].polity(&["cluster", "reserve", "nightly", "--none"]);
    assert!(gone.err.contains("there is no reservation named 'nightly'"), "{gone:?}");
}
