//! What the snapshots of a state cost, and that they are whole.

use super::{
    SETTINGS, SHELL_SERVER, SLOT, explain, inside, nodes, shell, until_explained, write_box,
};
use crate::{
    storage::TestNetwork,
    test_network::{Node, free_address, now, until},
};
use serde_json::Value;
use std::{
    fs,
    io::{Read, Write},
    process::{Command, Stdio},
};

const STATE: &str = "state = ['/data']\n";
const ADD_SQLITE: &str =
    "cp -L --parents /usr/bin/sqlite3 $(ldd /usr/bin/sqlite3 | grep -o '/[^ ]*') base";
const CHECKSUMS: &str = "md5sum $(find . -type f | LC_ALL=C sort)";
/// Writes each byte of its input to the start of a mapped file, and echoes it.
const MAP_WRITER: &str = "
import mmap, os, sys
mapped = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
while byte := os.read(0, 1):
    mapped[:1] = byte
    os.write(1, byte)";

/// Runs a script in the state, and waits for a snapshot that began after it.
#[track_caller]
fn change(node: &Node, script: &str) -> Value {
    assert_eq!(inside(node, "db", &format!("cd /data; {script}")), "");
    let written = now().0;
    until("a snapshot", || {
        let service = explain(node, "db");
        (service["states"]["0"]["taken"].as_u64()? > written).then_some(service)
    })
}

fn store(node: &Node, field: &str) -> u64 {
    node.polity(&["storage", "status", "--json"]).ok().json()[field].as_u64().unwrap()
}

#[track_caller]
fn assert_export_is_whole(node: &Node) {
    let copy = tempfile::tempdir().unwrap();
    let target = copy.path().join("state");
    node.polity(&["service", "export", "db", "--state", "-o", target.to_str().unwrap()]).ok();
    let in_box = inside(node, "db", &format!("cd /data; {CHECKSUMS}"));
    assert_eq!(shell(&target.join("data"), CHECKSUMS), in_box);
}

#[test]
fn a_database_costs_what_changed_on_its_host_and_on_each_machine_of_its_cluster() {
    let settings = format!("{SETTINGS}[maintenance]\nstate_grace_ms = 2000\n");
    let mut network = TestNetwork::up(2, |_| settings.clone());
    let dir = network.path("");
    let others = ["second", "third"].map(|name| {
        let line = network.polity(0, &["invite", "--mine"]).ok().out;
        let listen = free_address();
        fs::create_dir(dir.join(name)).unwrap();
        fs::write(dir.join(name).join("config.toml"), &settings).unwrap();
        let mut node =
            Node::up(&dir.join(name), &["--join", "-", "--listen", &listen], Some(&line));
        node.ready(2);
        node
    });
    write_box(&dir, "db", &[SHELL_SERVER, STATE, SLOT]);
    shell(&dir, &format!("{ADD_SQLITE}; echo young > young"));
    let young = network.polity(0, &["put", "young"]).ok().out;
    network.polity(0, &["unpin", young.trim()]).ok();
    network
        .polity(
            0,
            &["service", "run", "db", "--owner", "owner 2", "--snapshot-every=1s", "--detach"],
        )
        .ok();
    until_explained(network.node(0), "db", "is running");
    let empty = store(network.node(0), "pack_bytes");
    let sql = |node: &Node, text: &str| change(node, &format!("/usr/bin/sqlite3 db '{text}'"));
    sql(
        network.node(0),
        "create table t as select randomblob(1000) v from generate_series(1, 8000)",
    );

    // The host goes on from its last snapshot after a crash.
    let before = store(network.node(0), "bytes");
    network.kill(1);
    network.restart(1);
    let service = sql(network.node(0), "update t set v = randomblob(1000) where rowid % 500 = 0");
    assert!(store(network.node(0), "bytes") < before + 1_500_000);
    assert!(service["state_costs"]["0"]["added_bytes"].as_u64().unwrap() < 1_500_000);
    until_explained(network.node(0), "db", "paused it for");

    // Each change leaves a few live pieces in the segment before it.
    for first in [300, 600, 900] {
        sql(network.node(0), &format!("update t set v = randomblob(1000) where rowid > {first}"));
    }
    let until_below = |node: &Node, field: &str, bytes: u64| {
        until("freed snapshots", || (store(node, field) < empty + bytes).then_some(()));
    };
    (0..2).for_each(|at| until_below(network.node(at), "pack_bytes", 24_000_000));
    for node in &others {
        until_below(node, "pack_bytes", 24_000_000);
        until("its copy", || (store(node, "bytes") > 8_000_000).then_some(()));
    }
    assert_export_is_whole(&others[0]);
    network.polity(0, &["service", "remove", "db", "--force"]).ok();
    (0..2).for_each(|at| until_below(network.node(at), "bytes", 1_000_000));
    others.iter().for_each(|node| until_below(node, "bytes", 1_000_000));
    network.polity(0, &["get", young.trim(), "-o", "still-here"]).ok();
}

#[test]
fn a_snapshot_follows_every_kind_of_change() {
    let mut network = nodes(1);
    write_box(&network.path(""), "db", &[SHELL_SERVER, STATE, SLOT]);
    let node = &*network.node(0);
    node.polity(&["service", "run", "db", "--snapshot-every", "1s"]).ok();
    change(
        node,
        "head -c 5000000 /dev/urandom > dump; head -c 99999 dump > log; cp log cut; ln log link; \
         touch empty; truncate -s 40000000 sparse; echo a >> sparse; echo a > mapped",
    );
    let path = shell(&node.data, "realpath services/*/*/state/data/mapped");
    let mut writer = Command::new("python3");
    writer.args(["-c", MAP_WRITER, path.trim()]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut writer = writer.spawn().unwrap();
    let before = store(node, "bytes");
    for (byte, script) in [
        (
            b"b",
            "(echo shifted; cat dump) > new; mv new dump; echo more >> log; truncate -s 50001 cut",
        ),
        (b"c", "dd if=log of=sparse seek=9000 conv=notrunc 2>/dev/null; truncate -s 900000 cut"),
        (
            b"d",
            "touch -r log empty; echo x | dd of=log conv=notrunc 2>/dev/null; touch -r empty log",
        ),
    ] {
        writer.stdin.as_mut().unwrap().write_all(byte).unwrap();
        writer.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        change(node, script);
        assert_export_is_whole(node);
    }
    assert!(writer.wait().unwrap().success());
    assert!(store(node, "bytes") < before + 2_000_000);

    // A host that has lost the directories goes on from the last snapshot.
    let script = format!("cd /data; {CHECKSUMS}");
    let (saved, directories) = (inside(node, "db", &script), node.data.join("services"));
    network.kill(0);
    fs::remove_dir_all(directories).unwrap();
    network.restart(0);
    assert_eq!(inside(network.node(0), "db", &script), saved);
}
