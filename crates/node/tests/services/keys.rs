//! The keys of services, from their boxes.

use super::{SHELL_SERVER, SLOT, ask, inside, nodes, shell, write_box};
use crate::test_network::Node;
use serde_json::{Value, json};

/// Sends a box's request with a body, which the shell expands. Returns the body of the answer.
#[track_caller]
fn post(node: &Node, service: &str, path: &str, body: &Value) -> Value {
    let body = body.to_string().replace('"', "\\\"");
    let script = format!(
        r#"body="{body}"
        printf 'POST /v1/kv/{path} HTTP/1.0\r\nAuthorization: Bearer %s\r\nContent-Length: %s\r\n\r\n%s' \
            "$POLITY_TOKEN" ${{#body}} "$body" | nc 127.0.0.1 61000"#
    );
    let response = inside(node, service, &script);
    serde_json::from_str(response.split_once("\r\n\r\n").expect(&response).1).unwrap()
}

#[test]
fn a_box_has_only_the_keys_of_its_service_and_a_task_has_none() {
    let mut network = nodes(2);
    let dir = network.path("");
    write_box(&dir, "app", &[SHELL_SERVER, SLOT]);
    write_box(&dir, "app2", &[SHELL_SERVER, SLOT]);
    let node = &*network.node(0);
    node.polity(&["service", "run", "app", "--owner", "owner 2"]).ok();
    node.polity(&["service", "run", "app2", "--owner", "owner 1"]).ok();
    let get = |service: &str, path: &str| ask(node, service, &format!("GET '/v1/kv/{path}'"));
    let (status, refusal) = get("app", "key?key=a");
    assert_eq!(status, 404, "{refusal}");
    assert!(refusal["next"].as_str().unwrap().contains("polity kv create services/app/"));
    for prefix in ["run/", "services/app/", "services/app2/"] {
        node.polity(&["kv", "create", prefix, "--consistency", "cluster"]).ok();
    }
    node.polity(&["kv", "set", "run/secret", "hidden"]).ok();
    node.polity(&["kv", "set", "services/app2/a", "of the other"]).ok();

    let write = json!({ "key": "a", "value": "from the box", "if_version": 0 });
    assert_eq!(post(node, "app", "key", &write)["key"], "a");
    assert_eq!(post(node, "app", "key", &write)["code"], "stale_version");
    assert!(node.polity(&["kv", "get", "services/app/a"]).ok().out.contains("from the box"));
    assert_eq!(get("app2", "key?key=a").1["value"], "of the other");
    for key in ["run/secret", "../../run/secret", "../app2/a", "services/app2/a"] {
        let answer = get("app", &format!("key?key={key}")).1;
        assert!(answer["version"] == 0 || answer["code"] == "malformed", "{answer}");
    }
    for path in ["keys?prefix=", "changes?key="] {
        let answer = get("app", path).1;
        assert_eq!(answer["keys"].as_array().unwrap().len(), 1, "{answer}");
        assert_eq!(answer["keys"][0]["key"], "a");
    }
    for path in ["prefixes", "holds"] {
        assert_eq!(get("app", path).1["code"], "unsupported");
    }

    let fence = post(node, "app", "locks", &json!({ "key": "a" }))["fence"].clone();
    assert_eq!(ask(node, "app", "DELETE '/v1/kv/key?key=a'").1["code"], "held");
    let changes = json!({ "changes": [{ "key": "a", "fence": fence }, { "key": "n", "add": 2 }] });
    assert_eq!(post(node, "app", "commits", &changes)["keys"][0]["key"], "n");
    assert_eq!(ask(node, "app", &format!("DELETE '/v1/kv/locks?key=a&fence={fence}'")).0, 200);
    let long_lease = json!({ "key": "a", "lease_ms": 3_600_000 });
    assert_eq!(post(node, "app", "locks", &long_lease)["code"], "malformed");

    let value = "$(head -c 250000 /dev/zero | tr -c x x)";
    let fill = |key: &str| post(node, "app", "key", &json!({ "key": key, "value": value }));
    for key in ["1", "2", "3", "4"] {
        assert_eq!(fill(key)["key"], key);
    }
    assert_eq!(fill("5")["code"], "too_large");
    assert_eq!(fill("4")["key"], "4");

    let probe = "echo \"[$POLITY_API$POLITY_TOKEN]\" > seen; \
                 nc 127.0.0.1 61000 < /dev/null || echo refused >> seen";
    write_box(&dir, "probe", &[&format!("entry = ['sh', '-c', '{probe}']\n")]);
    node.polity(&["service", "pack", "probe", "--name", "probe"]).ok();
    node.polity(&["run", "box:probe", "-o", "out"]).ok();
    assert_eq!(shell(&dir, "cat $(find out -name seen)"), "[]\nrefused\n");
}
