//! The four types of licences, their sale, and what a service expects of its host.

use super::{SHELL_SERVER, SLOT, cgi::PROGRAM, inside, nodes, shell, until_explained, write_box};
use crate::test_network::{CommandOutput, Node, free_address, free_port, polity, until};
use serde_json::Value;
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
};

struct Licence {
    id: String,
    token: String,
}

fn as_holder(dir: &Path, line: &str) -> CommandOutput {
    polity(dir, &line.split(' ').chain(["--data", "holder"]).collect::<Vec<_>>())
}

#[track_caller]
fn field(output: CommandOutput, name: &str) -> String {
    output.ok().json()[name].as_str().unwrap().into()
}

#[track_caller]
fn fails(output: CommandOutput, reason: &str) {
    let text = format!("{} {}", output.out, output.err);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.code != Some(0) && text.contains(reason), "{text}");
}

fn write_service(dir: &Path, more: &str) {
    fs::create_dir_all(dir.join("env")).unwrap();
    fs::write(dir.join("env/env.wasm"), wat::parse_str(PROGRAM).unwrap()).unwrap();
    fs::write(dir.join("env/service.toml"), format!("run = 'env.wasm'\n{more}")).unwrap();
}

fn publish(node: &Node) -> String {
    let address = format!("127.0.0.1:{}", free_port());
    node.run(&format!("service publish env --licensed --listen {address}")).ok();
    until("the address", || TcpStream::connect(&address).ok());
    address
}

/// Gives a licence to somebody without a node, who uses it at the owner's API from then on.
fn give(dir: &Path, owner: &Node, options: &str) -> Licence {
    let key = field(as_holder(dir, "key show --json"), "owner");
    fs::write(dir.join("grant"), owner.run(&format!("grant {key} --may {options}")).ok().out)
        .unwrap();
    let api = owner.api_addr();
    let id = field(as_holder(dir, &format!("grant accept grant --api {api} --json")), "grant");
    Licence { token: field(as_holder(dir, &format!("grant token {id} --json")), "token"), id }
}

impl Licence {
    /// The statuses of the answers. `URL?[1-3]` makes three calls on one connection.
    fn statuses(&self, dir: &Path, url: &str) -> Vec<u16> {
        let curl = "curl -s --path-as-is -o /dev/null -w '%{http_code}\\n'";
        let line = format!("{curl} -H 'Authorization: Bearer {}' '{url}' || true", self.token);
        shell(dir, &line).lines().map(|status| status.parse().unwrap()).collect()
    }

    fn listed(&self, node: &Node) -> Value {
        let all = node.run("grant list --json").ok().json();
        all.as_array().unwrap().iter().find(|it| it["grant"] == *self.id).unwrap().clone()
    }
}

#[test]
fn each_of_the_four_licences_is_used_exhausted_and_ended() {
    let mut network = nodes(1);
    let dir = &network.path("");
    let line = network.polity(0, &["invite", "--mine"]).ok().out;
    let listen = free_address();
    let mut second =
        Node::up(&dir.join("second"), &["--join", "-", "--listen", &listen], Some(&line));
    second.ready(1);
    let first = &*network.node(0);
    let [a, b] = [first, &second].map(|node| field(node.run("status --json"), "node"));
    write_service(dir, "");
    first.run(&format!("service run env --node {b}")).ok();
    let [here, there] = &[first, &second].map(publish);
    assert!(shell(dir, &format!("curl -s {here}")).contains("needs the token of a licence"));
    // Many clients send the whole body before they read the answer.
    let (mut upload, mut refusal) = (TcpStream::connect(here).unwrap(), String::new());
    let body = "x".repeat(8 << 20);
    write!(upload, "POST / HTTP/1.1\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    upload.read_to_string(&mut refusal).unwrap();
    assert!(refusal.starts_with("HTTP/1.1 401"), "{refusal}");
    assert_eq!(give(dir, first, "call:other").statuses(dir, here), [401]);
    assert_eq!(give(dir, first, "call:env --slot admin").statuses(dir, here), [401]);

    // The licence must outlast four commands on a busy machine. It expires during the next steps.
    let expiring = ["", " --calls 9"].map(|more| {
        let licence = give(dir, first, &format!("call:env --offline --until 45s{more}"));
        assert_eq!(licence.statuses(dir, here), [201]);
        fails(first.run(&format!("grant revoke {}", licence.id)), "cannot be revoked");
        licence
    });
    let large = give(dir, first, "call:env --calls 1000");
    assert_eq!(large.statuses(dir, there), [201]);

    for options in ["call:env", "call:env --calls 900"] {
        let licence = give(dir, first, options);
        let curl = format!("curl -s -H 'Authorization: Bearer {}' {there}", licence.token);
        let seen = shell(dir, &curl);
        assert!(seen.contains("REMOTE_ADDR=127.0.0.1") && !seen.contains(&licence.token), "{seen}");
        assert_eq!(licence.statuses(dir, here), [201]);
        first.run(&format!("grant revoke {}", licence.id)).ok();
        assert_eq!(licence.statuses(dir, here), [401]);
        until("the revocation", || (licence.statuses(dir, there) == [401]).then_some(()));
        fails(as_holder(dir, "service call env"), "revoked");
    }

    let elastic = give(dir, first, "call:env --calls 21 --path /v1");
    for path in ["", "v10", "v1/../admin"] {
        assert_eq!(elastic.statuses(dir, &format!("{here}/{path}")), [403]);
    }
    fails(as_holder(dir, "service call env /admin"), "only plain paths below /v1");
    fails(as_holder(dir, &format!("grant {a} --may call:env --from {}", elastic.id)), "passed on");
    let answer = as_holder(dir, "service call env /v1 --body hello --json").ok().json().to_string();
    assert!(
        answer.contains(r#"["polity-calls-left","20"]"#) && answer.contains("LENGTH=5"),
        "{answer}"
    );
    let mut statuses = std::thread::scope(|scope| {
        let elastic = &elastic;
        let call = |at| scope.spawn(move || elastic.statuses(dir, &format!("{at}/v1?[1-8]")));
        [here, there, here, there].map(call).map(|caller| caller.join().unwrap()).concat()
    });
    statuses.sort_unstable();
    assert_eq!(statuses, [[201; 20].as_slice(), &[402; 12]].concat());
    fails(as_holder(dir, "service call env /v1"), "used up");
    assert_eq!(elastic.listed(first)["state"], "used up");

    let metered = give(dir, first, "call:env --bytes 2000");
    let answer = as_holder(dir, "service call env --body hello").ok().out;
    assert_eq!(metered.listed(first)["bytes_left"], 2_000 - 5 - answer.len());
    fails(as_holder(dir, &format!("service call env --body {}", "x".repeat(2_000))), "used up");
    assert_eq!(metered.statuses(dir, here), [402]);

    until("the unused reserve", || (large.listed(first)["calls_left"] == 999).then_some(()));
    for licence in expiring {
        until("the expiry", || (licence.statuses(dir, here) == [401]).then_some(()));
    }

    let unlimited = give(dir, first, "call:env --offline");
    let shared = give(dir, first, &format!("call:env --offline --calls 4 --node {a} --node {b}"));
    assert_eq!(shared.statuses(dir, &format!("{here}?[1-3]")), [201, 201, 402]);
    // The ledger and the cluster's log both stop with this node.
    network.kill(0);
    assert_eq!(shared.statuses(dir, &format!("{there}?[1-3]")), [201, 201, 402]);
    assert_eq!(unlimited.statuses(dir, there), [201]);
    network.restart(0);
    until("the address", || TcpStream::connect(here).ok());
    for licence in [shared, elastic] {
        assert_eq!(licence.statuses(dir, &format!("{here}/v1")), [402]);
    }
}

#[test]
fn a_licence_is_bought_once_at_the_published_price_and_within_the_credit() {
    let mut network = nodes(2);
    let dir = &network.path("");
    let [seller, buyer] =
        [0, 1].map(|at| field(network.polity(at, &["key", "show", "--json"]), "owner"));
    let buy = |options: &str| format!("service buy {seller} env --for 100m {options}");
    let priced = |call| format!("[cost]\ncall = {call}\nminute = '0.01'\nterms = 'Net 30'");
    write_service(dir, &priced("-1"));
    fails(network.node(0).run("service run env"), "line 3");
    write_service(dir, &priced("2.5"));
    network.node(0).run("service run env").ok();
    fails(network.node(1).run(&buy("--dry-run")), "no licence for env is for sale");
    publish(network.node(0));
    let quote = network.node(1).run(&buy("--calls 2 --dry-run")).ok().out;
    assert!(
        quote.contains("2.5 per call + 0.01 per minute") && quote.contains("Net 30"),
        "{quote}"
    );
    let order = buy("--calls 2 --budget 6 --json");
    fails(network.node(1).run(&order), "ask the service's owner for credit");
    network.node(0).run(&format!("account credit {buyer} 10")).ok();

    // The buyer cannot store the licence, so its order stays open while the price rises.
    let grants = network.node(1).data.join("grants");
    fs::write(&grants, "").unwrap();
    fails(network.node(1).run(&order), "you pay once");
    fs::remove_file(grants).unwrap();
    write_service(dir, &priced("3"));
    network.node(0).run("service update env env").ok();
    let node = &*network.node(1);
    let call = format!("service call env --licence {}", field(node.run(&order), "grant"));
    fails(node.run(&order), "costs 7, and the budget is 6");
    fails(node.run(&buy("--calls 2 --budget 7")), "4 of your credit is left");
    fails(node.run(&format!("{call} --slot admin")), "only for the slot http");
    for _ in 0..2 {
        assert!(node.run(&call).ok().out.contains("REQUEST_METHOD=GET"));
    }
    fails(node.run(&call), "used up");
    assert_eq!(node.run("grant list --json").ok().json()[0]["state"], "unknown");
    assert!(node.run("account list").ok().out.contains("count in full when bought"));
    for (at, balance) in [(0, "6"), (1, "-6")] {
        let accounts = network.node(at).run("account list --json").ok().json().to_string();
        assert!(accounts.contains(&format!(r#""balance":"{balance}""#)), "{accounts}");
    }
}

#[test]
fn a_box_gets_the_newest_common_api_or_explain_says_what_its_host_lacks() {
    let mut network = nodes(2);
    let dir = network.path("");
    let host = field(network.polity(1, &["status", "--json"]), "node");
    let node = &*network.node(0);
    let described = until("the host's features", || {
        Some(node.run(&format!("node describe {host}")).ok().out)
            .filter(|it| it.contains("about/4"))
    });
    assert!(described.contains("service/2") && described.contains("wasm-module"), "{described}");
    write_box(
        &dir,
        "app",
        &[SHELL_SERVER, SLOT, "[expects]\napi = [1, 7]\nconfig = '/etc/app/node'"],
    );
    node.run(&format!("service run app --node {host}")).ok();
    assert!(inside(node, "app", "cat /etc/app/node").contains(r#""api_version": 1"#));
    write_box(&dir, "later", &[SHELL_SERVER, SLOT, "[expects]\napi = [7]"]);
    fails(node.run("service run later"), "lacks version 7");
    until_explained(node, "later", "lacks version 7 of the API for boxes (it has 1)");
}
