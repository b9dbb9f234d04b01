//! Programs without a slot: calls, verified calls, addresses, replicas and rights.

use super::{SHELL_SERVER, SLOT, explain, inside, nodes, shell, until_explained, write_box};
use crate::test_network::{MAX_WAIT, POLITY, polity, until};
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
};

/// Prints a text, and then what it reads.
fn echo(prefix: &str) -> Vec<u8> {
    let length = prefix.len();
    let text = format!(
        r#"(module
        (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
        (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
        (memory (export "memory") 1) (data (i32.const 16) {prefix:?})
        (func (export "_start")
          (i64.store (i32.const 0) (i64.const {}))
          (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
          (i32.store (i32.const 0) (i32.const 16))
          (i32.store (i32.const 4) (i32.add (i32.load (i32.const 8)) (i32.const {length})))
          (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#,
        (1_000 << 32) + 16 + length as u64
    );
    wat::parse_str(text).unwrap()
}

#[test]
fn a_program_answers_calls_and_keeps_its_address_through_an_update() {
    let mut network = nodes(3);
    let dir = network.path("");
    fs::write(dir.join("echo.wasm"), echo("one ")).unwrap();
    fs::write(dir.join("two.wasm"), echo("Status: 418\n\ntwo ")).unwrap();
    let node = &*network.node(0);
    node.polity(&["service", "run", "echo.wasm", "--instances", "2"]).ok();
    let service = explain(node, "echo");
    assert_ne!(service["instances"][0]["owner_name"], service["instances"][1]["owner_name"]);
    for _ in 0..2 {
        assert_eq!(node.polity(&["service", "call", "echo", "--body", "a"]).ok().out, "one a");
    }
    let verified =
        node.polity(&["service", "call", "echo", "--body", "b", "--verify", "2of3"]).ok();
    assert_eq!(verified.out, "one b");
    node.polity(&["verify", "echo.receipt.polity"]).ok();

    let url = node.polity(&["service", "publish", "echo", "--listen", "127.0.0.1:0"]).ok().out;
    let curl = format!("curl -s --retry 9 --retry-connrefused -d c {}", url.trim());
    assert_eq!(shell(&dir, &curl), "one c");
    node.polity(&["service", "update", "echo", "two.wasm"]).ok();
    assert_eq!(shell(&dir, &curl), "two c");
    let secure =
        node.polity(&["service", "publish", "echo", "--listen", "0.0.0.0:0", "--json"]).ok().json();
    let address = secure[1]["address"].as_str().unwrap().replace("0.0.0.0", "localhost");
    fs::write(dir.join("ca.pem"), node.polity(&["key", "authority"]).ok().out).unwrap();
    let curl =
        format!("curl -s --retry 9 --retry-connrefused --cacert ca.pem -d d https://{address}");
    assert_eq!(shell(&dir, &curl), "two d");
    let teapot = node.polity(&["service", "call", "echo", "--json"]);
    assert_eq!((teapot.code, &teapot.json()["status"]), (Some(123), &418.into()));

    node.polity(&["service", "stop", "echo"]).ok();
    assert!(node.polity(&["service", "call", "echo"]).err.contains("echo is stopped"));
    node.polity(&["service", "remove", "echo"]).ok();
    assert!(
        node.polity(&["service", "call", "echo"]).err.contains("there is no service named echo")
    );
}

#[test]
fn a_box_without_a_slot_gets_the_request_and_its_secret() {
    let mut network = nodes(2);
    let dir = network.path("");
    let entry = "entry = ['sh', '-c', 'echo $REQUEST_METHOD $PATH_INFO $KEY $PWD; cat; echo noted >&2; [ \"$PATH_INFO\" != /bad ]']\n";
    write_box(&dir, "cgi", &[entry, "needs = ['KEY']\n"]);
    let node = &*network.node(0);
    assert!(node.polity(&["service", "run", "cgi"]).err.contains("needs the variable KEY"));
    shell(&dir, &format!("echo hunter2 | {} secret set key --data owner-1", POLITY));
    // Without its name, the other owner does not get the secret.
    node.polity(&["service", "run", "cgi", "--secret", "KEY=key", "--instances", "2"]).ok();
    assert!(
        explain(node, "cgi")["instances"]
            .as_array()
            .unwrap()
            .iter()
            .all(|it| it["owner_name"] == "owner 1")
    );
    node.polity(&[
        "service",
        "run",
        "cgi",
        "--secret",
        "KEY=key",
        "--owner",
        "owner 2",
        "--instances",
        "1",
    ])
    .ok();
    assert_eq!(
        node.polity(&["service", "call", "cgi", "/a%20b", "-d", "in"]).ok().out,
        "POST /a b hunter2 /app\nin"
    );
    assert_eq!(node.polity(&["service", "call", "cgi", "/bad"]).code, Some(123));
    assert_eq!(
        node.polity(&["service", "logs", "cgi"]).ok().out,
        "noted\nnoted\npolity: a call failed: it ended with exit 1\n"
    );
    assert_eq!(shell(&dir, "grep -rl hunter2 owner-* || true"), "owner-1/secrets/key\n");
}

#[test]
fn the_holder_of_a_grant_calls_only_the_service_that_it_names() {
    let mut network = nodes(1);
    let dir = network.path("");
    fs::write(dir.join("echo.wasm"), echo("hello")).unwrap();
    write_box(&dir, "raw", &["entry = ['nc', '-ll', '-p', '8080', '-e', 'cat']\n", SLOT]);
    let node = &*network.node(0);
    ["echo.wasm", "raw"]
        .into_iter()
        .for_each(|source| drop(node.polity(&["service", "run", source]).ok()));
    let raw = format!("echo ping | {} service call raw --raw --data owner-1", POLITY);
    assert_eq!(shell(&dir, &raw), "ping\n");
    let guest = |args: &[&str]| polity(&dir, &[args, &["--data", "guest"]].concat());
    let key = guest(&["key", "show", "--json"]).ok().json()["owner"].as_str().unwrap().to_string();
    fs::write(dir.join("grant"), node.polity(&["grant", &key, "--may", "call:echo"]).ok().out)
        .unwrap();
    let api = node.api_addr().to_string();
    guest(&["grant", "accept", "grant", "--api", &api]).ok();
    assert_eq!(until("the call", || Some(guest(&["service", "call", "echo"]).ok().out)), "hello");
    assert!(guest(&["service", "call", "raw"]).err.contains("does not allow 'call:raw'"));
    assert_ne!(guest(&["service", "stop", "echo"]).code, Some(0));
}

#[test]
fn more_callers_than_a_host_takes_wait_and_cost_no_lease() {
    let mut network = nodes(2);
    let dir = network.path("");
    write_box(&dir, "echo", &["entry = ['nc', '-ll', '-p', '8080', '-e', 'cat']\n", SLOT]);
    let node = &*network.node(0);
    node.polity(&["service", "run", "echo", "--owner", "owner 2"]).ok();
    let callers = |_| {
        let url = node.polity(&["service", "publish", "echo", "--listen", "127.0.0.1:0"]).ok().out;
        let address =
            url.lines().last().unwrap().trim_start_matches("http://").trim_end_matches('/');
        until("the address", || TcpStream::connect(address).ok());
        (0..100).map(|_| TcpStream::connect(address).unwrap()).collect::<Vec<_>>()
    };
    let all: Vec<_> = (0..3).flat_map(callers).collect();
    std::thread::scope(|scope| {
        for mut caller in all {
            scope.spawn(move || {
                let mut answer = [0];
                caller.set_read_timeout(Some(MAX_WAIT)).unwrap();
                caller.write_all(b"x").and_then(|()| caller.read_exact(&mut answer)).unwrap();
                assert_eq!(&answer, b"x");
            });
        }
    });
    assert_eq!(explain(node, "echo")["instances"][0]["phase"], "running");
}

#[test]
fn a_new_secret_restarts_a_box_after_its_calls_have_ended() {
    let mut network = nodes(1);
    let dir = network.path("");
    write_box(&dir, "web", &[SHELL_SERVER, "state = ['/data']\n", SLOT]);
    let set =
        |value| shell(&dir, &format!("echo {value} | {POLITY} secret set key --data owner-1"));
    set("old");
    let node = &*network.node(0);
    node.polity(&["service", "run", "web", "--secret", "KEY=key"]).ok();
    std::thread::scope(|scope| {
        let script = "touch /data/begun; until [ -e /data/go ]; do usleep 9000; done; echo $KEY";
        let call = scope.spawn(|| inside(node, "web", script));
        let state = shell(&dir, "echo owner-1/services/*/*/state/data");
        let state = dir.join(state.trim());
        until("the call", || state.join("begun").exists().then_some(()));
        set("new");
        until_explained(node, "web", "is stopping");
        fs::write(state.join("go"), "").unwrap();
        assert_eq!(call.join().unwrap(), "old\n");
    });
    assert_eq!(inside(node, "web", "echo $KEY"), "new\n");
}
