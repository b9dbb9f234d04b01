//! Keys, locks and commits on real nodes.

mod commits;
mod histories;
mod split;

use crate::{background_node::Machine, test_network::api_client::ApiClient};
use api::{
    ApiError, Code,
    kv::{Base64, Consistency, Guarantee, HoldKind, KeyInfo, KeyWrite},
    request::list::{
        AcquireLock, CommitKeys, CreatePrefix, GetKey, GetMetrics, ListHolds, ListKeys,
        ListPrefixes, ReleaseLock, RemoveKey, RemovePrefix, RenewLock, SetKey, WatchKeys,
    },
};
use std::{fmt::Debug, thread};

/// The prefix of each test's keys, and its consistency.
const STRONG: [(&str, Consistency); 2] =
    [("c/", Consistency::Cluster), ("l/", Consistency::Ledger)];

fn create_prefixes(api: &ApiClient) {
    for (prefix, consistency) in STRONG {
        api.call(CreatePrefix { prefix: prefix.into(), consistency }).unwrap();
    }
}

fn set(key: &str, value: &str) -> SetKey {
    SetKey { key: key.into(), value: Some(value.into()), ..SetKey::default() }
}

fn get(api: &ApiClient, key: &str) -> Result<KeyInfo, ApiError> {
    api.call(GetKey { key: key.into(), local: false })
}

/// Adds one to a counter in the cluster, and to one on the ledger.
fn count_both() -> CommitKeys {
    let add = |key: &str| KeyWrite { key: key.into(), add: Some(1), ..KeyWrite::default() };
    CommitKeys { changes: vec![add("c/n"), add("l/n")] }
}

#[track_caller]
fn code<T: Debug>(result: Result<T, ApiError>) -> Code {
    result.unwrap_err().code
}

#[test]
fn keys_locks_and_watches_work_on_a_node_in_the_background() {
    let machine = Machine::new();
    machine.polity(&["storage", "pins"]).ok();
    let (dir, api) = (machine.embedded(), ApiClient::of(&machine.embedded()));
    assert_eq!(code(api.call(set("c/x", "1"))), Code::NotFound);
    create_prefixes(&api);
    create_prefixes(&api);
    let nested = CreatePrefix { prefix: "c/d".into(), consistency: Consistency::Ledger };
    assert_eq!(code(api.call(nested)), Code::Duplicate);
    assert_eq!(code(api.call(set("l/x", &"a".repeat(1_025)))), Code::TooLarge);
    assert_eq!(code(api.call(set("c/a b", "1"))), Code::Malformed);

    for (prefix, consistency) in STRONG {
        let (x, y) = (format!("{prefix}x"), format!("{prefix}y"));
        let first = api.call(SetKey { if_version: Some(0), ..set(&x, "0.7") }).unwrap();
        assert_eq!((first.consistency, first.guarantee), (consistency, Guarantee::Linearizable));
        assert_eq!(
            code(api.call(SetKey { if_version: Some(0), ..set(&x, "") })),
            Code::StaleVersion
        );
        let base64 = Some(Base64(vec![0, 255].into()));
        api.call(SetKey { key: y.clone(), base64, ..SetKey::default() }).unwrap();
        let list = ListKeys { prefix: prefix.into(), limit: Some(1), ..ListKeys::default() };
        let page = api.call(list.clone()).unwrap();
        assert_eq!(page.keys, [KeyInfo { value: Some("0.7".into()), ..first }]);
        let rest = api.call(ListKeys { after: page.next, ..list }).unwrap();
        assert_eq!((rest.keys[0].bytes(), rest.next.as_ref()), (Some(&[0, 255][..]), None));

        let watch = WatchKeys { key: prefix.into(), cursor: Some(page.cursor), wait_ms: None };
        let updates = thread::scope(|scope| {
            let watcher = scope.spawn(|| ApiClient::of(&dir).call(watch).unwrap());
            api.call(RemoveKey { key: y.clone(), ..RemoveKey::default() }).unwrap();
            watcher.join().unwrap()
        });
        assert_eq!(updates.keys, [KeyInfo::absent(y, consistency, Guarantee::Sequential)]);

        let lock = AcquireLock { key: x.clone(), holder: Some("one".into()), ..Default::default() };
        let fence = api.call(lock.clone()).unwrap().fence;
        let held = api.call(set(&x, "1")).unwrap_err();
        assert!(held.code == Code::Held && held.message.contains("by 'one'"), "{held}");
        api.call(SetKey { fence: Some(fence), ..set(&x, "1") }).unwrap();
        api.call(RenewLock { key: x.clone(), fence, lease_ms: None }).unwrap();
        let holds = api.call(ListHolds {}).unwrap();
        assert_eq!((holds.len(), holds[0].kind, holds[0].fence), (1, HoldKind::Lock, Some(fence)));
        api.call(ReleaseLock { key: x.clone(), fence }).unwrap();
        // This holder dies, and the next one waits for the end of its lease.
        let dead = api.call(AcquireLock { lease_ms: Some(1_000), ..lock.clone() }).unwrap().fence;
        let next = api.call(AcquireLock { wait_ms: Some(20_000), ..lock }).unwrap().fence;
        assert!(fence < dead && dead < next);
        assert_eq!(code(api.call(SetKey { fence: Some(dead), ..set(&x, "2") })), Code::LockLost);
        api.call(ReleaseLock { key: x, fence: next }).unwrap();
    }

    let committed = api.call(count_both()).unwrap();
    assert!(committed.keys.iter().map(KeyInfo::bytes).eq([Some(&b"1"[..]); 2]), "{committed:?}");
    let mut stale = count_both();
    stale.changes[1].if_version = Some(0);
    assert_eq!(code(api.call(stale)), Code::StaleVersion);
    assert!(api.call(GetMetrics {}).unwrap().contains("polity_kv_keys{place=\"cluster\"} 2\n"));

    machine.kill();
    machine.polity(&["storage", "pins"]).ok();
    let api = ApiClient::of(&dir);
    assert_eq!(["c/n", "l/n"].map(|key| get(&api, key).unwrap())[..], committed.keys[..]);
    assert_eq!(code(api.call(RemovePrefix { prefix: "c/".into() })), Code::Refused);
    for key in ["c/n", "c/x"] {
        api.call(RemoveKey { key: key.into(), ..RemoveKey::default() }).unwrap();
    }
    api.call(RemovePrefix { prefix: "c/".into() }).unwrap();
    assert_eq!(api.call(ListPrefixes::default()).unwrap().len(), 1);
    api.call(CreatePrefix { prefix: "c/".into(), consistency: Consistency::Ledger }).unwrap();
    assert!(api.call(set("c/n", "1")).unwrap().version > committed.keys[0].version);
}
