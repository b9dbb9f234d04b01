//! Hybrid and eventual keys, sets and `orset` deltas on both sides of a split network.

use crate::test_network::{
    Node, found_at,
    namespace::CommandPrefix,
    split_network::{LEFT, RIGHT, SplitNetwork},
    until,
};
use client::data::DataDir;
use protocol::{Params, RULES};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The API of a node in a network namespace.
struct Api {
    half: CommandPrefix,
    data: PathBuf,
}

impl Api {
    /// The answer, which may be an error. `line` is a method and a path.
    fn send(&self, line: &str, body: Option<Value>) -> Value {
        let api = DataDir::at(&self.data).api().unwrap().unwrap();
        let (method, path) = line.split_once(' ').unwrap();
        let mut curl = self.half.command("curl");
        curl.args(["-sS", "--noproxy", "*", "-X", method, "-H"]);
        curl.arg(format!("authorization: Bearer {}", *api.token));
        if let Some(body) = body {
            curl.args(["-H", "content-type: application/json", "-d", &body.to_string()]);
        }
        let output = curl.arg(format!("http://{}{path}", api.addr)).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Gives the guarantee of the write.
    #[track_caller]
    fn set(&self, key: &str, value: &str) -> String {
        let answer = self.send("POST /v1/kv/key", Some(json!({ "key": key, "value": value })));
        answer["guarantee"].as_str().unwrap_or_else(|| panic!("{answer}")).into()
    }

    #[track_caller]
    fn change_set(&self, add: &[&str], remove: &[&str]) {
        let body = json!({ "key": "e/set", "add": add, "remove": remove });
        let answer = self.send("POST /v1/kv/set", Some(body));
        assert_eq!(answer["guarantee"], "eventual", "{answer}");
    }

    #[track_caller]
    fn add_tag(&self, name: &str, tag: &str) {
        let (key, data) = (format!("snapshots:{name}"), json!({ "tag": tag }));
        let delta =
            json!({ "node_id": "n", "type": "orset", "key": key, "data": data, "timestamp": 1 });
        assert_eq!(self.send("POST /gossip/deltas", Some(delta)), json!({ "applied": true }));
    }

    /// Reads until the answer is the wanted one.
    #[track_caller]
    fn until(&self, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        until(&format!("{path} on {}", self.data.display()), || {
            Some(self.send(&format!("GET {path}"), None)).filter(&is_wanted)
        })
    }

    /// Waits for a value with a guarantee and with these lost values.
    #[track_caller]
    fn shows(&self, key: &str, value: &str, guarantee: &str, lost: &[&str]) -> Value {
        self.until(&format!("/v1/kv/key?key={key}"), |info| {
            let shown = info["lost"].as_array().into_iter().flatten();
            info["value"] == value
                && info["guarantee"] == guarantee
                && shown.map(|it| it["value"].as_str().unwrap()).eq(lost.iter().copied())
        })
    }
}

fn start_founder(half: &CommandPrefix, home: &Path, genesis: &Path) -> Node {
    fs::write(home.join("config.toml"), "[catalog]\nreconcile_ms = 1000\n").unwrap();
    Node::up_with(half, home, &["--genesis", genesis.to_str().unwrap()], None)
}

#[test]
fn three_of_seven_nodes_are_cut_off_and_all_end_with_one_value_and_its_losers() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let split = SplitNetwork::new();
    let half = |at: usize| if at < 4 { split.left.prefix() } else { split.right.prefix() };
    let places =
        [(LEFT, 4001), (LEFT, 4002), (LEFT, 4003), (LEFT, 4004), (RIGHT, 4001), (RIGHT, 4002)];
    // One validator keeps seven nodes cheap.
    let homes = found_at(dir, &places, 1, Params { rules: RULES, ..Params::default() });
    let genesis = dir.join("genesis.polity");
    let start = |at: usize| start_founder(half(at), &homes[at], &genesis);
    let mut nodes: Vec<_> = (0..6).map(start).collect();
    nodes[0].ready(6);
    // The first owner has a machine on each side.
    let line = nodes[0].polity(&["invite", "--mine"]).ok().out;
    let join = ["--join", "-", "--listen", &format!("/ip4/{RIGHT}/udp/4003/quic-v1")];
    nodes.push(Node::up_with(half(6), &dir.join("second"), &join, Some(&line)));
    nodes.iter_mut().for_each(|node| node.ready(6));
    let api = |at: usize| Api { half: half(at).clone(), data: nodes[at].data.clone() };
    let apis: Vec<_> = (0..7).map(api).collect();
    let (left, right, neighbour) = (&apis[0], &apis[6], &apis[4]);
    let shown = nodes[0].polity(&["key", "show", "--json"]).ok().json();
    let of_owner = |key: &str| format!("{}/{key}", shown["owner"].as_str().unwrap());
    let entry = |name: &str| format!("/v1/names/entry?name={}&with_path=false", of_owner(name));
    let set = format!("/v1/kv/set?key={}", of_owner("e/set"));

    for (prefix, consistency) in [("h/", "hybrid"), ("e/", "eventual")] {
        let body = json!({ "prefix": prefix, "consistency": consistency });
        assert_eq!(left.send("POST /v1/kv/prefixes", Some(body.clone())), body);
    }
    left.set("h/both", "old");
    left.change_set(&["gone", "kept"], &[]);
    left.add_tag("doomed", "first");
    for api in [left, right, neighbour] {
        api.shows(&of_owner("h/both"), "old", "linearizable", &[]);
        api.until(&set, |set| set["members"] == json!(["gone", "kept"]));
        api.until(&entry("doomed"), |it| it["entry"]["tags"] == json!(["first"]));
    }

    split.cut();
    for (key, value) in [("h/both", "r1"), ("h/both", "r2"), ("h/own", "r1"), ("h/own", "r2")] {
        assert_eq!(right.set(key, value), "provisional");
    }
    let conditional = json!({ "key": "h/new", "value": "", "if_version": 0 });
    let refusal = right.send("POST /v1/kv/key", Some(conditional)).to_string();
    assert!(refusal.contains("only the ledger can check"), "{refusal}");
    left.set("h/both", "left");
    left.shows("h/both", "left", "linearizable", &[]);
    assert_eq!([left.set("e/x", "left"), right.set("e/x", "right")], ["eventual"; 2]);
    right.change_set(&["kept", "right"], &[]);
    left.change_set(&["left"], &["gone", "kept"]);
    left.add_tag("tagged", "left");
    right.add_tag("tagged", "right");
    right.add_tag("doomed", "second");
    assert_eq!(left.send("DELETE /v1/names?name=doomed", None)["deleted"], true);
    let watched = left.send("GET /v1/kv/changes?key=h/", None);
    // The writer dies once another node of its side has its records.
    for key in ["h/both", "h/own"] {
        neighbour.shows(&of_owner(key), "r2", "provisional", &[]);
    }
    let writer = right.send("GET /v1/catalog", None)["node"].clone();
    until("the neighbour to have the writer's records", || {
        let root = right.send("GET /v1/catalog", None)["root"].clone();
        (neighbour.send("GET /v1/catalog", None)["root"] == root).then_some(())
    });
    let second = nodes.pop().unwrap().kill();

    split.heal();
    let own = left.shows("h/own", "r2", "linearizable", &[]);
    nodes.push(Node::up_with(half(6), &second, &join[2..], None));
    nodes[6].ready(6);
    for api in &apis {
        let both = api.shows(&of_owner("h/both"), "left", "linearizable", &["r1", "r2"]);
        assert_eq!(both["lost"][0]["node"], writer);
        // The version shows that the returning writer has not applied its writes again.
        api.until(&format!("/v1/kv/keys?prefix={}", of_owner("h/")), |page| {
            page["keys"] == json!([both, own])
        });
        api.shows(&of_owner("e/x"), "right", "eventual", &["left"]);
        api.until(&set, |set| set["members"] == json!(["kept", "left", "right"]));
        api.until(&entry("tagged"), |it| it["entry"]["tags"] == json!(["left", "right"]));
        api.until(&entry("doomed"), |it| it["entry"]["tags"] == json!(["first", "second"]));
    }
    let changes =
        format!("GET /v1/kv/changes?key=h/&cursor={}", watched["cursor"].as_str().unwrap());
    assert_eq!(left.send(&changes, None)["keys"].as_array().unwrap().len(), 2);
    let names = left.send("GET /v1/names?query=", None);
    assert_eq!(names["entries"].as_array().unwrap().len(), 2, "{names}");

    until("a write that the ledger confirms", || {
        (left.set("h/both", "new") == "linearizable").then_some(())
    });
    right.shows("h/both", "new", "linearizable", &[]);
    right.until("/v1/names?query=prefix%3D.kv/h/", |page| page["entries"] == json!([]));

    crate::catalog::partition::names_end_with_one_root(&nodes, &split);
}
