//! The preferred leader, groups of nodes, and advice from a node's history.

use super::{
    test_cluster::TestCluster,
    test_network::{now, until},
};
use api::HourlyLoad;
use protocol::{Speed, Time};
use std::{env::consts::ARCH, fs};

#[test]
fn a_restarted_machine_yields_to_the_preferred_one_and_knows_its_past() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::new(dir.path());
    let (laptop, server) = (cluster.key(1), cluster.key(2));
    let data = cluster.stop(1);
    let settings = format!("[cluster]\nprefer = ['{server}']\nreplace_ms = 1200\n");
    fs::write(data.join("config.toml"), settings).unwrap();
    let first_hour = now().0 / HourlyLoad::HOUR_MS - 400;
    let hour = |n| HourlyLoad {
        start: Time((first_hour + n) * HourlyLoad::HOUR_MS),
        speed: Some(Speed { fuel_ms: 1_400 - n, ..Speed::default() }),
        ..HourlyLoad::default()
    };
    let history = serde_json::json!({ "hours": (0..400).map(hour).collect::<Vec<_>>() });
    fs::write(data.join("load-history.json"), history.to_string()).unwrap();
    cluster.start(1, &data);

    until("a transfer", || {
        (cluster.node(1).polity(&["cluster", "transfer", &laptop]).code == Some(0)).then_some(())
    });
    until("the preferred leader", || (cluster.leader() == 2).then_some(()));

    let doctor = cluster.node(1).polity(&["doctor", "--json"]).out;
    assert!(doctor.contains("The processor has become 22% slower over 17 days."), "{doctor}");
    assert_eq!(cluster.node(1).polity(&["node", "history"]).ok().out.lines().count(), 25);

    until("a group", || {
        let groups = cluster.node(2).polity(&["node", "list", "--groups", "--json"]).ok().json();
        groups[0]["group"].as_str()?.contains(ARCH).then_some(())
    });
    let run = |group| ["run", "nothing.wasm", "--verify", "single", "--group", group, "-o", group];
    cluster.node(2).polity(&run(ARCH)).ok();
    let refusal = cluster.node(2).polity(&run("mips")).err;
    assert!(refusal.contains("no node that is online is in the group"), "{refusal}");
}
