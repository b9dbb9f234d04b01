//! Opinions about a service travel with its package, and go on the ledger.

use super::{nodes, shell};
use crate::test_network::{Node, program, until};
use protocol::proofs::ProofFile;
use serde_json::Value;
use std::{fs, path::Path};

#[test]
fn opinions_travel_to_another_network_and_stay_on_the_ledger() {
    let mut network = nodes(2);
    let dir = network.path("");
    fs::write(dir.join("tiny.bee"), include_bytes!("tiny.celaut.bee")).unwrap();
    let mut cid = String::new();
    for (at, grade) in [(0, "3"), (1, "0")] {
        cid = network.polity(at, &["service", "import", "tiny.bee"]).ok().out.trim().into();
        network.polity(at, &["trust", "set", &cid, grade]).ok();
    }
    let node = &*network.node(0);
    let export = |file| {
        let args = ["service", "export", &cid, "--opinions", "--json", "-o", file];
        node.polity(&args).ok().json()["opinions"].clone()
    };
    until("both opinions", || {
        shell(&dir, "rm -rf sent.bee*");
        (export("sent.bee") == 2).then_some(())
    });
    let described = node.polity(&["service", "export", &cid, "-o", "bare.json"]).ok();
    assert!(described.err.contains(&format!("export {cid} -o FILE.car")), "{described:?}");
    let bare = node.polity(&["service", "import", "bare.json", "--genesis", "genesis.polity"]);
    assert!(bare.err.contains("no directory bare.json.opinions"), "{bare:?}");
    check_in_another_network(&dir);
    check_wrong_proofs(node, &dir);

    let record = |grade| {
        let answer = node.polity(&["trust", "set", &cid, grade, "--record", "--json"]).ok().json();
        answer["ledger_key"].as_str().unwrap().to_string()
    };
    for (key, grade) in [(record("2"), "2"), (record("--remove"), "null")] {
        assert!(key.contains(&format!("/trust-opinions/service/{cid}/")), "{key}");
        let proof = node.polity(&["proof", "key", &key, "-o", grade, "--json"]).ok().json();
        let value: Value = serde_json::from_str(proof["value"].as_str().unwrap()).unwrap();
        assert_eq!(value["grade"].to_string(), grade);
    }
    assert_eq!(export("later.json"), 1, "a withdrawn opinion stays behind");
}

fn check_in_another_network(dir: &Path) {
    shell(dir, "cd sent.bee.opinions; cp $(ls | head -n 1) copy.proof; touch ._a.proof Thumbs.db");
    let mut other = nodes(1);
    let [package, genesis] =
        ["sent.bee", "genesis.polity"].map(|name| dir.join(name).display().to_string());
    let bare = other.polity(0, &["service", "import", dir.join("bare.json").to_str().unwrap()]);
    assert!(bare.err.contains("import FILE.car"), "{bare:?}");
    let unpinned = other.polity(0, &["service", "import", &package]).ok().err;
    assert_eq!(unpinned.matches("UNCONFIRMED").count(), 2, "{unpinned}");
    let pinned = ["service", "import", &package, "--genesis", &genesis, "--json"];
    let imported = other.polity(0, &pinned).ok().json();
    let mut found: Vec<_> = (imported["opinions"].as_array().unwrap().iter())
        .map(|found| format!("{} {} {}", found["name"], found["grade"], found["is_pinned"]))
        .collect();
    found.sort();
    assert_eq!(found, [r#""owner 1" 3 true"#, r#""owner 2" 0 true"#]);
}

fn check_wrong_proofs(node: &Node, dir: &Path) {
    program(dir);
    node.polity(&["service", "pack", "copy.wasm", "--name", "copy"]).ok();
    let converted = node.polity(&["service", "export", "copy", "--opinions", "-o", "copy.bee"]);
    assert!(converted.err.contains("another CID"), "{converted:?}");
    node.polity(&["service", "export", "copy", "-o", "copy.json"]).ok();
    shell(dir, "cp -r sent.bee.opinions copy.json.opinions");
    let borrowed = node.polity(&["service", "import", "copy.json"]);
    assert!(borrowed.err.contains("not an opinion about"), "{borrowed:?}");

    let path = dir.join("sent.bee.opinions/copy.proof");
    let Ok(ProofFile::Name(mut proof)) = ProofFile::decode(&fs::read(&path).unwrap()) else {
        panic!("an opinion is the proof of a name");
    };
    proof.record.payload.entry.as_mut().unwrap().metadata = r#"{"grade":2}"#.into();
    fs::write(path, ProofFile::Name(proof).encode()).unwrap();
    let changed = node.polity(&["service", "import", "sent.bee"]);
    assert!(changed.code == Some(123) && changed.err.contains("copy.proof"), "{changed:?}");
}
