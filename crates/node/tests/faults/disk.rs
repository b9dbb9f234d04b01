//! A disk fills up: its node reports that and stops, and all other nodes continue.

use super::{
    load::assert_copied,
    test_network::{
        Node, found, inputs, namespace::Namespace, nonstop_blocks, polity, program, until,
    },
};
use std::{fs, path::Path};

/// Size of the disk, and space that the store reserves for the journals.
const DISK_MIB: u32 = 32;
const SETTINGS: &str = "[storage]\nreserve_bytes = 8388608\n";
/// Free space at first: less than the reserve, and enough for the journals.
const LEFT_BYTES: u64 = 4 << 20;

/// Runs a job at a node with enough space. It must succeed in spite of the full disk elsewhere.
fn run_job(dir: &Path, home: &Path, out: &str) {
    let run =
        ["run", "copy.wasm", "--fresh", "--each", "in/*.txt", "--arg", "{}", "--verify", "2of3"];
    let home = home.to_string_lossy();
    let mut args = run.to_vec();
    args.extend(["-o", out, "--data", &home]);
    polity(dir, &args).ok();
    assert_copied(dir, &dir.join(out));
    polity(dir, &["verify", out, "--genesis", "genesis.polity"]).ok();
}

/// Fills a disk except for `left_bytes`.
fn fill(namespace: &Namespace, at: &Path, left_bytes: u64) {
    let at = at.display();
    namespace.prefix().shell(&format!(
        "free=$(($(stat -f -c '%a * %S' '{at}'))); \
         head -c $((free > {left_bytes} ? free - {left_bytes} : 0)) /dev/zero >> '{at}/ballast'"
    ));
}

/// Fills the rest of a disk. The node may use some of it first: then `head` reaches the end of the
/// disk.
fn fill_up(namespace: &Namespace, at: &Path) {
    let at = at.display();
    namespace.prefix().shell(&format!(
        "head -c {DISK_MIB}M /dev/zero >> '{at}/ballast' 2>/dev/null || test -s '{at}/ballast'"
    ));
}

/// Fills the disk of the node `full`, out of five nodes of which the last one does not vote.
fn test_full_disk(full: usize) {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 3);
    let homes = found(dir, 5, 4, nonstop_blocks());
    fs::write(homes[full].join("config.toml"), SETTINGS).unwrap();
    let namespace = Namespace::disk(&homes[full], DISK_MIB);
    let genesis = dir.join("genesis.polity");
    let genesis = genesis.to_string_lossy();
    let mut nodes: Vec<_> = homes
        .iter()
        .enumerate()
        .map(|(n, home)| {
            let prefix = if n == full { namespace.prefix().clone() } else { Default::default() };
            Node::up_with(&prefix, home, &["--genesis", &genesis], None)
        })
        .collect();
    nodes.iter_mut().for_each(|node| node.ready(5));
    run_job(dir, &homes[0], "before");

    // With less free space than the reserve, the node refuses content, and its journals continue.
    fill(&namespace, &homes[full], LEFT_BYTES);
    fs::write(dir.join("in/new.txt"), "no node has this content yet").unwrap();
    let order =
        ["run", "copy.wasm", "--fresh", "--each", "in/*.txt", "--arg", "{}", "-o", "refused"];
    let refused = nodes[full].polity(&order);
    assert_ne!(refused.code, Some(0), "{refused:?}");
    assert!(refused.err.contains("the disk is full"), "{refused:?}");
    assert!(refused.err.contains("free some space"), "{refused:?}");
    run_job(dir, &homes[0], "lean");
    let height = nodes[0].height();
    until("the node with little space to follow", || (nodes[full].height() > height).then_some(()));

    // Without any free space the journals fail, and the node stops.
    let mut node = nodes.remove(full);
    let from = node.log().len();
    until("the full node to stop", || {
        fill_up(&namespace, &homes[full]);
        node.is_over().then_some(())
    });
    let output = node.expect_failure(from);
    let path = homes[full].to_string_lossy();
    let reason = format!("error: the disk of {path} is full; free some space there");
    assert!(output.contains(&reason), "{output}");
    run_job(dir, &homes[0], "without");

    // The node does not start without free space, and works again with it.
    let again = Node::up_with(namespace.prefix(), &homes[full], &[], None);
    let output = again.expect_failure(from + output.len());
    assert!(output.contains(&reason), "{output}");
    namespace.prefix().shell(&format!("rm '{path}/ballast'"));
    let target = nodes[0].height();
    let mut back = Node::up_with(namespace.prefix(), &homes[full], &[], None);
    back.ready(5);
    until("the node to catch up", || (back.height() >= target).then_some(()));
    let mut order = order.to_vec();
    order.extend(["--verify", "2of3"]);
    back.polity(&order).ok();
}

#[test]
fn a_full_disk_of_a_follower_affects_no_other_node() {
    test_full_disk(4);
}

#[test]
fn a_full_disk_of_a_validator_affects_no_other_node() {
    test_full_disk(3);
}
