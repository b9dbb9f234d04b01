//! Services that start others, and networks that services offer.

use super::{SHELL_SERVER, SLOT, ask, explain, inside, nodes, until_nothing_is_left, write_box};
use crate::test_network::until;

/// A script that runs another one in the box at an address.
fn at(address: &serde_json::Value, script: &str) -> String {
    format!(
        "wget -Y off -qO- --post-data '{script}' http://{}/cgi-bin/sh",
        address.as_str().unwrap()
    )
}

#[test]
fn children_live_within_their_parent_and_end_with_it() {
    let mut network = nodes(1);
    let dir = network.path("");
    write_box(&dir, "helper", &[SHELL_SERVER, "networks = ['*.example.org', 'other.org']\n", SLOT]);
    write_box(
        &dir,
        "app",
        &[SHELL_SERVER, SLOT, "[child.helper]\nfrom = '../helper'\ncount = 2\n"],
    );
    let node = &*network.node(0);
    let small = node.polity(&["service", "run", "app", "--memory", "1G"]);
    assert!(small.err.contains("it and its children need"), "{small:?}");
    node.polity(&[
        "service",
        "run",
        "app",
        "--memory",
        "1100M",
        "--allow-network",
        "a.example.org",
    ])
    .ok();
    assert_eq!(ask(node, "app", "GET /v1/self").1["limits"]["memory_bytes"], 76 << 20);
    for undeclared in ["other", "helper.2"] {
        assert_eq!(ask(node, "app", &format!("PUT /v1/children/{undeclared}")).0, 403);
    }
    let [first, second, again] = ["helper", "helper.1", "helper.0"]
        .map(|it| ask(node, "app", &format!("PUT /v1/children/{it}")).1);
    assert!(first == again && first["slots"] != second["slots"], "{first} {second}");
    let config = inside(node, "app", &at(&first["slots"]["http"], "cat /run/polity/config.json"));
    let config: serde_json::Value = serde_json::from_str(&config).unwrap();
    assert_eq!(
        (&config["instance"], &config["networks"]),
        (&"0/helper.0".into(), &serde_json::json!(["a.example.org"]))
    );
    // The wget of BusyBox asks the proxy, whatever `no_proxy` says.
    let by_proxy = format!("wget -O- http://{}/none", first["slots"]["http"].as_str().unwrap());
    assert!(inside(node, "app", &by_proxy).contains("404 Not Found"));
    let to_parent = format!(
        "wget -Y off -qO- --post-data \"cat /tmp/mark\" http://{}/cgi-bin/sh",
        config["parent"]["slots"]["http"].as_str().unwrap()
    );
    assert_eq!(
        inside(
            node,
            "app",
            &format!("echo parent > /tmp/mark; {}", at(&first["slots"]["http"], &to_parent))
        ),
        "parent\n"
    );

    let count = || explain(node, "app")["instances"].as_array().unwrap().len();
    assert_eq!(
        ask(node, "app", &format!("DELETE /v1/children/{}", second["token"].as_str().unwrap())).0,
        200
    );
    until("the end of one child", || (count() == 2).then_some(()));
    node.polity(&["service", "call", "app", "/cgi-bin/sh", "--body", "killall httpd"]);
    until("the end of the other with its parent", || (count() == 1).then_some(()));
    assert_eq!(ask(node, "app", "PUT /v1/children/helper").0, 200);
    node.polity(&["service", "stop", "app"]).ok();
    until_nothing_is_left(node);
}

#[test]
fn a_service_finds_the_living_peers_of_a_network_that_it_may_use() {
    let mut network = nodes(2);
    let dir = network.path("");
    write_box(&dir, "peer", &[SHELL_SERVER, SLOT, "offers = 'coin'\n"]);
    network
        .polity(1, &["service", "run", "peer", "--owner", "owner 2", "--env", "WHO=second"])
        .ok();
    assert_eq!(ask(network.node(1), "peer", "GET /v1/networks/coin/peers").0, 403);
    network
        .polity(0, &["service", "run", "peer", "--owner", "owner 1", "--allow-network", "coin"])
        .ok();
    let peers = |node: &_| {
        ask(node, "peer", "GET /v1/networks/coin/peers").1["peers"].as_array().unwrap().clone()
    };
    let found = until("the peer", || peers(network.node(0)).pop());
    assert_eq!(inside(network.node(0), "peer", &at(&found["address"], "echo $WHO")), "second\n");
    network.polity(1, &["service", "stop", "peer"]).ok();
    until("its end", || peers(network.node(0)).is_empty().then_some(()));
}
