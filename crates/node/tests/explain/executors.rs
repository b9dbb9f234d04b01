//! Jobs whose executors are silent, disconnected or busy, or give no result.

use super::{
    explanation::until_explained,
    order::{Order, counting},
    test_network::{NOTHING, Node, fast_blocks, found, up_all},
};
use identity::Digest;
use protocol::{Limits, Params};
use std::{fs, path::Path};

/// With these settings a home keeps a job open after its executors have given no result.
pub(crate) const RETRY_LATE: &str = "work.retry_ms = 600000";
/// With these it ends such a job at once.
const RETRY_SOON: &str = "work.retry_ms = 10";

/// Starts the nodes of two owners; the first one is the validator.
pub(crate) fn start_two(dir: &Path, params: Params, settings: [&str; 2]) -> Vec<Node> {
    let homes = found(dir, 2, 1, params);
    for (home, settings) in homes.iter().zip(settings) {
        fs::write(home.join("config.toml"), settings).unwrap();
    }
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(2));
    nodes
}

#[test]
fn a_silent_executor_is_named_with_the_end_of_its_lease() {
    let dir = tempfile::tempdir().unwrap();
    let params = Params { demonstration: true, ..fast_blocks() };
    let nodes = start_two(dir.path(), params, ["", "misbehave = \"silent\"\n"]);
    let job = Order::of(NOTHING, "2of2").submit(&nodes[0]);
    let facts = [
        "No answer yet from …",
        "(run by owner 2), asked ",
        "counts as lost)",
        "finished, with a result that stays secret",
    ];
    let explanation = until_explained(&nodes[0], job, &facts, "");
    let after = explanation.split("(a node without an answer at ").nth(1).unwrap();
    assert!(after.contains("Z (in "), "{explanation}");
}

#[test]
fn executors_that_compile_the_program_are_named_with_their_progress() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two(dir.path(), fast_blocks(), ["", ""]);
    let python = std::env::var_os("POLITY_PYTHON").expect("cargo xtask test sets POLITY_PYTHON");
    // With a further custom section it is not the program that was compiled ahead.
    let program = [&*fs::read(python).unwrap(), b"\0\x02\x01x"].concat();
    let path = dir.path().join("large.wasm");
    fs::write(&path, program).unwrap();
    let run = ["run", path.to_str().unwrap(), "--verify", "2of2", "--detach", "--json"];
    let job = serde_json::from_value(nodes[0].polity(&run).ok().json()["job"].clone()).unwrap();
    let facts = ["while nodes are compiling the program: ", "% on your node, ", "% on node …"];
    until_explained(&nodes[0], job, &facts, "");
}

#[test]
fn a_disconnected_executor_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = start_two(dir.path(), fast_blocks(), ["", ""]);
    let job = Order::of(&counting(100_000), "2of2").submit(&nodes[0]);
    until_explained(&nodes[0], job, &["No answer yet from …", "(run by owner 2)"], "");
    drop(nodes.remove(1).kill());
    let facts = [
        "of 2 owners only owner 1 is connected. Not connected: owner 2.",
        "(run by owner 2): did not answer in time",
    ];
    until_explained(&nodes[0], job, &facts, "polity up");
}

#[test]
fn an_executor_that_is_busy_with_other_jobs_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two(dir.path(), fast_blocks(), ["[work]\nnode_tasks = 1\n", ""]);
    let first = Order::of(&counting(100_000), "2of2").submit(&nodes[0]);
    until_explained(&nodes[0], first, &["No answer yet from …"], "");
    let second = Order::of(NOTHING, "2of2").submit(&nodes[0]);
    let facts = [
        "none can take its tasks now. Busy with their maximum number of tasks",
        "(run by owner 2)",
    ];
    until_explained(&nodes[0], second, &facts, "");
}

#[test]
fn an_invalid_program_is_reported_during_and_after_the_job() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two(dir.path(), fast_blocks(), [RETRY_LATE, RETRY_SOON]);
    let order = || Order { program: b"#!/bin/sh".to_vec(), ..Order::of(NOTHING, "2of2") };
    let job = order().submit(&nodes[0]);
    let facts = ["(run by owner 1)", "(run by owner 2)", "it cannot run this kind of program"];
    until_explained(&nodes[0], job, &facts, "wasm32-wasip1");
    let final_facts =
        ["Finished: 0 of 1 task final, 1 not agreed.", facts[2], "too few nodes could"];
    let job = order().submit(&nodes[1]);
    until_explained(&nodes[1], job, &final_facts, "wasm32-wasip1");
}

#[test]
fn an_order_for_another_engine_names_the_engine_and_the_nodes_that_have_it() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_two(dir.path(), fast_blocks(), [RETRY_LATE, RETRY_SOON]);
    let order = || Order { engine: Digest([9; 32]), ..Order::of(NOTHING, "2of2") };
    let job = order().submit(&nodes[0]);
    let facts = [
        "a different version of Polity's engine (…",
        "Of 1 other node whose version is known, 0 can",
    ];
    until_explained(&nodes[0], job, &facts, "submit it again with this version");
    let final_facts =
        ["the job needs a different version of the engine", "too few nodes could run it"];
    let job = order().submit(&nodes[1]);
    until_explained(&nodes[1], job, &final_facts, "polity doctor");
}

#[test]
fn a_home_names_its_lost_objects_and_the_receipt_that_it_cannot_write() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = start_two(dir.path(), fast_blocks(), [RETRY_LATE, ""]);
    let other = nodes.remove(1).kill();
    let job = Order::of(NOTHING, "2of2").submit(&nodes[0]);
    until_explained(&nodes[0], job, &["Not connected: owner 2."], "polity up");
    let home = nodes.remove(0).stop();
    fs::remove_dir_all(home.join("store")).unwrap();
    fs::remove_file(home.join("store-in-use")).unwrap();
    let mut back = Node::up(&home, &[], None);
    back.ready(1);
    let _other = Node::up(&other, &[], None);
    let facts =
        ["it could not fetch the program or an input", "This node no longer has the program"];
    until_explained(&back, job, &facts, "submit it again with all its files");
    back.polity(&["job", "cancel", &job.to_string()]).ok();
    let receipt_facts = ["the receipt is being written", " failed: its task table "];
    until_explained(&back, job, &receipt_facts, "polity doctor");
}

#[test]
fn a_node_limits_the_time_of_other_owners_but_not_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let params = Params { rules: protocol::RULES, ..fast_blocks() };
    let nodes = start_two(dir.path(), params, [RETRY_LATE, "max_task_ms = 7200000"]);
    let long =
        Order { limits: Limits::default().with_time(10_800_000), ..Order::of(NOTHING, "2of2") };
    until_explained(
        &nodes[0],
        long.submit(&nodes[0]),
        &["allows at most --time 2h"],
        "max_task_ms",
    );

    let path = dir.path().join("nothing.wasm");
    fs::write(&path, Order::of(NOTHING, "single").program).unwrap();
    let run = |node: &Node, options: &[&str]| {
        node.polity(&[&["run", path.to_str().unwrap()], options].concat())
    };
    let refused = run(&nodes[0], &["--time", "3h", "--dry-run"]);
    assert!(refused.err.contains("1 allowing at most --time 2h"), "{}", refused.err);
    run(&nodes[0], &["--time", "2h"]).ok();

    let limits = |options: &[&str]| -> Limits {
        let plan = run(&nodes[1], &[options, &["--dry-run", "--json"]].concat()).ok().json();
        serde_json::from_value(plan["limits"].clone()).unwrap()
    };
    let own = ["--owner", "owner 2", "--verify", "single"];
    assert_eq!([limits(&[]), limits(&own)], [Limits::default(), Limits::UNLIMITED]);
    run(&nodes[1], &own).ok();
    // On another owner's machine, the same job gets limits.
    nodes[1].polity(&["rerun", "--owner", "owner 1"]).ok();
}
