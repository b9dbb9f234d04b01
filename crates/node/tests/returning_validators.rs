//! Validators that return: after they were away for longer than others keep blocks for them, or
//! without their ledger.

use crate::test_network;

use protocol::{Distinct, Params};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use test_network::{
    Node, crate_dir, fast_blocks, found, free_address, inputs, polity, program, until, up_all,
};

/// More blocks than the engine keeps for others when it is configured to keep one: it deletes them
/// in groups of 16, and checks every 16 blocks.
const MANY_BLOCKS: u64 = 60;

/// Parameters with which blocks come about as fast as validators answer.
fn very_fast_blocks() -> Params {
    Params { leader_timeout_ms: 90, heartbeat_ms: 60, ..Params::default() }
}

/// Founds a network whose validators keep as few blocks for others as possible.
fn found_with_few_kept_blocks(dir: &Path, count: u8, params: Params) -> Vec<PathBuf> {
    let homes = found(dir, count, count.into(), params);
    for home in &homes {
        fs::write(home.join("config.toml"), "[consensus]\nretain_blocks = 1\n").unwrap();
    }
    homes
}

/// Waits until a node has this many new blocks; returns the height.
fn grow(node: &Node, blocks: u64) -> u64 {
    let height = node.height() + blocks;
    node.until_height(height);
    height
}

/// Waits until the last node has the blocks of the others, and checks that it votes: one of the
/// others is stopped for a moment, and three of four are a quorum.
fn votes_again(nodes: &mut Vec<Node>) {
    let target = nodes[0].height();
    let last = nodes.last().unwrap();
    until("the returned validator to catch up", || (last.height() >= target).then_some(()));
    let away = nodes.remove(0).kill();
    grow(nodes.last().unwrap(), 20);
    nodes.insert(0, Node::up(&away, &[], None));
    nodes[0].ready(4);
}

#[test]
fn a_validator_that_was_away_for_longer_than_others_keep_blocks_votes_again() {
    let dir = tempfile::tempdir().unwrap();
    let homes = found_with_few_kept_blocks(dir.path(), 4, very_fast_blocks());
    let mut nodes = up_all(dir.path(), &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));
    grow(&nodes[0], 10);

    let away = nodes.remove(3).kill();
    grow(&nodes[0], MANY_BLOCKS);
    nodes.push(Node::up(&away, &[], None));
    nodes[3].ready(4);
    votes_again(&mut nodes);

    // The node fetches its ledger again, although its engine continues from where it was.
    let away = nodes.remove(3).stop();
    fs::rename(away.join("chain"), away.join("chain.aside")).unwrap();
    nodes.push(Node::up(&away, &[], None));
    nodes[3].ready(4);
    votes_again(&mut nodes);
    let status = nodes[3].polity(&["status", "--json"]).ok().json();
    assert_eq!(status["ledger_stands"], false, "{status}");
}

/// Data directories of a released version: four of five validators; the fifth one's node is
/// missing.
const RELEASED: &str = "tests/older/validators.tar.xz";

#[test]
fn validators_of_a_released_version_continue_with_their_votes_and_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let archive = crate_dir().join(RELEASED);
    let unpacked = Command::new("tar").arg("xJf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.unwrap().success());
    let mut nodes: Vec<Node> = Vec::new();
    for n in 1..=4 {
        let data = dir.path().join(format!("owner-{n}"));
        assert!(data.join("consensus/engine/blocks-values").exists());
        let listen = free_address();
        let mut args = vec!["--listen", &listen];
        let known = nodes.first_mut().map(|first| {
            let status = until("the first one to answer", || first.status());
            status["addresses"][0].as_str().unwrap().to_string()
        });
        args.extend(known.iter().flat_map(|address| ["--bootstrap", address]));
        nodes.push(Node::up(&data, &args, None));
    }
    nodes.iter_mut().for_each(|node| node.ready(4));
    // Agreements become final by the votes of all four, because one of the five is missing.
    program(dir.path());
    inputs(dir.path(), 1);
    let mut run = vec!["run", "copy.wasm", "--each", "in/*.txt", "--arg", "{}", "-o", "new"];
    run.extend(["--data", "owner-1"]);
    polity(dir.path(), &run).ok();
    for node in &nodes {
        assert!(
            !node.data.join("consensus/engine/blocks-values").exists(),
            "the blocks were moved to the new format"
        );
        node.polity(&["ledger", "block", "1"]).ok();
    }
}

/// Parameters of a network of one machine, like that of the node in the background.
fn single_machine() -> Params {
    Params { distinct: Distinct::Nodes, ..very_fast_blocks() }
}

#[test]
fn a_single_machine_restores_its_ledger_from_its_engine() {
    let dir = tempfile::tempdir().unwrap();
    let homes = found(dir.path(), 1, 1, single_machine());
    let mut node = up_all(dir.path(), &homes).remove(0);
    node.ready(1);
    let height = grow(&node, 2 * MANY_BLOCKS);
    let data = node.stop();
    fs::remove_dir_all(data.join("chain")).unwrap();
    let mut node = Node::up(&data, &[], None);
    node.ready(1);
    assert!(node.height() >= height);
    grow(&node, 5);
}

#[test]
fn a_single_machine_explains_what_to_do_when_its_ledger_is_lost() {
    let dir = tempfile::tempdir().unwrap();
    let homes = found_with_few_kept_blocks(dir.path(), 1, single_machine());
    let mut node = up_all(dir.path(), &homes).remove(0);
    node.ready(1);
    grow(&node, MANY_BLOCKS);
    let data = node.stop();
    let aside = data.join("chain.aside");
    fs::rename(data.join("chain"), &aside).unwrap();
    let output = Node::up(&data, &[], None).expect_failure(0);
    assert!(output.contains("restore 'chain'"), "{output}");
    fs::remove_dir_all(data.join("chain")).unwrap();
    fs::rename(aside, data.join("chain")).unwrap();
    let mut node = Node::up(&data, &[], None);
    node.ready(1);
    grow(&node, 5);
}

/// Returns an old copy of a sole validator, in which `l/x` is "old", and a follower that saw "new".
fn restored_sole_validator(dir: &Path) -> (PathBuf, Node) {
    let mut nodes = up_all(dir, &found(dir, 2, 1, fast_blocks()));
    nodes.iter_mut().for_each(|node| node.ready(2));
    until("the newest rules", || nodes[0].status()?.get("owner_keys").map(drop));
    nodes[0].run("kv create l/ --consistency ledger").ok();
    nodes[0].run("kv set l/x old").ok();
    let (data, copy) = (nodes.remove(0).stop(), dir.join("copy"));
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    let mut validator = Node::up(&data, &[], None);
    validator.ready(2);
    validator.run("kv set l/x new").ok();
    nodes[0].until_height(validator.height());
    fs::remove_dir_all(validator.kill()).unwrap();
    fs::rename(copy, &data).unwrap();
    (data, nodes.remove(0))
}

#[test]
fn a_sole_validator_from_an_old_copy_gets_its_later_blocks_from_a_follower() {
    let dir = tempfile::tempdir().unwrap();
    let (data, follower) = restored_sole_validator(dir.path());
    let mut validator = Node::up(&data, &[], None);
    validator.ready(2);
    validator.run("kv set l/y later").ok();
    assert_eq!(validator.run("kv get l/x").ok().out.trim(), "new");
    follower.until_height(validator.height());
}

#[test]
fn a_follower_that_missed_such_a_restore_names_the_fork_and_the_cure() {
    let dir = tempfile::tempdir().unwrap();
    let (data, follower) = restored_sole_validator(dir.path());
    let (height, follower) = (follower.height(), follower.stop());
    let mut validator = Node::up(&data, &[], None);
    validator.ready(1);
    until("the fork to be the longer chain", || {
        validator.run("kv set l/y later").ok();
        (validator.height() > height + 5).then_some(())
    });
    let mut follower = Node::up(&follower, &[], None);
    until("the fork to be found", || (follower.status()?["sync"]["forked"] == true).then_some(()));
    let report = follower.run("doctor").out;
    assert!(report.contains("The ledger has forked") && report.contains("'chain'"), "{report}");
    let data = follower.stop();
    fs::rename(data.join("chain"), dir.path().join("forked")).unwrap();
    let mut follower = Node::up(&data, &[], None);
    follower.ready(2);
    follower.until_height(validator.height());
}
