//! A report is green only for the forms that the verifier understands, and shows all that ran.

use super::{
    FITS,
    project::{Project, Task, cid},
    three_steps,
};
use crate::fixture;
use identity::Digest;
use offline::{
    joined::CollectRecord,
    notebook::Notebook,
    verify::{Verdict, study::Study},
};
use protocol::{Common, InputPlace, TaskSpec, TaskTable};

const ONE: &[Task<'_>] = &[["task", "", "out", "3"]];
const TWO: &[Task<'_>] = &[["", "", "out", "1"], ["", "", "out", "2"]];

/// `k=1 x=2`.
fn pairs(text: &str) -> Vec<(String, String)> {
    let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.into(), value.into())).collect()
}

impl Project {
    fn row(&self, name: &str, files: &[&str], parameters: &str) -> TaskSpec {
        let inputs = files.iter().map(|file| self.input(file, file)).collect();
        TaskSpec { name: name.into(), inputs, stdin: None, params: pairs(parameters) }
    }

    fn table(&self, rows: Vec<TaskSpec>, places: Vec<InputPlace>) -> TaskTable {
        let inputs = vec![self.input("fit.py", "fit.py")];
        TaskTable::of(vec!["fit.py".into()], rows).with_common(Common {
            inputs,
            places,
            ..Common::default()
        })
    }

    #[track_caller]
    fn expect_green(&self, parts: &[&str]) -> Study {
        let study = self.expect(0, parts);
        let overview = study.overview(true);
        assert_eq!((overview.verdict, overview.doubts), (Verdict::Witnessed, Vec::new()));
        study
    }

    #[track_caller]
    fn expect_doubt(&self, words: &str) {
        let doubts = self.expect(0, &[]).overview(true).doubts;
        assert!(doubts.iter().any(|doubt| doubt.contains(words)), "{words}\n{doubts:#?}");
    }
}

/// A study of one task. The first file is its script.
fn with_files(files: &[(&str, &str)]) -> Project {
    let mut project = Project::new();
    files.iter().for_each(|(name, content)| project.write(name, content));
    let names: Vec<_> = files.iter().map(|(name, _)| *name).collect();
    let table = TaskTable::of(vec![names[0].into()], vec![project.row("task", &names, "")]);
    project.run_table("o", table, ONE);
    project
}

#[test]
fn readable_helpers_are_scripts() {
    with_files(&[("fit.py", "import a"), ("a.py", "from lab import b"), ("lab/b.py", "x = 1")])
        .expect_green(&["made by fit.py, a.py and lab/b.py"]);
    with_files(&[("fit.py", "import pandas # numexpr"), ("numexpr.py", "# numexpr")])
        .expect_doubt("a library may import them: numexpr.py");
    with_files(&[("fit.py", "import lab.io"), ("lab/io.py", "")]).expect_green(&[]);
    with_files(&[("fit.py", "sys.path.insert(0, 'lab')"), ("lab/io.py", "")])
        .expect_doubt("run in their place: lab/io.py");
}

#[test]
fn only_an_import_clears_a_module_that_a_library_could_find() {
    for (script, module) in [
        ("import scipy", "scikits/umfpack.py"),
        ("from numpy import core", "org/python/core.py"),
        ("sys.path.append('lib')", "lib/numexpr.py"),
        ("import lib\nd = 'lib'\nsys.path.append(d)", "lib/numexpr.py"),
        ("from sys import path\npath.append('my-lib')", "my-lib/numexpr.py"),
        ("'''It's\nimport numexpr\n'''", "numexpr.py"),
        ("import numpy as numexpr", "numexpr.py"),
        ("from os import numexpr; print('numexpr.py')", "numexpr.py"),
    ] {
        with_files(&[("fit.py", script), (module, "")])
            .expect_doubt(&format!("may import them: {module}"));
    }
    for (script, module) in [
        ("if '#': import os as o, \\\r\n a", "a.py"),
        ("import lab.a", "lab/unused.py"),
        ("sys.path.append('lib')\nimport a", "lib/a.py"),
        ("sys.path.append('lib')\nfrom lib import (\n b,\n a)", "lib/a.py"),
        ("sys.path.append('src')\nimport lab", "src/lab/unused.py"),
        ("importlib.import_module('a')", "a.py"),
        ("exec(open('lib/a.py').read())", "lib/a.py"),
        ("%run -i ./a.py", "a.py"),
    ] {
        with_files(&[("fit.py", script), (module, "")]).expect_green(&[]);
    }
}

#[test]
fn a_zip_file_of_modules_is_a_package_if_the_script_changes_the_path() {
    let study = |script: &str, entry: &str| {
        let zeros = |count| "\0".repeat(count);
        let zip = format!("PK\x01\x02{}{entry}PK\x05\x06{}\x33{}", zeros(42), zeros(8), zeros(9));
        with_files(&[("fit.py", script), ("lib", &zip)])
    };
    study("sys.path.insert(0, 'lib')", "ab.py").expect_doubt("publishers' files: lib");
    study("import sys as s; s.path += s.argv", "a.pyc").expect_doubt("publishers' files: lib");
    study("sys.path.append('.')", "a.npy").expect_green(&[]);
    study("open('lib')", "ab.py").expect_green(&[]);
}

#[test]
fn format_3_keeps_its_line_breaks_and_a_run_without_them_verifies_with_a_doubt() {
    let json = r#"{"nbformat": 3,
        "worksheets": [{"cells": [{"cell_type": "code", "input": ["x=1 # start", "x=2"]}]}]}"#;
    let notebook = Notebook::parse(json).unwrap();
    assert_eq!(notebook.code(), "x=1 # start\nx=2");
    let released = notebook.script().replace("start\\nx", "startx");
    assert!(notebook.scripts().contains(&released));
    let study = |script: &str| {
        let project = with_files(&[("n.ipynb", script)]);
        project.write("n.ipynb", json);
        project
    };
    study(&notebook.script()).expect_green(&[]);
    study(&released).expect_doubt("without their line breaks");
}

#[test]
fn a_script_is_read_under_whatever_name_it_is_found() {
    let project = with_files(&[("a_fit.py", "# \rlie()"), ("fit.py", "pass")]);
    project.write("a/fit.py", project.read("a_fit.py"));
    project.remove("a_fit.py");
    project.expect_doubt("may hide code: a/fit.py");
}

#[test]
fn a_cell_that_did_not_run_is_named() {
    let json = r#"{"nbformat": 4, "cells": [{"cell_type": "code", "source": "x"},
        {"cell_type": "code", "source": "y", "metadata": {"tags": ["skip-execution"]}}]}"#;
    let project = with_files(&[("n.ipynb", &Notebook::parse(json).unwrap().script())]);
    project.write("n.ipynb", json);
    project.expect_doubt("did not run: 2.");
}

#[test]
fn what_can_replace_the_computation_changes_the_first_line() {
    for (script, file, content, words) in [
        ("fit.py", "sklearn.py", "x", "libraries may be replaced"),
        ("fit.py", "a.pyc", "x", "unreadable code"),
        ("fit.py", "a.whl", "x", "supplied packages"),
        ("fit.py", "a.pkl", "x", "data can run code"),
        ("fit.py", ".checkpoint", "x", "saved state"),
        ("fit.py", "a.py", "# \rlie()", "code may be hidden"),
        ("fit.js", "a.csv", "x", "no script shows"),
    ] {
        let project = with_files(&[(script, "import a"), (file, content)]);
        let study = project.expect(0, &["You trust the author until"]);
        assert!(study.overview(true).headline.contains(words), "{}", study.text(false));
        let doubts = study.overview(true).doubts.concat();
        assert!(!doubts.contains(project.dir.path().to_str().unwrap()), "{doubts}");
    }
}

#[test]
fn an_earlier_step_can_make_a_pickle_but_not_a_checkpoint_file() {
    let read_from_step = |name: &str| {
        let mut project = Project::new();
        project.run("made", &["make.py"], &[["task", "", name, "bytes"]]);
        project.plot(&[&format!("made/{name}")]);
        project
    };
    read_from_step("model.pkl").expect_green(&[]);
    read_from_step(".checkpoint").expect_doubt("a state that the author supplied");
}

#[test]
fn a_notebook_is_shown_as_it_ran() {
    let json = r#"{"nbformat": 3, "cells": [{"cell_type": "code", "source": "print(1+1)"}],
        "worksheets": [{"cells": [{"cell_type": "code", "input": "print(3)", "outputs": []}]}]}"#;
    let project = with_files(&[("n.ipynb", &Notebook::parse(json).unwrap().script())]);
    project.write("n.ipynb", json);
    let study = project.expect_green(&[]);
    let shown: Vec<_> =
        study.files.iter().filter_map(|file| file.notebook_code().unwrap()).collect();
    assert_eq!(shown, ["# Cell 1\nprint(3)"]);
    project.write("n.ipynb", json.replace("[]", "[999]"));
    project.expect_doubt("stored outputs that nobody signed");
    with_files(&[("n.ipynb", json)]).expect_doubt("may hide code");
}

#[test]
fn data_must_arrive_where_the_reader_sees_it() {
    for (name, path, doubt) in [
        ("b.csv", Some("b.csv"), "missed some: cleaned/b.csv as b.csv"),
        ("model/b.csv", Some("model/b.csv"), "other names: cleaned/b.csv as model/b.csv"),
        ("cleaned/b.csv", None, "cleaned/b.csv is not listed"),
        ("other.csv", Some("cleaned/b.csv"), "other.csv is listed as cleaned/b.csv"),
    ] {
        let mut project = three_steps();
        let mut row = project.row("task", &["cleaned/a.csv"], "");
        row.inputs.push(project.input(name, "cleaned/b.csv"));
        let place = InputPlace { name: name.into(), path: path.map(String::from) };
        project.run_table("o", project.table(vec![row], vec![place]), ONE);
        project.expect_doubt(doubt);
    }
}

#[test]
fn the_tasks_of_a_sweep_share_all_files_that_they_do_not_name() {
    let [a, b] = ["cleaned/a.csv", "cleaned/b.csv"];
    for label in ["", "dir=cleaned "] {
        let mut project = three_steps();
        let row = |name: &str, files: &[&str]| project.row(name, files, &format!("{label}{name}"));
        let table = project.table(vec![row("k=1", &[a, b]), row("k=2", &[a])], Vec::new());
        project.run_table("o", table, TWO);
        project.expect_doubt("not one sweep: cleaned/b.csv.");
    }
    let mut project = three_steps();
    let row = |k: &str, files: &[&str]| project.row(k, files, &format!("skip={b} {k}"));
    let named = vec![row("k=1", &[b]), row("k=2", &[])];
    let piped = [("k=1", "A\n"), ("k=2", "B\n")]
        .map(|(k, text)| TaskSpec { stdin: Some(cid(text)), ..row(k, &[a, b]) });
    for (rows, name) in [(named, b), (piped.into(), "\"standard input")] {
        project.run_table("o", project.table(rows, Vec::new()), TWO);
        project.expect_doubt(&format!("not one sweep: {name}"));
    }
}

#[test]
fn each_sample_is_shown_with_its_own_labels() {
    let mut project = three_steps();
    let rows = vec![
        project.row("A", &["raw/a.csv"], "sample=A set=raw file=raw/a.csv group=treated"),
        TaskSpec {
            inputs: vec![project.input("file/b.csv", "raw/b.csv")],
            ..project.row("B", &[], "sample=B set=raw file=file/b.csv group=control")
        },
    ];
    project.run_table("o", project.table(rows, Vec::new()), TWO);
    project.expect_green(&[
        "task A: sample = A, set = raw, file = raw/a.csv, group = treated task B:",
    ]);
}

#[test]
fn a_summary_of_only_some_results_is_doubted() {
    let mut project = Project::new();
    let fits = [["k=1", "", "fit", "1"], ["k=2", "", "fit", "2"], ["k=3", "", "fit", "3"]];
    project.run("fits", &["fit.py"], &fits);
    project.plot(&FITS);
    project.expect_doubt("may be outdated: it takes 2 of 3 results from fits");
    project.plot(&FITS[..1]);
    project.expect_green(&[]);
}

#[test]
fn only_a_real_header_may_be_dropped_from_a_table() {
    for (first, second, table, doubt) in [
        ("n\n1\n", "n\n2\n", "n\n1\n2\n", None),
        ("n\n1\n", "m\n2\n", "n\n1\nm\n2\n", Some("the first line differs in 1 task")),
        ("no\n", "no\n", "no\n", Some("2 tasks wrote no other line")),
        ("0\n1\n", "0\n2\n", "0\n1\n2\n", Some("the header has no letters")),
    ] {
        let mut project = Project::new();
        project.run("fits", &["fit.py"], &[["k=1", "", "fit", first], ["k=2", "", "fit", second]]);
        project.collect_fits(&["k=1", "k=2"], table);
        let record = CollectRecord::read_all(&project.path("fits")).unwrap().remove(0);
        CollectRecord { header: true, ..record }.save(&project.path("fits")).unwrap();
        match doubt {
            Some(doubt) => project.expect_doubt(doubt),
            None => drop(project.expect_green(&["under one header n"])),
        }
    }
}

#[test]
fn the_warnings_of_tasks_reach_the_reviewer() {
    let printing = |stderr| {
        let mut project = Project { stderr, ..Project::new() };
        project.write("a.csv", "1");
        project.run("o", &["fit.py", "a.csv"], ONE);
        project
    };
    printing("..polity: a number wrapped around\n").expect_doubt("a number wrapped around");
    printing("polity: a task has no screen\n").expect_green(&["a task has no screen"]);
    printing("[polity report] {\"unread\": [\"dose\"]}\n").expect_green(&["variables: dose"]);
    printing("[polity report] {\"paths\": [\"raw/a.csv\"]}\n").expect_doubt("names: raw/a.csv");
}

#[test]
fn unsigned_files_that_look_like_the_study_are_named() {
    let mut project = three_steps();
    project.publish("figure", &[], &[]);
    project.review.page = Some(|| "page".into());
    project.write("../verify.html", "page");
    project.expect_green(&["verify.html equals"]);
    project.write("../verify.html", "page!");
    project.expect(0, &["verify.html differs"]);
    project.write("figure/2.svg", project.read("figure/1.svg"));
    project.expect_doubt("only copies of others: figure/2.svg");
}

#[test]
fn witnesses_of_an_earlier_epoch_do_not_count_for_a_reviewer_who_knows_a_later_one() {
    let mut project = three_steps();
    project.expect_green(&["3 or more of its 4 validators in epoch 0"]);
    project.review.min_epoch = 1;
    assert_eq!(project.expect(0, &["validators of epoch 1"]).verdict, Verdict::Agreed);
}

/// The number of things that [`shown`] gives to its tasks.
const OBSERVABLES: usize = 18;

/// The details and the previews of a study whose tasks see these values, without any digest.
fn shown(values: [u64; OBSERVABLES], task_count: usize, chosen_task: usize) -> String {
    let [code, module, data, name, place, argument, variable, value, rest @ ..] = values;
    let [parameter, own_data, own_name, stdin, seed, fuel, memory, output, wall, task] = rest;
    let mut project = Project::new();
    project.order.seed = api::defaults::seed(Some(&seed.to_string()));
    project.order.limits =
        protocol::Limits { fuel, memory_bytes: memory, output_bytes: output, wall_ms: wall };
    let [name, own_name] = [format!("d{name}"), format!("own{own_name}")];
    let shared = [name.as_str(), "fit.py", "helper.py"];
    let files = shared.into_iter().chain([own_name.as_str(), "piped"]);
    for (file, content) in files.zip([data, code, module, own_data, stdin]) {
        project.write(file, format!("# {content}"));
    }
    let mut rows: Vec<_> =
        (0..task_count).map(|at| project.row(&format!("t{at}"), &[], "k=0")).collect();
    rows[chosen_task] = project.row(&format!("t{task}"), &[&own_name], &format!("k={parameter}"));
    rows[chosen_task].stdin = Some(cid(&project.read("piped")));
    let common = Common {
        inputs: shared.map(|file| project.input(file, file)).into(),
        env: pairs(&format!("v{variable}={value}")),
        places: vec![InputPlace { name: name.clone(), path: Some(format!("p{place}/{name}")) }],
        ..Common::default()
    };
    let table = TaskTable::of(vec!["fit.py".into(), format!("{argument}-{{}}")], rows);
    project.run_table("o", table.with_common(common), &vec![ONE[0]; task_count]);
    let study = project.expect(0, &[]);
    let mut text = study.text(true).replace(',', "");
    for file in &study.files {
        text += &format!("\n{}", std::fs::read_to_string(&file.path).unwrap());
    }
    let words = text.split_whitespace().filter(|word| word.len() < 30 && !word.contains('…'));
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn whatever_a_task_can_observe_is_shown() {
    for seed in 0..2 {
        let random = Digest::plain(&[seed]).0;
        // Distinct and odd, so that no unit shortens a value.
        let values: [u64; OBSERVABLES] =
            std::array::from_fn(|at| 3001 + 300 * at as u64 + 4 * u64::from(random[at] % 64));
        let task_count = 6 + usize::from(random[30] % 3);
        let chosen_task = usize::from(random[31]) % task_count;
        let before = shown(values, task_count, chosen_task);
        for at in 0..OBSERVABLES {
            let mut changed = values;
            changed[at] += 2;
            let value = changed[at].to_string();
            let after = shown(changed, task_count, chosen_task);
            assert!(
                after.contains(&value) && !before.contains(&value),
                "seed {seed}, value {at}: {after}"
            );
        }
    }
}

#[test]
fn the_json_describes_each_task() {
    let json = three_steps().check().json();
    let batch = &json["steps"][2]["description"][0];
    assert_eq!(batch["engine"], serde_json::json!(fixture::order().payload.engine));
    assert_eq!(batch["files"][0]["path"], "cleaned/a.csv");
    assert_eq!(batch["tasks"][1]["parameters"], serde_json::json!([["k", "2"]]));
}
