//! What a program without a slot learns about its caller, and what becomes of its headers.

use super::{nodes, shell};
use crate::test_network::api_client::ApiClient;
use api::{ServiceChange, request::list::ChangeService};
use std::fs;

/// Prints a header in Latin-1, and then its environment.
pub(crate) const PROGRAM: &str = r#"(module
    (import "wasi_snapshot_preview1" "environ_sizes_get" (func $sizes (param i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "environ_get" (func $get (param i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
    (memory (export "memory") 1) (data (i32.const 1000) "Status: 201\nX-Name: caf\e9\n\n")
    (func (export "_start")
      (drop (call $sizes (i32.const 0) (i32.const 4)))
      (drop (call $get (i32.const 16) (i32.const 1026)))
      (i32.store (i32.const 0) (i32.const 1000))
      (i32.store (i32.const 4) (i32.add (i32.load (i32.const 4)) (i32.const 26)))
      (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#;

fn caller(environment: &str) -> [&str; 3] {
    ["REMOTE_ADDR=", "SERVER_PORT=", "HTTPS="]
        .map(|name| environment.split('\0').find_map(|it| it.strip_prefix(name)).unwrap_or(""))
}

#[test]
fn a_program_sees_the_connection_of_its_caller_whatever_the_headers_say() {
    let mut network = nodes(2);
    let dir = network.path("");
    fs::write(dir.join("env.wasm"), wat::parse_str(PROGRAM).unwrap()).unwrap();
    let node = &*network.node(0);
    node.polity(&["service", "run", "env.wasm", "--owner", "owner 2"]).ok();
    fs::write(dir.join("ca.pem"), node.polity(&["key", "authority"]).ok().out).unwrap();
    let curl = "curl -s4 --retry 9 --retry-connrefused --cacert ca.pem --interface 127.0.0.9 -D head \
        -H 'X-Forwarded-For: 192.0.2.1' -H 'Remote-Addr: 192.0.2.1' -H 'X-Forwarded-Proto: https' -H 'Https: on'";
    for (scheme, https) in [("http", ""), ("https", "on")] {
        let change = ServiceChange::Publish {
            address: "127.0.0.1:0".into(),
            slot: None,
            tls: scheme == "https",
            licensed: false,
        };
        let service = ApiClient::of(&node.data)
            .call(ChangeService { service: "env".into(), change })
            .unwrap();
        let (_, port) = service.listeners.last().unwrap().address.split_once(':').unwrap();
        let environment = shell(&dir, &format!("{curl} {scheme}://localhost:{port}"));
        assert_eq!(caller(&environment), ["127.0.0.9", port, https]);
        let head = fs::read(dir.join("head")).unwrap().escape_ascii().to_string();
        assert!(head.starts_with("HTTP/1.1 201") && head.contains(r"x-name: caf\xe9\r"), "{head}");
    }

    let call = |more: &[&str]| {
        let answer =
            node.polity(&[&["service", "call", "env", "--json"], more].concat()).ok().json();
        assert_eq!(answer["headers"][0][1], "café");
        answer["body"].as_str().unwrap().to_string()
    };
    assert_eq!(caller(&call(&[])), ["192.0.0.8", "80", ""]);
    let verified = call(&["--verify", "2of2"]);
    assert_eq!(caller(&verified), ["192.0.0.8", "80", ""]);
    assert_eq!(call(&["--verify", "2of2"]), verified);
}
