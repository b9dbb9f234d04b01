//! The HTTP forms of the requests about keys, locks and sets.

use api::{
    kv::{Base64, Consistency, KeyWrite},
    request::{AnyRequest, Request, list},
};

pub(crate) fn forms() -> Vec<(AnyRequest, &'static str, &'static str)> {
    let (key, prefix) = (|| "a/b".to_string(), || "a/".to_string());
    let changes = vec![
        KeyWrite { key: key(), base64: Some(Base64(vec![1].into())), ..KeyWrite::default() },
        KeyWrite { key: "a/c".into(), add: Some(-1), fence: Some(2), ..KeyWrite::default() },
        KeyWrite { key: "a/d".into(), remove: true, if_version: Some(3), ..KeyWrite::default() },
    ];
    let (value, if_version) = (Some("0.7".to_string()), Some(4));
    let (holder, lease_ms, wait_ms) = (Some("me".to_string()), Some(9), Some(5));
    vec![
        (
            list::ListPrefixes { owner: Some("bob".into()) }.into_any(),
            "GET /v1/kv/prefixes?owner=bob",
            "",
        ),
        (
            list::CreatePrefix { prefix: prefix(), consistency: Consistency::Hybrid }.into_any(),
            "POST /v1/kv/prefixes",
            r#"{"prefix":"a/","consistency":"hybrid"}"#,
        ),
        (
            list::RemovePrefix { prefix: prefix() }.into_any(),
            "DELETE /v1/kv/prefixes?prefix=a/",
            "",
        ),
        (
            list::GetKey { key: key(), local: true }.into_any(),
            "GET /v1/kv/key?key=a/b&local=true",
            "",
        ),
        (
            list::SetKey { key: key(), value, if_version, ..Default::default() }.into_any(),
            "POST /v1/kv/key",
            r#"{"key":"a/b","value":"0.7","if_version":4}"#,
        ),
        (
            list::RemoveKey { key: key(), if_version, fence: Some(2) }.into_any(),
            "DELETE /v1/kv/key?key=a/b&if_version=4&fence=2",
            "",
        ),
        (
            list::ListKeys { prefix: prefix(), after: Some(key()), limit: Some(2), local: false }
                .into_any(),
            "GET /v1/kv/keys?prefix=a/&after=a/b&limit=2",
            "",
        ),
        (
            list::WatchKeys { key: prefix(), cursor: Some("ledger-7".into()), wait_ms }.into_any(),
            "GET /v1/kv/changes?key=a/&cursor=ledger-7&wait_ms=5",
            "",
        ),
        (
            list::CommitKeys { changes }.into_any(),
            "POST /v1/kv/commits",
            r#"{"changes":[{"key":"a/b","base64":"AQ=="},{"key":"a/c","add":-1,"fence":2},{"key":"a/d","remove":true,"if_version":3}]}"#,
        ),
        (
            list::AcquireLock { key: key(), holder, lease_ms, wait_ms }.into_any(),
            "POST /v1/kv/locks",
            r#"{"key":"a/b","holder":"me","lease_ms":9,"wait_ms":5}"#,
        ),
        (
            list::RenewLock { key: key(), fence: 2, lease_ms }.into_any(),
            "POST /v1/kv/locks/renewals",
            r#"{"key":"a/b","fence":2,"lease_ms":9}"#,
        ),
        (
            list::ReleaseLock { key: key(), fence: 2 }.into_any(),
            "DELETE /v1/kv/locks?key=a/b&fence=2",
            "",
        ),
        (list::ListHolds {}.into_any(), "GET /v1/kv/holds", ""),
        (list::GetSet { key: key() }.into_any(), "GET /v1/kv/set?key=a/b", ""),
        (
            list::ChangeSet { key: key(), add: vec!["x".into()], remove: vec!["y".into()] }
                .into_any(),
            "POST /v1/kv/set",
            r#"{"key":"a/b","add":["x"],"remove":["y"]}"#,
        ),
    ]
}
