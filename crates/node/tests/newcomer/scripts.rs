//! Scripts and notebooks as scientists have them, on the node in the background.

use crate::background_node::Machine;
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
