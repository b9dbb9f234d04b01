//! Data of a node in the background, whose user has tried each capability.

use super::{JOB, KEPT, call_service, user};
use crate::{
    released::{User, files},
    test_network::{namespace::Namespace, until},
};
use serde_json::Value;
use std::{fs, io::Write};

/// The command to devices, whose results are in `fleet`.
const COMMAND: &str = "bafyreiabekmqwrcmxqm2chmwnjcyekgocseuhrynvoneuzodg6qgetla5a";
/// The receipt of the flow's first standing order.
const FLOW_RECEIPT: &str = "bafyreihdf6utjmf5aq4mupehc2bvacoggwrp7lzmqgubbsyy42nd562kwm.polity";

/// Runs a command that writes a directory, which must be equal to `expected`.
#[track_caller]
fn assert_writes(user: &User, args: &[&str], expected: &str) {
    user.polity(&[args, &["-o", "written"]].concat()).ok();
    assert_eq!(files(&user.path("written")), files(&user.path(expected)), "{args:?}");
    fs::remove_dir_all(user.path("written")).unwrap();
}

#[test]
fn old_results_verify_and_run_again() {
    let user = user();
    user.polity(&["verify", "out", "--rerun", "--program", "tool.wasm", "--inputs", "data"]).ok();
    user.polity(&["verify", "fleet"]).ok();
    user.polity(&["verify", &format!("receipts/{FLOW_RECEIPT}")]).ok();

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
    let user = user();
    user.polity(&["storage", "gc", "--grace", "0s"]).ok();
    assert_writes(&user, &["job", "get", JOB], "out");
    assert_writes(&user, &["job", "get", COMMAND], "fleet");
    assert_writes(&user, &["stream", "receipts", "sums"], "receipts");

    let pins = user.polity(&["storage", "pins", "--json"]).ok().json();
    assert!(pins[0]["root"] == KEPT && pins[0]["name"] == "kept", "{pins}");
    assert_writes(&user, &["get", KEPT], "keep");

    assert_writes(&user, &["get", "weather/2013"], "data");
    user.polity(&["get", "tool@1.2.0", "-o", "named.wasm"]).ok();
    let [named, tool] = ["named.wasm", "tool.wasm"].map(|name| fs::read(user.path(name)).unwrap());
    assert!(named == tool);

    assert_writes(&user, &["snapshot", "restore", "plain"], "keep");
    let secret = ["snapshot", "restore", "secret", "--passphrase-file", "passphrase"];
    assert_writes(&user, &secret, "keep");

    let answer = call_service(&user);
    assert!(answer.starts_with(r#"["hello"]"#), "{answer}");
}

#[test]
fn a_stopped_flow_continues_its_open_window() {
    let user = user();
    // The flow has stored the paths of its files, which were in /tmp/released.
    let dir = user.path("released");
    fs::create_dir(&dir).unwrap();
    for name in ["sums.toml", "trades.csv", "sums.jsonl"] {
        fs::rename(user.path(name), dir.join(name)).unwrap();
    }
    let before = fs::read_to_string(dir.join("sums.jsonl")).unwrap();
    let mut trades = fs::File::options().append(true).open(dir.join("trades.csv")).unwrap();
    trades.write_all(b"2026-01-01T00:01:20Z,a,5\n2026-01-01T00:05:00Z,a,1\n").unwrap();
    let namespace = Namespace::with_tmp(user.home.path());
    namespace.prefix().shell(
        "export HOME=/tmp XDG_DATA_HOME=/tmp XDG_CONFIG_HOME=/tmp TMPDIR=/tmp; unset POLITY_DATA; \
         /tmp/program stream run /tmp/released/sums.toml --detach",
    );

    let added = until("the line of the second window", || {
        let sums = fs::read_to_string(dir.join("sums.jsonl")).unwrap();
        let added = sums.strip_prefix(&before).unwrap_or_else(|| panic!("{sums}"));
        added.ends_with('\n').then(|| added.to_string())
    });
    let window: Value = serde_json::from_str(&added).unwrap();
    // The released version had read the first row of this window, whose value is 4.
    assert!(window["count"] == 2 && window["sum_v"] == 9, "{added}");
}
