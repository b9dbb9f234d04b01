//! Several machines, paths and versions of Polity that save under one name.

use super::{one_node, shell};
use crate::{
    catalog::known,
    test_network::{CommandOutput, Node, free_port, until},
};
use serde_json::{Value, json};
use std::fs;

fn snapshot(node: &Node, line: &str) -> CommandOutput {
    node.polity(&["snapshot"].into_iter().chain(line.split(' ')).collect::<Vec<_>>())
}

/// The schedules, once all have run.
fn finished_schedules(node: &Node) -> Value {
    until("the scheduled runs", || {
        let all = snapshot(node, "schedule --json").json();
        all.as_array()?.iter().all(|it| it["last_run"].is_object()).then_some(all)
    })
}

fn references(node: &Node) -> Vec<String> {
    let all = snapshot(node, "list --json").ok().json();
    all.as_array().unwrap().iter().map(|it| it["reference"].as_str().unwrap().into()).collect()
}

#[test]
fn each_machine_prunes_and_restores_its_own_snapshots() {
    let mut network = one_node();
    let dir = network.path("");
    let first = &*network.node(0);
    let line = first.polity(&["invite", "--mine"]).ok().out;
    let join = ["--join", "-", "--listen", &free_port().to_string()];
    let mut second = Node::up(&dir.join("second"), &join, Some(&line));
    second.ready(1);
    let create = |node: &Node, path: &str, text: &str| {
        shell(&dir, &format!("mkdir -p {path}; echo {text} > {path}/host"));
        let created = snapshot(node, &format!("create etc {path} --tag scheduled")).ok();
        known(first, created.out.trim());
        known(&second, created.out.trim());
        created.out.trim().to_string()
    };
    let of_first = create(first, "etc", "first");
    let foreign = snapshot(&second, "restore etc -o -").ok();
    assert!(foreign.out == "first\n" && foreign.err.contains("not from this"), "{foreign:?}");

    let of_other_path = create(&second, "other", "other");
    create(&second, "etc", "second");
    snapshot(&second, "schedule etc ./other/../etc/ --at 02:00 --keep 1 --now").ok();
    let run = finished_schedules(&second)[0]["last_run"].clone();
    let scheduled = run["snapshot"].as_str().unwrap();
    let expected = [&*of_first, &*of_other_path, scheduled];
    assert_eq!(references(&second), expected);
    assert!(run["notes"].to_string().contains("skips 1 earlier snapshot"), "{run}");
    until("the same snapshots", || (references(first) == expected).then_some(()));

    let entry = known(first, scheduled);
    let key = entry["entry"]["writer"].as_str().unwrap();
    let label = &key[key.len() - 8..];
    assert!(snapshot(first, "list").ok().out.contains(label));
    let own = snapshot(first, "restore etc -o -").ok();
    assert!(own.out == "first\n" && own.err.contains(label), "{own:?}");
    assert_ne!(snapshot(first, "delete etc@-1").code, Some(0));
    for name in [&*format!("etc --node {label}"), "etc --node any", scheduled] {
        assert_eq!(snapshot(first, &format!("restore {name} -o -")).ok().out, "second\n");
    }

    first.polity(&["key", "rotate"]).ok();
    let latest = snapshot(first, "create etc etc").ok();
    assert!(latest.err.contains(&format!("node {label} took the last")), "{latest:?}");
    assert_eq!(snapshot(first, "diff etc --json").ok().json()["from"], of_first);
    second.kill();
    let prune = |more: &str| snapshot(first, &format!("prune etc --keep 1{more}")).ok().out;
    assert_eq!(prune("").trim(), of_first);
    assert_eq!(prune(&format!(" --node {label}")), "");
    assert_eq!(prune(&format!(" --node {label} --any-path")).trim(), of_other_path);
    assert_ne!(snapshot(first, "delete etc --all --node typo").code, Some(0));
    snapshot(first, &format!("delete etc --all --node {label}")).ok();
    assert_eq!(references(first), [latest.out.trim()]);
}

#[test]
fn a_released_schedule_prunes_its_snapshots_keeps_its_notes_and_says_what_changed() {
    let mut network = one_node();
    let dir = network.path("");
    let node = &*network.node(0);
    shell(&dir, "mkdir t owner-1/schedules; echo a > t/a");
    // Released entries name neither a machine nor paths. The first is older than the schedule.
    let root = snapshot(node, "create t t --json").ok().json()["snapshot"]["cid"].clone();
    let old = ["t@2001-01-01T02:00:00Z", "t@2003-01-01T02:00:00Z"];
    for name in old {
        let root = root.as_str().unwrap();
        node.polity(&["name", "set", name, root, "--type=snapshot", "--tag=scheduled"]).ok();
    }
    for (name, source, exclude) in [
        ("db", json!({ "command": "echo a | cat" }), json!([])),
        ("t", json!({ "paths": [dir.join("t")] }), json!(["no/such", "[^b]1"])),
    ] {
        let schedule = json!({
            "plan": { "name": name, "source": source, "exclude": exclude, "directory": dir.join("gone") },
            "at": [2, 0], "keep": { "latest": 1, "days": 0, "weeks": 0, "months": 0 },
            "since": 1_010_000_000_000_u64, "begins_now": false,
        });
        let id = identity::Digest::of("polity schedule", &[name.as_bytes()]);
        fs::write(dir.join("new"), schedule.to_string()).unwrap();
        fs::rename(dir.join("new"), dir.join(format!("owner-1/schedules/{id}.json"))).unwrap();
    }
    let all = finished_schedules(node);
    assert!(all[0]["problem"].as_str().unwrap().contains("/gone: No such file"), "{all}");
    assert!(all[1]["problem"].is_null(), "{all}");
    let left = references(node);
    assert!(left.len() == 3 && left[0] == old[0] && left[1] != old[1], "{left:?}");
    let listed = snapshot(node, "schedule").out;
    for note in ["no/such: --exclude matches no path", "[^b]1 now works", "a pipeline now fails"] {
        assert!(listed.contains(note), "{listed}");
        until("the note in the log", || node.log().contains(note).then_some(()));
    }
}
