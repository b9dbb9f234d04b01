//! Validators and homes that are killed and return, and a validator that lost its journal of votes.

use crate::test_network;

use std::{fs, path::Path};
use test_network::{Node, found, inputs, nonstop_blocks, polity, program, until, up_all, watch};

fn run(dir: &Path, home: &str, out: &str) {
    let args = [
        "run",
        "copy.wasm",
        "--fresh",
        "--each",
        "in/*.txt",
        "--arg",
        "{}",
        "-o",
        out,
        "--data",
        home,
    ];
    let output = polity(dir, &args);
    assert_eq!(output.code, Some(0), "{}\n{}", output.out, output.err);
}

#[test]
fn one_of_four_validators_is_killed_and_returns_and_a_follower_has_the_same_chain() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 6);
    // The node of the fifth founder does not vote.
    let homes = found(dir, 5, 4, nonstop_blocks());
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(5));
    run(dir, "owner-1", "before");

    let behind = nodes[3].height();
    let dead = nodes.remove(3).kill();
    run(dir, "owner-1", "without");
    run(dir, "owner-5", "by-follower");
    nodes[0].until_height(behind + 200);

    let mut back = Node::up(&dead, &[], None);
    back.ready(5);
    let target = nodes[0].height();
    until("the returned validator to catch up", || (back.height() >= target).then_some(()));
    run(dir, "owner-4", "after");

    // The follower and the validators have the same blocks. (Each node has a certificate of a
    // quorum, but not of the same one.)
    let follower = &nodes[3];
    follower.until_height(target);
    for height in [1, behind, target] {
        let text = height.to_string();
        let block_of = |node: &Node| {
            node.polity(&["ledger", "block", &text, "--json"]).ok().json()["block"].to_string()
        };
        let expected = block_of(&nodes[0]);
        assert!(expected.len() > 100 && block_of(follower) == expected, "block {height}");
        assert!(block_of(&back) == expected, "block {height}");
    }
}

#[test]
fn a_killed_home_finishes_its_jobs_and_a_validator_without_its_votes_stays_out() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 40);
    let homes = found(dir, 4, 4, nonstop_blocks());
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));
    let args = [
        "run",
        "copy.wasm",
        "--fresh",
        "--each",
        "in/*.txt",
        "--arg",
        "{}",
        "-o",
        "out",
        "--data",
        "owner-1",
    ];
    let client = std::process::Command::new(test_network::POLITY)
        .args(args)
        .current_dir(dir)
        .stderr(fs::File::create(dir.join("client.log")).unwrap())
        .spawn();
    let mut client = client.unwrap();
    let watched = watch(&client, "polity run");
    let job = until("the job to be admitted", || {
        let output = nodes[0].polity(&["job", "list", "--json"]);
        let list: serde_json::Value = serde_json::from_str(&output.out).ok()?;
        Some(list.as_array()?.first()?["job"].as_str()?.to_string())
    });
    drop(watched);
    let home = nodes.remove(0).kill();
    let mut back = Node::up(&home, &[], None);
    back.ready(4);
    // The client continues to wait, and gets the result.
    let ended = client.wait().unwrap();
    let output = fs::read_to_string(dir.join("client.log")).unwrap();
    assert!(ended.success(), "{output}\n{}", back.log());
    let output = back.polity(&["job", "get", &job, "-o", "fetched"]);
    assert_eq!(output.code, Some(0), "{}\n{}\n{}", output.out, output.err, back.log());
    for n in 0..40 {
        let input = fs::read(dir.join(format!("in/{n}.txt"))).unwrap();
        assert_eq!(fs::read(dir.join(format!("fetched/{n}.txt"))).unwrap(), input, "{n}");
    }
    polity(dir, &["verify", "fetched", "--genesis", "genesis.polity"]).ok();

    a_validator_that_lost_its_votes_does_not_vote_again(nodes.pop().unwrap());
}

fn a_validator_that_lost_its_votes_does_not_vote_again(validator: Node) {
    until("some blocks", || (validator.height() >= 8).then_some(()));

    // Only the journal of votes is lost.
    let data = validator.kill();
    fs::remove_dir_all(data.join("consensus")).unwrap();
    let output = Node::up(&data, &[], None).expect_start_failure();
    assert!(output.contains("votes") && output.contains("polity invite --mine"), "{output}");

    // Everything but the keys and the genesis is lost: the chain of the others shows that this key
    // has voted.
    for gone in ["consensus", "chain", "cluster", "store", "store-in-use", "cache", "validator"] {
        let path = data.join(gone);
        if path.is_dir() {
            fs::remove_dir_all(path).unwrap();
        } else if path.exists() {
            fs::remove_file(path).unwrap();
        }
    }
    fs::write(data.with_extension("log"), "").unwrap();
    let output = Node::up(&data, &[], None).expect_start_failure();
    assert!(output.contains("votes"), "{output}");
}
