//! Cancellations and rollbacks among reruns, later commands, and the commands of other owners.

use super::test_fleet::{TestFleet, UNDO, UPDATE, job_of, params};
use crate::test_network::{NOTHING, Node, found, until, up_all};
use client::text::short_id;
use serde_json::json;
use std::fs;

#[test]
fn a_cancellation_ends_reruns_and_commands_are_undone_from_the_latest_on() {
    let mut fleet = TestFleet::start(2);
    fs::write(fleet.state(1).join("broken"), "").unwrap();
    let failed = job_of(&fleet.run(UPDATE, &["--json"]));
    fleet.kill(1);
    let rerun =
        || job_of(&fleet.polity(&["rerun", &failed, "--failed", "--detach", "--json"]).ok());
    let (first, second) = (rerun(), rerun());
    let cancelled = fleet.polity(&["job", "cancel", &second, "--json"]).ok();
    assert_eq!(cancelled.json()["still_open"], json!([first]));
    assert!(!cancelled.err.contains("No more devices"), "{cancelled:?}");
    let cancelled = fleet.polity(&["job", "cancel", &failed]).ok();
    assert!(cancelled.err.contains(&short_id(&first)), "{cancelled:?}");
    assert_eq!(fleet.states_in(&fleet.describe(&first)), ["-", "not_run"]);

    fleet.restart(1);
    fleet.wait_for_online(2);
    let undo = ["--undo", "/bin/sh", "--undo-arg=-c", "--undo-arg", UNDO, "--json"];
    let [v3, v4] = ["v3", "v4"]
        .map(|it| job_of(&fleet.run(&format!(r#"echo {it} >> "$STATE/log""#), &undo).ok()));
    assert_eq!(fleet.polity(&["job", "rollback", &v3]).code, Some(121));
    fleet.polity(&["job", "rollback", &v4]).ok();
    fleet.polity(&["job", "rollback", &v3]).ok();
    assert_eq!(fleet.logs(), ["update v3 v4 undo undo"; 2]);
}

#[test]
fn an_owner_cancels_and_rolls_back_the_command_of_a_grants_holder() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = up_all(dir.path(), &found(dir.path(), 2, 1, params()));
    nodes.iter_mut().for_each(|node| node.ready(2));
    let (mine, theirs) = (nodes[0].status().unwrap(), nodes[1].status().unwrap());
    let (device, holder_key) = (mine["node"].as_str().unwrap(), theirs["owner"].as_str().unwrap());
    let write = |name: &str, content: &[u8]| fs::write(dir.path().join(name), content).unwrap();
    write("update.wasm", &wat::parse_str(NOTHING).unwrap());
    // Only the holder's node has this program.
    write("undo.wasm", &wat::parse_str(NOTHING.replace('1', "2")).unwrap());
    let line = nodes[0].polity(&["invite", "--mine"]).ok().out;
    let join = ["--join", "-", "--listen", "/ip4/127.0.0.1/udp/0/quic-v1"];
    let mut away = Node::up(&dir.path().join("away"), &join, Some(&line));
    let away_key =
        until("its admission", || away.status().filter(|it| it["admitted"] == true))["node"]
            .clone();
    away.kill();
    let (owner, holder) = (&nodes[0], &nodes[1]);
    until("the holder's ledger", || {
        (holder.polity(&["node", "describe", away_key.as_str()?]).code == Some(0)).then_some(())
    });
    write("grant.txt", owner.polity(&["grant", holder_key, "--may", "run"]).ok().out.as_bytes());
    holder.polity(&["grant", "accept", "grant.txt"]).ok();
    let run = ["run", "update.wasm", "--all-nodes", "--undo", "undo.wasm", "--detach", "--json"];
    let job = job_of(&holder.polity(&run).ok());
    let counts =
        || owner.polity(&["job", "describe", &job, "--json"]).ok().json()["counts"].clone();
    until("two completions", || (counts()["completed"] == 2).then_some(()));

    holder.polity(&["job", "pause", &job]).ok();
    assert!(owner.polity(&["job", "resume", &job]).err.contains("not yours"));
    owner.polity(&["job", "cancel", &short_id(&job)]).ok();
    assert_eq!(counts(), json!({ "completed": 2, "not_run": 1 }));

    owner.polity(&["grant", "revoke", holder_key]).ok();
    let undone = owner.polity(&["job", "rollback", &job, "--json"]).ok().json();
    assert_eq!(undone["counts"], json!({ "completed": 1 }));
    assert_eq!(undone["devices"][0]["device"], device);
}
