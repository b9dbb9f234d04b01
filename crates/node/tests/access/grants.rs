//! What ends with a grant, and what its holders share.

use super::tokens::{Holder, send};
use crate::{
    storage::TestNetwork,
    test_network::{Node, api_client::ApiClient, polity, program, until},
};
use api::request::list::{CheckGrants, RevokeGrant};
use client::data::DataDir;
use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

const TUNNEL: &str = "GET /v1/services/copy/connection";
const EVENTS: &str = "GET /v1/events";

#[test]
fn streams_and_tunnels_end_with_their_grant_also_while_the_ledger_is_stalled() {
    let mut network = TestNetwork::up(2, |_| String::new());
    program(&network.path(""));
    let validator = ApiClient::of(&network.node(0).data);
    let node = &*network.node(1);
    let run = ["service", "run", "copy.wasm", "--owner", "owner 2", "--env", "WORD=hidden"];
    node.polity(&run).ok();
    let owner = Holder::owner_of(node);
    holders_revoke_only_what_they_gave(node, &owner);
    commands_name_the_missing_right(node);

    // Tunnels count, for the whole chain. They end when a block brings the revocation.
    let caller = owner.grant("call:copy");
    let described = send(node, &caller.token(), "GET /v1/services/copy", "").rest();
    assert!(described.contains("http") && !described.contains("hidden"), "{described}");
    let tunnels: Vec<_> = (0..32).map(|_| send(node, &caller.token(), TUNNEL, "")).collect();
    assert!(tunnels.iter().all(|tunnel| tunnel.status == 101));
    assert_eq!(send(node, &caller.grant("call:copy").token(), TUNNEL, "").status, 429);
    validator.call(RevokeGrant { revocation: owner.revocation_of(&caller) }).unwrap();
    tunnels.into_iter().for_each(|tunnel| assert_eq!(tunnel.rest(), ""));

    network.kill(0);
    let node = &*network.node(1);
    let expiring = until("a stream before its expiry", || {
        let events = send(node, &owner.grant_for("read", 1_000).token(), EVENTS, "");
        (events.status == 200).then_some(events)
    });
    assert!(expiring.rest().contains("the token is not valid"));

    let holder = owner.grant_as_released("call:copy");
    let events = send(node, &holder.grant("read").token(), EVENTS, "");
    let tunnel = send(node, &holder.token(), TUNNEL, "");
    assert_eq!((events.status, tunnel.status), (200, 101));
    DataDir::at(&node.data).keep_grant(&holder.chain()).unwrap();
    let id = holder.chain().id().to_string();
    let mut revoking = node.command(&["grant", "revoke", &id]).spawn().unwrap();
    assert!(events.rest().contains("was revoked"));
    assert_eq!(tunnel.rest(), "");
    revoking.kill().unwrap();
    revoking.wait().unwrap();

    network.kill(1);
    network.restart(1);
    assert_eq!(send(network.node(1), &holder.token(), EVENTS, "").status, 401);
    network.restart(0);
    until("the revocation on the ledger", || {
        let checked = validator.call(CheckGrants { chains: vec![holder.chain()] }).unwrap();
        checked[0].revoked.then_some(())
    });
    let data = DataDir::at(&network.node(1).data);
    until("the node to drop its copy", || data.revocations().ok()?.is_empty().then_some(()));
}

fn holders_revoke_only_what_they_gave(node: &Node, owner: &Holder) {
    let (ana, other) = (owner.grant("read"), owner.grant("read"));
    let ben = ana.grant("read");
    let revoke = |caller: &Holder, revocation| {
        let body = serde_json::to_string(&RevokeGrant { revocation }).unwrap();
        send(node, &caller.token(), "POST /v1/grants/revocations", &body).status
    };
    let read = || send(node, &ben.token(), EVENTS, "").status;
    assert_eq!(revoke(&other, ana.revocation_of(&ben)), 401);
    assert_eq!(revoke(&other, other.revocation_of(&ben)), 422);
    assert_eq!(read(), 200);
    assert_eq!(revoke(&ana, ana.revocation_of(&ben)), 200);
    assert_eq!(read(), 401);
}

fn commands_name_the_missing_right(node: &Node) {
    let dir = node.data.parent().unwrap();
    let guest = |args: &[&str]| polity(dir, &[args, &["--data", "guest"]].concat());
    let key = guest(&["key", "show", "--json"]).ok().json();
    let api = node.api_addr().to_string();
    let accept = |right| {
        let line = node.polity(&["grant", key["owner"].as_str().unwrap(), "--may", right]).ok().out;
        fs::write(dir.join("grant"), line).unwrap();
        guest(&["grant", "accept", "grant", "--api", &api]).ok();
    };
    let assert_says = |args: &[&str], text: &str| {
        let words = guest(args).err.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(text), "{words}");
    };
    accept("read");
    assert_says(&["run", "copy.wasm"], "your grant does not allow jobs");
    assert_says(&["put", "grant"], "--may write:NAME");
    accept("call:copy");
    assert_says(&["job", "list"], "--may read");
    let mut open = Command::new(crate::test_network::POLITY);
    open.args(["service", "open", "copy", "--data", "guest"]).current_dir(dir);
    let mut open = open.stdout(Stdio::piped()).spawn().unwrap();
    let url = BufReader::new(open.stdout.take().unwrap()).lines().next();
    open.kill().unwrap();
    open.wait().unwrap();
    assert!(url.unwrap().unwrap().starts_with("http://127.0.0.1:"));
}
