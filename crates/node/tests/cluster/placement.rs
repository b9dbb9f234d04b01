//! Pre-emption and cached copies among real nodes.

use super::test_cluster::TestCluster;
use crate::test_network::{ENDLESS, NOTHING, Node, api_client::ApiClient, until};
use objects::{Cid, Codec};
use std::fs;

fn has(node: &Node, cid: Cid) -> bool {
    let request = api::request::list::HasBlocks { cids: vec![cid] };
    ApiClient::of(&node.data).call(request).unwrap() == [true]
}

#[test]
fn read_content_is_cached_and_a_critical_job_passes_endless_background_tasks() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::with_newest_rules(dir.path());
    let content = vec![7; 256 << 10];
    let cid = Cid::of(Codec::Raw, &content);
    let client = ApiClient::of(&cluster.node(0).data);
    assert_eq!(client.put(content.into()), cid);
    fs::write(dir.path().join("spins.wasm"), wat::parse_str(ENDLESS).unwrap()).unwrap();
    fs::write(dir.path().join("ends.wasm"), wat::parse_str(NOTHING).unwrap()).unwrap();
    let worker = cluster.key(1);
    let mut run = |line: &str| {
        let line = format!("run {line} --verify single --node {worker}");
        cluster.node(0).polity(&line.split(' ').collect::<Vec<_>>()).ok().out
    };
    run("ends.wasm -o before");
    let slow = run("spins.wasm --array 40 --priority background --detach");
    run("ends.wasm --array 2 --priority critical -o urgent");
    assert_eq!(cluster.settled(0, slow.trim()), 0);
    cluster.node(0).polity(&["job", "cancel", slow.trim()]).ok();

    assert!(!has(cluster.node(1), cid) && !has(cluster.node(2), cid));
    (0..8).for_each(|_| drop(client.blob(cid)));
    until("a cached copy", || {
        (has(cluster.node(1), cid) || has(cluster.node(2), cid)).then_some(())
    });
}
