//! Models in the catalog: `polity model add`, `list`, `describe` and `remove`.

use super::known;
use crate::storage::TestNetwork;
use std::fs;

/// A protobuf field with less than 128 bytes.
fn field(number: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    [vec![number << 3 | 2, content.len() as u8], content].concat()
}

/// An ONNX model that applies one operator to two floats.
fn onnx(operator: &str) -> Vec<u8> {
    let floats = field(2, &[&field(1, &[&[8, 1], &field(2, &[&field(1, &[&[8, 2]])])])]);
    let value = |number, name: &[u8]| field(number, &[&field(1, &[name]), &floats]);
    let node =
        field(1, &[&field(1, &[b"x"]), &field(2, &[b"y"]), &field(4, &[operator.as_bytes()])]);
    [vec![8, 8], field(7, &[&node, &value(11, b"x"), &value(12, b"y")]), field(8, &[&[16, 17]])]
        .concat()
}

fn with_model(nodes: u8) -> TestNetwork {
    let mut network = TestNetwork::up(nodes, |_| String::new());
    fs::write(network.path("net.onnx"), onnx("Relu")).unwrap();
    let add = ["model", "add", "net@1.0.0", "net.onnx", "--licence", "MIT\n\x1b[31mforged"];
    let added = network.polity(0, &add).ok();
    assert!(added.err.contains("Every member of the network can read"), "{added:?}");
    // The same source gives the same content.
    network.polity(0, &add).ok();
    network
}

#[track_caller]
fn assert_fails(network: &mut TestNetwork, line: &str, cause: &str) {
    let ran = network.polity(0, &line.split(' ').collect::<Vec<_>>());
    assert!(ran.code != Some(0) && ran.err.contains(cause), "{line}: {ran:?}");
}

#[test]
fn a_model_is_kept_and_shown_to_other_owners_until_it_is_removed() {
    let mut network = with_model(2);
    network.polity(0, &["storage", "gc", "--grace", "0"]).ok();
    known(network.node(1), "owner 1/net");
    for command in [&["model", "list"][..], &["model", "describe", "owner 1/net"]] {
        let shown = network.polity(1, command).ok().out;
        assert!(shown.contains("owner 1/net@1.0.0") && shown.contains("tensors"), "{shown}");
        assert!(shown.contains("MIT\\n") && !shown.contains('\x1b'), "{shown}");
    }
    let model = network.polity(1, &["model", "describe", "owner 1/net@^1", "--json"]).ok().json();
    assert!(model["version"] == "1.0.0" && model["manifest"]["source"] == "net.onnx", "{model}");
    network.polity(0, &["model", "remove", "net@1.0.0"]).ok();
    assert_eq!(network.polity(0, &["model", "list", "--json"]).ok().out, "[]\n");
}

#[test]
fn wrong_sources_and_names_and_changed_files_get_their_cause() {
    let network = &mut with_model(1);
    fs::write(network.path("odd.onnx"), onnx("Odd")).unwrap();
    network.polity(0, &["name", "set", "data", "net.onnx"]).ok();
    network.polity(0, &["name", "set", "file", "net.onnx", "--type", "model"]).ok();
    for (line, cause) in [
        ("model add net net.onnx", "net@1.0.0"),
        ("model add net@1.0.0 net.onnx", "--force"),
        ("model add odd@1.0.0 odd.onnx", "Odd"),
        ("model add gone@1.0.0 ./gone", "name a folder"),
        ("model describe odd", "model list"),
        ("model describe file", "not a directory with a model.json"),
        ("model remove data", "data is not a model"),
        ("model remove net", "net@1.0.0"),
    ] {
        assert_fails(network, line, cause);
    }
    network.polity(0, &["get", "net", "-o", "copy"]).ok();
    let model = network.polity(0, &["model", "describe", "net", "--json"]).ok().json();
    let file = model["manifest"]["files"][0]["name"].as_str().unwrap();
    let swapped = vec![0; fs::read(network.path("copy").join(file)).unwrap().len()];
    for (name, content, cause) in [
        ("extra", &b""[..], "does not list extra"),
        (file, &swapped, "is not the file that the manifest names"),
        (file, b"cut", "has 3 bytes instead of"),
        ("model.json", br#"{"format":99}"#, "another version of Polity"),
        ("model.json", b"{", "model.json is invalid"),
    ] {
        fs::write(network.path("copy").join(name), content).unwrap();
        network.polity(0, &["name", "set", "copy", "copy", "--type", "model"]).ok();
        assert_fails(network, "model describe copy", cause);
    }
}
