//! The routes of the DeCube paper: their proofs hold, and bad input gets its status.
//! `docs/dev/conformance/decube.md`, which a test follows, has the good requests.

use crate::{
    storage::TestNetwork,
    test_network::{Node, program, until},
};
use client::data::DataDir;
use data_encoding::{BASE64, HEXLOWER};
use identity::{Digest, PublicKey, Signature};
use serde_json::{Value, json};
use std::{
    io::Write,
    process::{Command, Stdio},
};

/// Sends a request with curl, and returns the status and the body.
pub(super) fn curl(args: &[&str], body: &str) -> (u16, Value) {
    let mut command = Command::new("curl");
    command.args(["-sS", "--noproxy", "*", "-w", "\n%{http_code}"]).args(args);
    command.args((!body.is_empty()).then_some(["--data-binary", "@-"]).into_iter().flatten());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(body.as_bytes()).unwrap();
    let text = String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap();
    let (body, status) = text.rsplit_once('\n').unwrap();
    (status.parse().unwrap(), serde_json::from_str(body).unwrap_or_else(|_| body.into()))
}

fn send(node: &Node, line: &str, body: &str) -> (u16, Value) {
    let api = DataDir::at(&node.data).api().unwrap().unwrap();
    let (method, path) = line.split_once(' ').unwrap();
    let token = format!("authorization: Bearer {}", *api.token);
    curl(&["-X", method, "-H", &token, &format!("http://{}{path}", api.addr)], body)
}

/// A transaction that the owner's own key has signed.
fn signed(node: &Node, request_type: &str, payload: Value) -> Value {
    let data = DataDir::at(&node.data);
    let network = data.genesis().unwrap().unwrap().network();
    let text = json!({ "network": network, "payload": payload, "type": request_type }).to_string();
    let signature = data.owner_key().unwrap().unwrap().sign(text.as_bytes());
    json!({ "type": request_type, "payload": payload, "signature": BASE64.encode(&signature.0) })
}

#[test]
fn a_transaction_is_proven_by_its_block_and_the_validators() {
    let mut network = TestNetwork::up(2, |_| String::new());
    let wasm = program(&network.path(""));
    let node = network.node(1);
    let cid = node.polity(&["put", wasm.to_str().unwrap()]).ok().out;
    let order =
        signed(node, "job", json!({ "program": cid.trim(), "verify": "single" })).to_string();
    let (status, tx) = send(node, "POST /consensus/transactions", &order);
    assert_eq!(status, 200, "{tx}");
    node.polity(&["job", "describe", tx["job"].as_str().unwrap()]).ok();
    assert_eq!(send(node, "POST /consensus/transactions", &order).0, 409);
    let (_, block) = send(node, &format!("GET /consensus/blocks/{}", tx["block_height"]), "");
    let bytes = |text: &Value| BASE64.decode(text.as_str().unwrap().as_bytes()).unwrap();
    let digest = |text: &Value| {
        Digest(HEXLOWER.decode(text.as_str().unwrap().as_bytes()).unwrap().try_into().unwrap())
    };
    let proof = &tx["merkle_proof"];
    let path = proof["hashes"].as_array().unwrap().iter().map(digest).collect();
    let inclusion = protocol::merkle::Inclusion {
        index: proof["index"].as_u64().unwrap(),
        size: proof["size"].as_u64().unwrap(),
        path,
    };
    inclusion.check(&bytes(&proof["leaf"]), &digest(&block["tx_root"])).unwrap();
    let commit = &block["commit_proof"];
    let message = bytes(&commit["message"]);
    let signatures = commit["signatures"].as_array().unwrap();
    assert!(
        message.ends_with(&commit["block_hash"].as_str().unwrap().parse::<Digest>().unwrap().0)
    );
    assert!(signatures.len() as u64 >= commit["threshold"].as_u64().unwrap());
    for one in signatures {
        let validator: PublicKey = one["validator"].as_str().unwrap().parse().unwrap();
        assert!(
            validator.verify(&message, &Signature(bytes(&one["signature"]).try_into().unwrap()))
        );
    }
}

#[test]
fn bad_requests_get_their_status_and_change_nothing() {
    let mut network = TestNetwork::up(1, |_| String::new());
    let node = &*network.node(0);
    assert_eq!(send(node, "POST /catalog/snapshots", r#"{"id":"a"}"#).0, 200);
    let (_, before) = send(node, "GET /gossip/status", "");
    let genuine = send(node, "GET /gossip/deltas", "").1["deltas"][0].clone();
    assert_eq!(
        send(node, "POST /gossip/deltas", &genuine.to_string()),
        (200, json!({ "applied": false }))
    );
    let mut record = BASE64.decode(genuine["record"].as_str().unwrap().as_bytes()).unwrap();
    *record.last_mut().unwrap() ^= 1;
    let delta = |changes: Value| {
        let mut delta = json!({ "node_id": "n", "type": "orset", "key": "snapshots:b", "data": {}, "timestamp": 1 });
        delta.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        delta.to_string()
    };
    let mut swapped = signed(node, "snapshot_create", json!({ "snapshot_id": "a" }));
    swapped["type"] = "snapshot_delete".into();
    let chunk = |data: &str| {
        json!({ "snapshot_id": "a", "chunk_index": 0, "data": data, "hash": "00" }).to_string()
    };
    let large =
        |bytes: usize| json!({ "id": "b", "metadata": { "a": "x".repeat(bytes) } }).to_string();
    let tx = |request_type, payload| signed(node, request_type, payload).to_string();
    for (line, body, expected, says) in [
        ("POST /catalog/snapshots", "{".into(), 400, "EOF"),
        ("POST /catalog/snapshots", r#"["b"]"#.into(), 400, "not a JSON object"),
        ("POST /catalog/snapshots", r#"{"id":7}"#.into(), 400, "expected a string"),
        ("POST /catalog/snapshots", r#"{"id":"../b"}"#.into(), 400, "one of dots"),
        ("POST /catalog/snapshots", r#"{"id":".signers/me"}"#.into(), 400, "begins with a dot"),
        ("POST /catalog/snapshots", large(40 << 10), 413, "at most 32768"),
        ("POST /catalog/snapshots", large(2 << 20), 413, "at most"),
        ("POST /catalog/images", r#"{"id":"a"}"#.into(), 409, "exists already"),
        ("GET /catalog/images/a", String::new(), 404, "no image a"),
        ("DELETE /catalog/snapshots/b", String::new(), 404, "no snapshot b"),
        ("GET /catalog/query?type=things", String::new(), 400, "not one of snapshot"),
        ("GET /catalog/query?limit=0", String::new(), 400, "at least 1"),
        ("POST /gossip/deltas", delta(json!({ "timestamp": u64::MAX })), 422, "future"),
        (
            "POST /gossip/deltas",
            delta(json!({ "node_id": before["node_id"] })),
            400,
            "signed record",
        ),
        (
            "POST /gossip/deltas",
            delta(json!({ "record": BASE64.encode(&record) })),
            400,
            "not signed by",
        ),
        ("POST /gossip/deltas", delta(json!({ "type": "counter" })), 400, "`orset` or `lww`"),
        ("POST /gossip/deltas", delta(json!({ "key": "things:b" })), 400, "not one of snapshot"),
        (
            "POST /consensus/transactions",
            tx("transfer", json!({})),
            400,
            "snapshot_create, snapshot_delete, image_create, job",
        ),
        (
            "POST /consensus/transactions",
            swapped.to_string(),
            400,
            "no key for which the owner vouches",
        ),
        (
            "POST /consensus/transactions",
            tx("snapshot_delete", json!({ "snapshot_id": "b" })),
            404,
            "no snapshot b",
        ),
        ("POST /consensus/transactions", tx("image_create", json!({})), 400, "image_id"),
        (
            "POST /consensus/transactions",
            tx("image_create", json!({ "image_id": "b", "x": 0.5 })),
            400,
            "fraction",
        ),
        ("GET /consensus/blocks/999999", String::new(), 404, "no block"),
        ("GET /consensus/blocks/-1", String::new(), 400, "u64"),
        ("GET /consensus/transactions/00", String::new(), 400, "digest"),
        ("GET /storage/objects/b", String::new(), 404, "objects/b"),
        (&format!("PUT /storage/objects/{}", "0".repeat(64)), "a".into(), 400, "not match"),
        ("POST /storage/chunks", chunk("YQ=="), 400, "SHA-256 of the data is ca978112"),
        ("POST /storage/chunks", chunk("<base64>"), 400, "Base64"),
    ] {
        let (status, error) = send(node, line, &body);
        assert!(
            status == expected && error["message"].as_str().unwrap().contains(says),
            "{line}: {status} {error}"
        );
    }
    assert_eq!(send(node, "GET /gossip/status", "").1["merkle_root"], before["merkle_root"]);
    let addr = node.api_addr();
    assert_eq!(curl(&[&format!("http://{addr}/gossip/status")], "").0, 401);
}

#[test]
fn snapshots_are_recorded_in_two_phases_and_proven_until_they_are_removed() {
    let mut network = TestNetwork::up(1, |_| String::new());
    let dir = network.path("");
    let path = |name: &str| dir.join(name).to_str().unwrap().to_owned();
    std::fs::write(path("one.tex"), "Chapter 1").unwrap();
    let node = &*network.node(0);
    let json_of = |args: &[&str]| -> Value {
        let args = [args, ["--json"].as_slice()].concat();
        serde_json::from_str(&node.polity(&args).ok().out).unwrap()
    };
    let proven = |key: &str| {
        let challenge = json_of(&["proof", "challenge"])["challenge"].as_str().unwrap().to_owned();
        let file = path(&challenge);
        let report = json_of(&["proof", "key", key, "--challenge", &challenge, "-o", &file]);
        node.polity(&["verify", &file, "--challenge", &challenge]).ok();
        assert_eq!(report["present"], report["value"].is_string());
        report["value"].as_str().map(|value| serde_json::from_str::<Value>(value).unwrap())
    };
    let details = |key: &str| {
        let line = format!("GET /v1/kv/key?key={}", key.replace(".recorded/", ".snapshots/"));
        let (status, found) = send(node, &line, "");
        assert_eq!(status, 200, "{found}");
        found["value"].as_str().map(|value| serde_json::from_str::<Value>(value).unwrap())
    };

    let created = json_of(&["snapshot", "create", "thesis", &path("one.tex"), "--record"]);
    let first = created["record"].as_str().unwrap();
    assert_eq!(proven(first).unwrap()["root"], created["snapshot"]["cid"]);
    assert_eq!(details(first).unwrap()["files"], 1);
    assert_eq!(json_of(&["snapshot", "describe", "thesis"])["record"], first);
    assert!(node.polity(&["snapshot", "list"]).ok().out.contains("recorded"));

    json_of(&["snapshot", "create", "thesis", &path("one.tex")]);
    assert_eq!(json_of(&["snapshot", "describe", "thesis"])["record"], Value::Null);
    let later = json_of(&["snapshot", "record", "thesis"]);
    let second = later["record"].as_str().unwrap();
    json_of(&["snapshot", "prune", "thesis", "--keep", "1"]);
    assert_eq!((proven(first), details(first)), (None, None));
    assert!(details(second).is_some());
    json_of(&["snapshot", "remove", "thesis"]);
    assert_eq!((proven(second), details(second)), (None, None));

    let submit = |request_type: &str, payload: Value| {
        let body = signed(node, request_type, payload).to_string();
        let (status, tx) = send(node, "POST /consensus/transactions", &body);
        assert_eq!(status, 200, "{tx}");
    };
    submit("snapshot_create", json!({ "snapshot_id": "db", "cluster_id": "a" }));
    assert_eq!(proven(".recorded/db").unwrap()["snapshot"], "db");
    assert_eq!(details(".recorded/db").unwrap()["cluster"], "a");
    submit("snapshot_delete", json!({ "snapshot_id": "db" }));
    assert_eq!((proven(".recorded/db"), details(".recorded/db")), (None, None));

    let (_, refusal) = send(node, "GET /v1/proofs/key?key=.snapshots/db", "");
    assert_eq!(refusal["code"], "refused", "{refusal}");
}

#[test]
fn a_stalled_ledger_loses_no_snapshot() {
    let mut network = TestNetwork::up(2, |_| String::new());
    let file = network.path("one.tex");
    std::fs::write(&file, "Chapter 1").unwrap();
    // The only validator.
    network.kill(0);
    let create = ["snapshot", "create", "thesis", file.to_str().unwrap(), "--record"];
    let stalled = network.polity(1, &create);
    assert_eq!(stalled.code, Some(123), "{}", stalled.err);
    assert!(stalled.err.contains(" snapshot record thesis@"), "{}", stalled.err);
    network.polity(1, &["snapshot", "verify", "thesis"]).ok();
    assert!(!network.polity(1, &["snapshot", "list"]).ok().out.contains("recorded"));
    network.restart(0);
    until("the record", || {
        (network.polity(1, &["snapshot", "record", "thesis"]).code == Some(0)).then_some(())
    });
    assert!(network.polity(1, &["snapshot", "list"]).ok().out.contains("recorded"));
}
