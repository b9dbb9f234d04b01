//! Scripts and notebooks as scientists have them, on the node in the background.

use crate::{background_node::Machine, test_network::CommandOutput};
use serde_json::json;
use std::fs;

#[test]
fn a_notebook_runs_for_each_file_and_its_failures_get_advice() {
    let machine = Machine::new();
    let project = machine.path("project");
    let write = |code: &str, outputs: &str| {
        let cells = json!([
            {"cell_type": "markdown", "source": ["# Sizes"]},
            {"cell_type": "code", "source": ["%matplotlib inline\n", "import sys, sizes"]},
            {"cell_type": "code", "source": code, "outputs": [outputs]},
        ]);
        let notebook = json!({"nbformat": 4, "cells": cells});
        fs::write(project.join("a.ipynb"), notebook.to_string()).unwrap();
    };
    fs::write(project.join("sizes.py"), "def of(name): return len(name)").unwrap();
    write("%time sizes.of(sys.argv[1]) > 0", "old");
    let run = ["run", "a.ipynb", "--each", "in/*.txt", "--verify", "single"];
    let more = ["-o", "out", "--collect", "-", "--save", "job.toml"];
    let ran = machine.polity(&[&run[..], &more].concat()).ok();
    assert_eq!(ran.out, "True\n".repeat(3));
    let note = "Note from 3 tasks: a.ipynb: these lines need IPython or a shell, and were left \
                out: %matplotlib inline (cell 2)\n";
    assert_eq!(ran.err.matches(note).count(), 1, "{ran:?}");

    write("%time sizes.of(sys.argv[1]) > 0", "new");
    let again = machine.polity(&["run", "job.toml"]).ok();
    assert!(again.err.contains("known from 1 receipt") && again.err.contains(note), "{again:?}");
    let rerun = machine.polity(&["verify", "out", "--rerun", "--inputs", "."]).ok();
    assert!(rerun.out.contains("3 of 3 tasks gave the same result"), "{rerun:?}");
    assert!(rerun.out.contains("a.ipynb): unchanged"), "{rerun:?}");

    write("open(sys.argv[2])", "");
    let failed = machine.polity(&[&run[..], &["--arg=--n=3"]].concat());
    assert!(failed.err.contains("File \"a.ipynb, cell 3\", line 1"), "{failed:?}");
    assert!(failed.err.contains("add: --arg {}"), "{failed:?}");

    fs::create_dir(project.join("lib")).unwrap();
    fs::write(project.join("lib/near.py"), "").unwrap();
    write("import near, far", "");
    let failed = machine.polity(&run[..2]);
    assert!(failed.err.contains("Add: --input lib/near.py"), "{failed:?}");
    let failed = machine.polity(&["run", "a.ipynb", "--input", "lib/near.py"]);
    assert!(failed.err.contains("module far. If its package"), "{failed:?}");
}

#[test]
fn the_advice_for_common_slips_works() {
    let machine = Machine::new();
    let project = machine.path("project");
    let run = |code: &str, options: &str| {
        fs::write(project.join("t.js"), code).unwrap();
        let mut command = machine.command(&["run", "t.js"]);
        command.args(options.split_whitespace());
        command.stdin(fs::File::open(project.join("five")).unwrap());
        CommandOutput::from(command.output().unwrap())
    };
    fs::write(project.join("five"), "5").unwrap();

    let echo = "print(std.in.readAsString())";
    assert!(run(echo, "").ok().err.contains("add: --input -\n"));
    let sent = run(echo, "--input -").ok();
    assert!(sent.out == "5\n" && !sent.err.contains("--input -"), "{sent:?}");

    let read = "print(std.loadFile(scriptArgs[1]).length)";
    let failed = run(read, "--input - --arg five");
    let (_, advice) = failed.err.split_once("TypeError").unwrap();
    assert!(
        advice.contains("add: --input five\n") && !failed.err.contains("Check with"),
        "{failed:?}"
    );
    assert_eq!(run(read, "--arg five --input five").ok().out, "1\n");

    let rows = "print(0); std.open('a.csv', 'w').close()";
    let dropped = run(rows, "--array 2 --collect a.csv --collect-header").ok();
    for advice in ["without --collect-header", "a.csv=a.csv"] {
        assert!(dropped.err.contains(advice), "{dropped:?}");
    }
    let whole = run(rows, "--array 2 --collect - --collect a.csv=a.csv").ok();
    assert!(whole.out == "0\n0\n" && !whole.err.contains("Warning"), "{whole:?}");

    let late = run("for (;;);", "--timeout 2s");
    assert_eq!(late.code, Some(124), "{late:?}");
    assert!(late.err.matches("\ntask: ").count() <= 1 && !late.err.contains("run …"), "{late:?}");
}
