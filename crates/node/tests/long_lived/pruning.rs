//! A network all of whose nodes delete old blocks.

use super::{catch_up, change_validators, join, key, run, start, verify};
use crate::test_network::{Node, assert_refused, until};
use protocol::Params;
use std::fs;

/// The nodes keep blocks for twice this time.
const JOB_LIFETIME_MS: u64 = 15_000;
const CONFIG: &str = "[chain]\nkeep_ms = 0\n[consensus]\nretain_blocks = 1\n";

#[test]
fn validators_and_newcomers_need_no_deleted_block_and_no_key_votes_from_two_journals() {
    let dir = tempfile::tempdir().unwrap();
    let params = Params {
        job_lifetime_ms: JOB_LIFETIME_MS,
        checkpoint_blocks: 16,
        ..crate::test_network::nonstop_blocks()
    };
    let mut nodes = start(dir.path(), (5, 5), params, CONFIG);
    let leaving = key(&nodes[4]);
    change_validators(&nodes[..4].iter().collect::<Vec<_>>(), &["--remove", &leaving]);
    let follower = nodes.remove(4).stop();
    let away = nodes.remove(3).stop();
    let missed = (nodes[0].height() + 2).to_string();
    for node in &nodes {
        let is_deleted = || node.polity(&["ledger", "block", &missed]).err.contains("archive");
        until("old blocks to go", || is_deleted().then_some(()));
    }

    // No block that any node has shows that this key has voted.
    let restored = dir.path().join("restored");
    client::data::DataDir::at(&restored).create().unwrap();
    for file in ["node.key", "genesis.polity", "settings.json"] {
        fs::copy(away.join(file), restored.join(file)).unwrap();
    }
    let log = Node::up(&restored, &[], None).expect_failure(0);
    assert!(log.contains("begins at a checkpoint") && log.contains("votes is missing"), "{log}");

    for data in [away, follower] {
        let mut returned = Node::up(&data, &[], None);
        returned.ready(4);
        catch_up(&returned, &nodes[0]);
        assert_refused(returned.polity(&["ledger", "block", "1"]), "archive");
        nodes.push(returned);
    }
    // The returned validator must vote now, and so must one that starts without the end of epoch 0.
    nodes.remove(2).stop();
    let mut restarted = Node::up(&nodes.remove(1).stop(), &[], None);
    restarted.ready(3);
    let newcomer = join(&nodes[0], &["invite"], "newcomer");
    run(&newcomer, "out").ok();
    verify(dir.path(), "out");
}
