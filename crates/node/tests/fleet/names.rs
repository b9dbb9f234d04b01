//! The label `name` stands for the key of a node.

use super::test_fleet::TestFleet;
use crate::test_network::NOTHING;
use std::fs;

#[test]
fn commands_accept_the_name_of_a_node_also_while_it_is_offline() {
    let mut fleet = TestFleet::start(2);
    fs::write(fleet.dir.path().join("nothing.wasm"), wat::parse_str(NOTHING).unwrap()).unwrap();
    fleet.polity(&["run", "nothing.wasm", "--node", "n0", "--verify", "single"]).ok();
    fleet.polity(&["cluster", "transfer", "n0"]).ok();
    fleet.kill(1);
    let listed = fleet.polity(&["node", "list"]).ok().out;
    assert!(listed.contains("DEVICE") && listed.contains(" n1 "), "{listed}");
    assert_eq!(
        fleet.polity(&["node", "describe", "n1", "--json"]).ok().json()["node"],
        fleet.keys[1]
    );
    fleet.polity(&["node", "cordon", "n1"]).ok();
    fleet.polity(&["node", "remove", "n1", "--yes"]).ok();
    assert_eq!(fleet.polity(&["node", "describe", "n1"]).code, Some(125));
}
