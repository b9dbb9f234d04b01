//! A commit whose nodes are all killed between its phases, and what another owner can read.

use super::{code, count_both, create_prefixes, get, set};
use crate::test_network::{api_client::ApiClient, fast_blocks, found, until, up_all};
use api::{
    Code,
    kv::HoldKind,
    request::list::{GetKey, GetStatus, ListHolds, ListPrefixes},
};
use protocol::{Params, RULES};
use std::thread;

#[test]
fn a_commit_whose_nodes_are_killed_between_its_phases_ends_with_all_or_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let homes = found(dir.path(), 2, 1, Params { rules: RULES, ..fast_blocks() });
    let start = || {
        let mut nodes = up_all(dir.path(), &homes);
        nodes.iter_mut().for_each(|node| node.ready(2));
        (nodes.remove(0), nodes.remove(0))
    };
    let ((validator, node), api) = (start(), ApiClient::of(&homes[1]));
    create_prefixes(&api);
    api.call(count_both()).unwrap();

    let other = ApiClient::of(&homes[0]);
    let owner = api.call(GetStatus {}).unwrap().owner;
    assert_eq!(code(get(&other, "owner 2/l/n")), Code::NotFound, "anybody can take that name");
    assert_eq!(get(&other, &format!("{owner}/l/n")).unwrap().value.as_deref(), Some("1"));
    assert_eq!(code(get(&other, &format!("{owner}/c/n"))), Code::Refused);
    assert_eq!(code(other.call(set("l/n", "2"))), Code::NotFound);
    assert_eq!(other.call(ListPrefixes { owner: Some(owner.to_string()) }).unwrap().len(), 1);

    validator.kill();
    thread::scope(|scope| {
        let client = scope.spawn(|| ApiClient::of(&homes[1]).call(count_both()));
        let hold = until("the commit to be prepared", || api.call(ListHolds {}).unwrap().pop());
        assert_eq!((hold.kind, hold.keys), (HoldKind::Commit, vec!["c/n".to_string()]));
        assert!(hold.reason.contains("waits for a block"), "{}", hold.reason);
        assert_eq!(code(api.call(set("c/n", "7"))), Code::Held);
        assert_eq!(code(get(&api, "c/n")), Code::Held, "the old value may be outdated");
        let local = api.call(GetKey { key: "c/n".into(), local: true }).unwrap();
        assert_eq!(local.value.as_deref(), Some("1"));
        api.call(set("c/other", "goes on")).unwrap();
        node.kill();
        assert!(client.join().unwrap().is_err());
    });

    let (_nodes, api) = (start(), ApiClient::of(&homes[1]));
    let in_cluster = until("the commit to end", || get(&api, "c/n").ok()).value;
    assert_eq!(in_cluster, until("a block", || get(&api, "l/n").ok()).value);
    assert!(matches!(in_cluster.as_deref(), Some("1" | "2")), "{in_cluster:?}");
    assert_eq!(api.call(ListHolds {}).unwrap(), []);
    let next = api.call(count_both()).unwrap().keys;
    assert_eq!(next[0].value, next[1].value);
}
