//! Who gets into a network, and who is put out of it.

use super::{catch_up, describe, join, run, start, start_new, verify};
use crate::test_network::{Node, assert_refused, until};
use protocol::Params;
use serde_json::Value;

/// The values of one field in a list that a command prints.
fn column(node: &Node, command: &[&str], field: &str) -> Vec<Value> {
    let list = node.polity(&[command, &["--json"]].concat()).ok().json();
    list.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

#[test]
fn invitations_are_withdrawn_names_stay_unique_and_validators_expel_an_owner() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let nodes = start(dir, (2, 2), Params::default(), "");
    let invite = || {
        let made = nodes[0].polity(&["invite", "--json"]).ok().json();
        ["id", "line"].map(|field| made[field].as_str().unwrap().to_string())
    };
    let try_to_join = |line: &str, name: &str| {
        start_new(&dir.join("guest"), &["--join", "-", "--name", name], Some(&format!("{line}\n")))
    };
    let refusal = Node::expect_start_failure;

    let ([lost, lost_line], [id, line]) = (invite(), invite());
    nodes[0].polity(&["invite", "withdraw", &lost[..8]]).ok();
    assert!(refusal(try_to_join(&lost_line, "Guest")).contains("the invitation was withdrawn"));
    assert!(refusal(try_to_join(&line, "Owner 1")).contains("with another --name"));
    let mut guest = try_to_join(&line, "Guest");
    guest.ready(2);
    catch_up(&nodes[0], &guest);
    assert_eq!(column(&nodes[0], &["invite", "list"], "state"), ["withdrawn", "used"]);
    assert_refused(nodes[0].polity(&["invite", "withdraw", &id]), "validator expel --help");

    // Both have the default name, which is that of the user.
    let friends = ["first", "second"].map(|name| join(&guest, &["invite"], name));
    run(&guest, "before").ok();
    nodes.iter().for_each(|node| catch_up(node, &friends[1]));
    let names = column(&nodes[0], &["node", "list"], "owner_name");
    assert_eq!(names.iter().collect::<std::collections::HashSet<_>>().len(), 5, "{names:?}");

    let expel = |node: &Node, owner: &str| node.polity(&["validator", "expel", owner, "--yes"]);
    let founder = describe(&nodes[1])["owner"].as_str().unwrap().to_string();
    assert_refused(expel(&guest, &founder), "only validators vote");
    assert_refused(expel(&nodes[0], &founder), "is a validator; replace it first");
    expel(&nodes[0], "Guest").ok();
    assert!(nodes[0].polity(&["validator", "list"]).ok().out.contains("has 1 of the 2 votes"));
    assert!(expel(&nodes[1], "Guest").ok().out.contains("is expelled"));
    until("the guest and its friends to leave", || {
        (column(&nodes[0], &["node", "list"], "node").len() == 2).then_some(())
    });
    until("the guest to learn why", || {
        guest.polity(&["status"]).out.contains("have expelled").then_some(())
    });
    assert_refused(run(&guest, "refused"), "have expelled");
    run(&nodes[0], "after").ok();
    verify(dir, "before");
    verify(dir, "after");
}
