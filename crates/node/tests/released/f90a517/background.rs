//! Data of a node in the background, whose user has tried each capability.

use super::{IDS, JobIds, KEPT, call_service, unpacked, user};
use crate::{
    released::{User, files, shapes},
    test_network::{api_client::ApiClient, until},
};
use api::{JobOrder, request::list::OrderJob};
use serde_json::Value;
use std::{fs, io::Write};

/// Runs a command that writes a directory, which must be equal to `expected`.
#[track_caller]
fn assert_writes(user: &User, args: &[&str], expected: &str) {
    user.polity(&[args, &["-o", "written"]].concat()).ok();
    assert_eq!(files(&user.path("written")), files(&user.path(expected)), "{args:?}");
    fs::remove_dir_all(user.path("written")).unwrap();
}

#[test]
fn old_results_verify_and_run_again() {
    check_results(&user(), &IDS);
}

pub(in crate::released) fn check_results(user: &User, ids: &JobIds) {
    user.polity(&["verify", "out", "--rerun", "--program", "tool.wasm", "--inputs", "data"]).ok();
    user.polity(&["verify", "fleet"]).ok();
    user.polity(&["verify", &format!("receipts/{}.polity", ids.flow)]).ok();

    let known = user.polity(&["run", "job.toml", "-o", "known"]).ok();
    assert!(known.err.contains("all 3 tasks are known"), "{known:?}");
    user.polity(&["run", "job.toml", "--fresh", "-o", "new"]).ok();
    user.polity(&["run", "tool@1", "--all-nodes", "--arg", "args", "-o", "new-fleet"]).ok();
    for results in ["known", "new", "new-fleet"] {
        user.polity(&["verify", results]).ok();
    }
}

#[test]
fn all_old_content_is_readable_after_a_garbage_collection() {
    check_content(&user(), &IDS);
}

pub(in crate::released) fn check_content(user: &User, ids: &JobIds) {
    user.polity(&["storage", "gc", "--grace", "0s"]).ok();
    assert_writes(user, &["job", "get", ids.sweep], "out");
    assert_writes(user, &["job", "get", ids.command], "fleet");
    assert_writes(user, &["stream", "receipts", "sums"], "receipts");

    let pins = user.polity(&["storage", "pins", "--json"]).ok().json();
    assert!(pins[0]["root"] == KEPT && pins[0]["name"] == "kept", "{pins}");
    assert_writes(user, &["get", KEPT], "keep");

    assert_writes(user, &["get", "weather/2013"], "data");
    user.polity(&["get", "tool@1.2.0", "-o", "named.wasm"]).ok();
    let [named, tool] = ["named.wasm", "tool.wasm"].map(|name| fs::read(user.path(name)).unwrap());
    assert!(named == tool);

    assert_writes(user, &["snapshot", "restore", "plain"], "keep");
    let secret = ["snapshot", "restore", "secret", "--passphrase-file", "passphrase"];
    assert_writes(user, &secret, "keep");

    let answer = call_service(user);
    assert!(answer.starts_with(r#"["hello"]"#), "{answer}");
}

#[test]
fn a_stopped_flow_continues_its_open_window() {
    check_flow(&User::in_original_dir(unpacked("background")));
}

pub(in crate::released) fn check_flow(user: &User) {
    let before = fs::read_to_string(user.path("sums.jsonl")).unwrap();
    let mut trades = fs::File::options().append(true).open(user.path("trades.csv")).unwrap();
    trades.write_all(b"2026-01-01T00:01:20Z,a,5\n2026-01-01T00:05:00Z,a,1\n").unwrap();
    user.run("stream run sums.toml --detach").ok();

    let added = until("the line of the second window", || {
        let sums = fs::read_to_string(user.path("sums.jsonl")).unwrap();
        let added = sums.strip_prefix(&before).unwrap_or_else(|| panic!("{sums}"));
        added.ends_with('\n').then(|| added.to_string())
    });
    let window: Value = serde_json::from_str(&added).unwrap();
    // The released version had read the first row of this window, whose value is 4.
    assert!(window["count"] == 2 && window["sum_v"] == 9, "{added}");
}

pub(in crate::released) fn check_json_fields<'a>(
    user: &User,
    ids: &JobIds,
    released: impl Iterator<Item = &'a str>,
) {
    call_service(user);
    // `polity doctor` wants a recent block.
    user.polity(&["run", "job.toml", "--fresh", "-o", "recent"]).ok();
    // Some fields appear only while a standing order is open.
    let client = ApiClient::of(&user.path("polity-embedded"));
    let program = client.put(fs::read(user.path("tool.wasm")).unwrap().into());
    let order = JobOrder { kind: protocol::Kind::Standing, ..JobOrder::of(program) };
    client.call(OrderJob { order }).unwrap();
    shapes::check_user(user, ids.sweep, KEPT, released);
}
