//! Receipts, proofs and statements, which anybody can check without a node.

use super::{RELEASE, Release, assert_has, id, text};
use crate::{
    released::set_home,
    test_network::{CommandOutput, POLITY},
};
use serde_json::{Value, json};
use std::{path::Path, process::Command};

/// Runs a command in `dir` for somebody who has no node. It must succeed.
#[track_caller]
pub(in crate::released) fn run(dir: &Path, line: &str) -> Value {
    let mut command = Command::new(POLITY);
    command.args(line.split(' ')).arg("--json").current_dir(dir);
    let output = set_home(&mut command, &dir.join("stranger")).output().unwrap();
    CommandOutput::from(output).ok().json()
}

/// Verifies a file of the node in the background.
#[track_caller]
fn verify(dir: &Path, args: &str) -> Value {
    run(dir, &format!("verify {args} --genesis polity-embedded/genesis.polity"))
}

#[test]
fn receipts_of_one_owner_verify() {
    check_files_of_one_owner(&RELEASE);
}

pub(in crate::released) fn check_files_of_one_owner(release: &Release) {
    let dir = release.unpacked("background");
    let dir = dir.path();
    assert_eq!(verify(dir, "out")["job"], release.ids.sweep);
    assert_eq!(verify(dir, "fleet")["job"], release.ids.command);
    let flow = release.ids.flow;
    assert_eq!(verify(dir, &format!("receipts/{flow}.polity"))["job"], flow);

    // The tests of the Python package rerun this job, because they have the interpreter.
    let report = run(dir, "verify python/out --genesis python/genesis.polity");
    assert_has(&report["files"], json!({"signed": 6, "wrong": [], "strangers": []}));
    let totals = [1, 2, 3].map(|task| text(dir.join(format!("python/out/{task}.csv/total.txt"))));
    assert_eq!(totals, ["820\n", "819\n", "817\n"]);
}

#[test]
fn proofs_verify_and_a_commitment_answers_again() {
    check_proofs(&RELEASE);
}

pub(in crate::released) fn check_proofs(release: &Release) {
    let dir = release.unpacked("background");
    let dir = dir.path();
    let challenge = format!("--challenge {}", text(dir.join("proofs/challenge.txt")).trim());
    let key = verify(dir, &format!("proofs/key.proof {challenge}"));
    assert_has(&key, json!({"key": "ledger/k", "value": "in ledger", "version": 2}));
    let absent = verify(dir, "proofs/absent.proof");
    assert_has(&absent, json!({"key": "ledger/absent", "present": false}));
    assert_has(&verify(dir, "proofs/name.proof"), json!({"name": "tool", "version": "1.2.0"}));
    let log = verify(dir, "proofs/log.proof");
    assert_has(&log, json!({"kind": "log", "first": 0, "last": release.last_log_entry}));

    let options = format!("--commitment proofs/trial.commitment {challenge}");
    run(dir, &format!("proof possession trial {options} -o new.proof"));
    for proof in ["proofs/possession.proof", "new.proof"] {
        assert_eq!(verify(dir, &format!("{proof} {options}"))["kind"], "possession");
    }
    assert_eq!(verify(dir, "proofs/trial.commitment --released trial")["kind"], "release");
}

#[test]
fn receipts_answers_and_statements_of_four_owners_verify() {
    check_files_of_four_owners(&RELEASE);
}

pub(in crate::released) fn check_files_of_four_owners(release: &Release) {
    let dir = release.unpacked("owners");
    let dir = dir.path();
    let report = |path: &str| run(dir, &format!("verify {path} --genesis genesis.polity"));
    for results in ["out", "fleet", "rotated", "guest-out"] {
        assert_eq!(report(results)["holds"], true);
    }
    for results in ["private", "sealed", "priced"] {
        assert_eq!(report(results)["job"], id(dir, results));
    }

    assert_has(&report("answer"), json!({"checked": false, "totals": [release.noisy_count]}));
    let checked = report("checked");
    assert_eq!(checked["checked"], true);
    for row in release.checked_rows {
        assert!(checked["table"].as_str().unwrap().contains(row), "{checked}");
    }

    let work = json!({"charged": "7.400344", "paid": "1.5"});
    assert_has(&report("statement-0"), json!({"closing": "-5.900344", "used": work}));
    assert_has(&report("statement-1"), json!({"closing": "5.900344", "provided": work}));
    let comparison = run(dir, "account diff statement-1 statement-0 --genesis genesis.polity");
    assert_has(&comparison, json!({"agree": true, "differences": []}));
}
