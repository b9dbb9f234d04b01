//! What `polity publish` tells an author, and which witnesses it asks.

use crate::{
    background_node::Machine,
    long_lived::change_validators,
    test_network::{CommandOutput, fast_blocks, found, up_all},
};
use identity::SecretKey;
use protocol::Params;
use serde_json::json;
use std::fs;

fn run(machine: &Machine, line: &str) -> CommandOutput {
    machine.polity(&line.split(' ').collect::<Vec<_>>())
}

fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_notebook_loses_its_stored_outputs_unless_a_step_read_them() {
    let machine = Machine::new();
    let cells = json!([{
        "cell_type": "code", "source": "print(2)", "input": "print(2)",
        "outputs": [{ "text": "999" }],
    }]);
    let notebook = json!({
        "nbformat": 4, "metadata": { "widgets": "999" },
        "cells": cells, "worksheets": [{ "cells": cells }],
    });
    fs::write(machine.path("project/n.ipynb"), notebook.to_string()).unwrap();
    let read = |path: &str| fs::read_to_string(machine.path("project").join(path)).unwrap();
    run(&machine, "run n.ipynb -o out").ok();
    let published = run(&machine, "publish out -o paper --yes --json").ok().json();
    let doubts = format!("{} {}", published["doubts"], published["summary"]["doubts"]);
    assert!(!doubts.contains("n.ipynb"), "{doubts}");
    assert!(!read("paper/study/n.ipynb").contains("999"));
    assert_eq!(read("n.ipynb"), notebook.to_string());

    run(&machine, "run copy.wasm --input n.ipynb --arg n.ipynb -o read").ok();
    run(&machine, "publish out read -o whole --yes").ok();
    assert_eq!(read("whole/study/n.ipynb"), read("n.ipynb"));
}

#[test]
fn linked_data_is_published_and_the_author_reads_the_doubts_of_reviewers() {
    let machine = Machine::new();
    fs::rename(machine.path("project/in"), machine.path("disk")).unwrap();
    std::os::unix::fs::symlink(machine.path("disk"), machine.path("project/in")).unwrap();
    let sweep = "run copy.wasm --each in/*.txt --arg {} -o";
    run(&machine, &format!("{sweep} ../other")).ok();
    fs::remove_file(machine.path("disk/1.txt")).unwrap();
    run(&machine, &format!("{sweep} out")).ok();
    let listing = || unwrapped(&run(&machine, "publish out -o a --dry-run").ok().out);
    let listed = listing();
    assert!(listed.contains("leave out 1 of 3") && listed.contains("--fresh"), "{listed}");

    let printed = unwrapped(&run(&machine, "publish out -o paper --yes").ok().out);
    assert!(machine.path("project/paper/study/in/2.txt").is_file());
    let report = run(&machine, "verify paper --json").ok().json();
    let doubts = report["summary"]["doubts"].as_array().unwrap();
    assert!(!doubts.is_empty());
    assert!(doubts.iter().all(|doubt| printed.contains(doubt.as_str().unwrap())), "{printed}");

    run(&machine, &format!("{sweep} out --fresh")).ok();
    let listed = listing();
    assert!(!listed.contains("leave out") && !listed.contains("--fresh"), "{listed}");
}

#[test]
fn a_study_moves_to_a_network_and_stays_witnessed_when_that_grows() {
    let laptop = Machine::new();
    let dir = &laptop.path("project");
    let homes = found(dir, 4, 3, Params { rules: protocol::RULES, ..fast_blocks() });
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));
    let home = &nodes[0];
    let sweep = "run copy.wasm --each in/*.txt --arg {} -o out";
    run(&laptop, sweep).ok();
    for line in ["witness out", "publish out -o paper --yes"] {
        let refused = home.run(line);
        assert!(unwrapped(&refused.err).contains("run the steps again"), "{refused:?}");
    }

    let key = |n: u8| SecretKey::from_seed([n; 32]).public().to_string();
    let sweep = format!("{sweep} --verify 2of2 --owner {} --owner {}", key(1), key(2));
    home.run(&format!("{sweep} --witness")).ok();
    change_validators(&[home, &nodes[1], &nodes[2]], &["--add", &key(104)]);
    fs::write(dir.join("in/more.txt"), "more").unwrap();
    assert_eq!(home.run(&format!("{sweep} --json")).ok().json()["known"], 3);
    let published = home.run("publish out -o paper --wall 30h --yes --json").ok();
    assert_eq!(published.json()["verdict"], "witnessed", "{published:?}");
    assert_eq!(published.json()["witnesses"]["tasks"], 4);
    assert!(published.err.contains("may need 30 h"), "{published:?}");
}
