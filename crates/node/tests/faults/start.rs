//! A node that starts slowly executes the tasks that it is given meanwhile.

use super::test_network::{Node, fast_blocks, found, inputs, polity, program, until, watch};
use std::{
    fs::File,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

/// How long the worker continues to start after it was given tasks: longer than its home would try
/// to reach a node that accepts no messages.
const MIN_START_TIME: Duration = Duration::from_secs(2);

/// The first validator cannot vote before it has asked two others, so the test controls how long
/// its start takes.
#[test]
fn a_worker_executes_tasks_that_it_was_given_during_its_start() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 2);
    let homes = found(dir, 5, 4, fast_blocks());
    let genesis = dir.join("genesis.polity");
    let genesis = genesis.to_string_lossy();
    let up = |n: usize| Node::up(&homes[n], &["--genesis", &genesis], None);
    let wait_until_asked = |node: &Node, asked: u32| {
        let line = format!("waiting until enough other validators answer answered={asked}");
        until("a validator to wait for others", || node.log().contains(&line).then_some(()));
    };

    let mut home = up(4);
    let worker = up(0);
    wait_until_asked(&worker, 0);
    home.ready(2);
    let args = ["run", "copy.wasm", "--each", "in/*.txt", "--arg", "{}", "--verify", "2of2"];
    let log = dir.join("client.log");
    let mut client = Command::new(super::test_network::POLITY)
        .args(args)
        .args(["-o", "out", "--data", "owner-5"])
        .current_dir(dir)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(&log).unwrap())
        .spawn()
        .unwrap();
    let _watched = watch(&client, "polity run");
    until("both nodes to be asked", || {
        let list = home.polity(&["job", "list", "--json"]).ok().json();
        let job = list.as_array()?.first()?["job"].as_str()?.to_string();
        let job = home.polity(&["job", "describe", &job, "--json"]).ok().json();
        let asked = |task: &serde_json::Value| task["replicas"].as_array().map(Vec::len) == Some(2);
        job["tasks"].as_array()?.iter().all(asked).then_some(())
    });
    // The home waits for the worker and assigns the tasks to no other node.
    let asked = Instant::now();
    until("a long start", || {
        let list = home.polity(&["job", "list", "--json"]).ok().json();
        assert_eq!(list[0]["agreed"], 0, "{list}");
        (asked.elapsed() >= MIN_START_TIME).then_some(())
    });
    let others = [up(1), up(2)];
    let ended = until("the job to end", || client.try_wait().unwrap());
    let output = std::fs::read_to_string(&log).unwrap();
    assert!(ended.success(), "{output}\n{}\n{}", home.log(), worker.log());
    polity(dir, &["verify", "out", "--genesis", "genesis.polity"]).ok();
    drop(others);
}
