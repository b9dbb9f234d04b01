//! Names in commands: they travel, stand for CIDs, keep content, and others write them by grant.

use super::{known, owner_of};
use crate::{
    storage::TestNetwork,
    test_network::{program, until},
};
use std::fs;

#[test]
fn a_name_reaches_other_owners_and_stands_for_its_content() {
    let mut network = TestNetwork::up(2, |_| String::new());
    fs::create_dir(network.path("data")).unwrap();
    fs::write(network.path("data/march.csv"), "1,2\n").unwrap();
    program(&network.path(""));
    network.polity(0, &["name", "set", "weather/2013", "data", "--tag", "raw"]).ok();
    network.polity(0, &["name", "set", "copy@1.2.0", "copy.wasm"]).ok();
    network.polity(0, &["name", "set", "copy@2.0.0", "data/march.csv"]).ok();
    let changed = network.polity(0, &["name", "set", "copy@1.2.0", "data"]);
    assert!(changed.code == Some(121) && changed.err.contains("--force"), "{changed:?}");
    // A name keeps its content without a pin, and over a crash.
    network.polity(0, &["storage", "gc", "--grace", "0"]).ok();
    network.kill(0);
    network.restart(0);
    network.node(1).ready(2);
    known(network.node(1), "owner 1/weather/2013");
    known(network.node(1), "owner 1/copy@1.2.0");
    assert_eq!(
        known(network.node(1), "owner 1/copy@2")["entry"]["reference"],
        "owner 1/copy@2.0.0"
    );
    assert_eq!(
        network.polity(1, &["get", "owner 1/weather/2013/march.csv", "-o", "-"]).ok().out,
        "1,2\n"
    );
    assert_eq!(network.polity(1, &["ls", "owner 1/weather/2013", "-q"]).ok().out, "march.csv\n");
    network.polity(1, &["pin", "owner 1/weather/2013"]).ok();
    let by_word = network.polity(1, &["name", "search", "weather"]).ok();
    assert!(by_word.out.contains("owner 1/weather/2013"), "{by_word:?}");
    let found = network.polity(1, &["name", "search", "type=dataset size<1K", "tag=raw"]).ok();
    assert!(
        found.out.contains("owner 1/weather/2013") && found.out.lines().count() == 2,
        "{found:?}"
    );
    let run = [
        "run",
        "owner 1/copy@^1.2",
        "--input",
        "owner 1/weather/2013/march.csv",
        "--arg",
        "march.csv",
    ];
    fs::create_dir(network.path("jobs")).unwrap();
    network.polity(1, &[&run[..], &["--save", "jobs/copy.toml", "--dry-run"]].concat()).ok();
    network.polity(1, &["run", "jobs/copy.toml", "-o", "out"]).ok();
    network.polity(1, &["verify", "out"]).ok();
    let missing = network.polity(1, &["run", "owner 1/copy@^3"]);
    assert!(missing.err.contains("2.0.0, 1.2.0"), "{missing:?}");
    network.polity(0, &["name", "remove", "weather/2013"]).ok();
    until("the deletion", || {
        network.polity(1, &["name", "search", "tag=raw"]).ok().out.is_empty().then_some(())
    });
}

#[test]
fn another_owner_writes_only_the_names_of_its_grant_until_that_is_revoked() {
    let mut network = TestNetwork::up(2, |_| String::new());
    let owner = owner_of(network.node(0));
    let holder = owner_of(network.node(1));
    fs::write(network.path("result.txt"), "42").unwrap();
    let set = |network: &mut TestNetwork, name: &str| {
        network.polity(1, &["name", "set", &format!("{owner}/{name}"), "result.txt"])
    };
    assert!(set(&mut network, "results/ben").err.contains("--may write:results/ben"));
    let grant =
        network.polity(0, &["grant", &holder, "--may", "write:results", "--json"]).ok().json();
    fs::write(network.path("ben.grant"), grant["line"].as_str().unwrap()).unwrap();
    network.polity(1, &["grant", "accept", "ben.grant"]).ok();
    set(&mut network, "results/ben").ok();
    assert_eq!(known(network.node(0), "results/ben")["entry"]["holder"], holder.as_str());
    assert_eq!(set(&mut network, "results2").code, Some(121));
    network.polity(1, &["storage", "gc", "--grace", "0"]).ok();
    assert_eq!(network.polity(0, &["get", "results/ben", "-o", "-"]).ok().out, "42");
    network.polity(0, &["grant", "revoke", grant["grant"].as_str().unwrap()]).ok();
    let refused = set(&mut network, "results/late");
    assert!(refused.code == Some(121) && refused.err.contains("revoked"), "{refused:?}");
    assert_eq!(
        network.polity(0, &["name", "list", "--json"]).ok().json().as_array().unwrap().len(),
        1
    );
}

#[test]
fn a_replica_that_diverges_is_shown() {
    let limit = |at| if at == 1 { "[catalog]\nowner_bytes = 1\n".into() } else { String::new() };
    let mut network = TestNetwork::up(2, limit);
    fs::write(network.path("a"), "a").unwrap();
    network.polity(0, &["name", "set", "one", "a"]).ok();
    known(network.node(1), "owner 1/one");
    assert!(network.polity(0, &["name", "status", "--sync"]).ok().out.contains("equal"));
    network.polity(0, &["name", "set", "two", "a"]).ok();
    let there = network.polity(0, &["name", "status", "--sync"]);
    let here = network.polity(1, &["name", "status", "--sync", "--json"]);
    assert!(there.code == Some(123) && there.out.contains("diverges"), "{there:?}");
    assert!(here.json()["peers"][0]["problem"].as_str().unwrap().ends_with("is full"), "{here:?}");
}

#[test]
fn grants_and_writes_of_names_reach_owners_that_are_not_neighbours() {
    let sparse = |_| "[network]\nneighbours = 2\nidle_connection_ms = 500\n".into();
    let mut network = TestNetwork::up(6, sparse);
    let holder = owner_of(network.node(5));
    fs::write(network.path("result.txt"), "42").unwrap();
    for at in 0..5 {
        let grant = network.polity(at, &["grant", &holder, "--may", "write:results", "--json"]);
        fs::write(network.path("grant"), grant.ok().json()["line"].as_str().unwrap()).unwrap();
        network.polity(5, &["grant", "accept", "grant"]).ok();
    }
    // The holder has at most three neighbours.
    for at in 0..5 {
        let name = format!("{}/results/ben", owner_of(network.node(at)));
        network.polity(5, &["name", "set", &name, "result.txt"]).ok();
        let seen = known(network.node((at + 1) % 5), &name);
        assert_eq!(seen["entry"]["holder"], holder.as_str());
    }
}
