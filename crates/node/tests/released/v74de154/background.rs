//! Data of a node in the background, whose user has tried each capability.

use super::{RELEASE, Release, assert_has, assert_lists, text};
use crate::{
    released::{User, f90a517::background as earlier},
    test_network::shell,
};
use serde_json::{Value, json};
use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Child, Stdio},
};

const WEEK_MS: u64 = 7 * 24 * 60 * 60 * 1000;

#[test]
fn an_old_node_continues_with_all_that_it_has_stored() {
    check_node(&RELEASE);
}

pub(in crate::released) fn check_node(release: &Release) {
    let user = User::in_original_dir(release.unpacked("background"));
    // This begins with a garbage collection, which everything below must survive too.
    earlier::check_content(&user, &release.ids);
    earlier::check_results(&user, &release.ids);
    let shapes = release.shapes.lines().filter(|line| !line.contains(": "));
    earlier::check_json_fields(&user, &release.ids, shapes);
    earlier::check_flow(&user);
    check_keys(&user);
    check_snapshot_record(&user);
    check_bucket(&user);
    check_tier(&user);
    check_pseudonyms(&user);
}

#[test]
fn a_new_node_restores_from_an_old_tier_with_its_key() {
    check_restore_from_tier(&RELEASE);
}

pub(in crate::released) fn check_restore_from_tier(release: &Release) {
    let user = User::at(release.unpacked("background"));
    fs::remove_dir_all(user.path("polity-embedded")).unwrap();
    let tier = user.path("tier");
    let add = ["storage", "tier", "add", "warm", tier.to_str().unwrap()];
    user.polity(&[&add[..], &["--key-file", "polity-warm.key"]].concat()).ok();
    user.run("storage tier restore warm").ok();
    check_frozen_rows(&user);
}

fn check_keys(user: &User) {
    for consistency in ["cluster", "ledger", "eventual", "hybrid"] {
        let key = user.run(&format!("kv get {consistency}/k --json")).ok().json();
        assert_has(&key, json!({"value": format!("in {consistency}"), "consistency": consistency}));
    }
    assert_eq!(user.run("kv get cluster/count").ok().out, "7");
    assert_eq!(user.run("kv get ledger/limit").ok().out, "0.80");
    let gone = user.run("kv get cluster/gone --json").json();
    assert_has(&gone, json!({"value": null, "version": 0}));
    let stations = user.run("kv member list eventual/stations --json").ok().json();
    assert_eq!(stations["members"], json!(["EWR", "JFK"]));
}

fn check_snapshot_record(user: &User) {
    let plain = user.run("snapshot describe plain --json").ok().json();
    let record = user.polity(&["kv", "get", plain["record"].as_str().unwrap()]).ok().json();
    assert_eq!(record["root"], plain["snapshot"]["cid"].as_str().unwrap());
}

fn check_bucket(user: &User) {
    let mut command = user.command(&["s3", "--listen", "0", "--json"]);
    let mut endpoint = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut line = String::new();
    BufReader::new(endpoint.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    let settings: Value = serde_json::from_str(&line).unwrap();
    let url = settings["url"].as_str().unwrap();
    let request = |key: &str, rest: &str| {
        let curl = format!(
            ". ./s3-{key}.env; curl -sS --include --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 \
             -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
             {url}/lake/{rest}"
        );
        shell(user.home.path(), &curl)
    };

    let object = request("reader", "raw/a.csv");
    let (head, body) = object.split_once("\r\n\r\n").unwrap();
    assert_eq!(body, "JFK,44.96\n");
    for header in ["content-type: text/csv", "x-amz-meta-source: test"] {
        assert!(head.lines().any(|line| line == header), "{head}");
    }
    for (key, status) in [("reader", 403), ("writer", 200)] {
        let answer = request(key, "raw/b.csv -T people.csv");
        assert!(answer.contains(&format!("HTTP/1.1 {status} ")), "{key}: {answer}");
    }
    assert_eq!(user.run("get s3://lake/raw/b.csv -o -").ok().out, text(user.path("people.csv")));
}

fn check_tier(user: &User) {
    let policies = user.run("storage policy frozen --json").ok().json();
    assert_lists(&policies, json!({"content": "frozen", "warm_after_ms": WEEK_MS}));
    // The node itself has only the links to the rows.
    let places = user.run("storage where frozen --json").ok().json();
    assert_eq!(places["hot_bytes"], 318, "{places}");
    assert_lists(&places["tiers"], json!({"tier": "warm", "bytes": 4_400_318, "problem": null}));
    check_frozen_rows(user);
}

fn check_frozen_rows(user: &User) {
    user.run("get frozen -o frozen").ok();
    assert!(text(user.path("frozen/rows.txt")) == "frozen row\n".repeat(400_000));
}

fn check_pseudonyms(user: &User) {
    user.run("anonymize people.csv --quasi age -k 2 --pseudonym id -o new.csv").ok();
    let sorted_rows = |name: &str| {
        let mut rows: Vec<_> = text(user.path(name)).lines().map(String::from).collect();
        rows.sort();
        rows
    };
    assert_eq!(sorted_rows("new.csv"), sorted_rows("people-anonymous.csv"));
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ended = self.0.kill();
        let _ended = self.0.wait();
    }
}
