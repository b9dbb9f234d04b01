//! Data that the release of commit 118a127 wrote. It adds recorded studies, their confirmations and
//! their author's node to what 7dd813f has. `python/tests/linux/test_released_records.py` reruns
//! them.

use super::{
    User,
    f90a517::JobIds,
    files,
    v7dd813f::{check_programs, check_regression, check_study},
    v74de154::{Release, assert_has, background, offline, owners},
};
use serde_json::json;
use std::fs;

const RELEASE: Release = Release {
    directory: "v118a127",
    ids: JobIds {
        sweep: "bafyreife5435fjbo4ph46sfdleyrewqkm2j5gtcj5eji7b3hwfzzwvkpx4",
        command: "bafyreihcjpvc2ekofghklz2wsmz77hvy7ctubnfwxvomwkbku3ixss4uja",
        flow: "bafyreibsnzvt3cc4kdx4tdz4zwhffmz25xvfs4xlzq46rexdex5l4xfi2y",
    },
    shapes: include_str!("shapes.txt"),
    last_log_entry: 54,
    noisy_count: "899",
    checked_rows: ["count,,,,902,", "mean,age,,,60.510", "n,age,,,890,"],
};
const PYTHON: &str = "bafybeifo65uhfviyzqfnl6urzjqtmensnp5pz4mw7bcmfsdtr5k2lpkwea";
/// The Linux sweep whose results are in `small/lines`.
const LINUX_SWEEP: &str = "bafyreiaj2pukv2s7xmdpvp2omkdrsatsv2spkudir2lodu7uou4t3tmqa4";

#[test]
fn an_old_node_continues_with_all_that_it_has_stored() {
    background::check_node(&RELEASE);
}

#[test]
fn a_new_node_restores_from_an_old_tier_with_its_key() {
    background::check_restore_from_tier(&RELEASE);
}

#[test]
fn old_validators_continue_with_all_that_they_have_stored() {
    owners::check_validators(&RELEASE);
}

#[test]
fn receipts_proofs_answers_and_statements_verify() {
    offline::check_files_of_one_owner(&RELEASE);
    offline::check_proofs(&RELEASE);
    offline::check_files_of_four_owners(&RELEASE);
    check_regression(&RELEASE);
}

#[test]
fn a_study_and_a_task_in_segments_are_still_witnessed() {
    check_study(&RELEASE);
}

#[test]
fn recorded_studies_verify_and_are_confirmed_only_with_their_confirmations() {
    let dir = RELEASE.unpacked("recorded");
    for (folder, name, steps) in [("sea-breeze", "paper", 4), ("small", "small", 3)] {
        let confirmation = format!("--confirmation {name}.json --signers editor.pub");
        for study in [folder, &format!("{name}.zip")] {
            for (options, verdict) in [
                ("--genesis author-node/genesis.polity", "author_only"),
                (&confirmation, "confirmed"),
            ] {
                let report = offline::run(dir.path(), &format!("verify {study} {options}"));
                assert_has(&report, json!({"holds": true, "verdict": verdict}));
                assert_eq!(report["steps"].as_array().unwrap().len(), steps, "{study}");
            }
        }
    }
}

#[test]
fn the_authors_node_opens_and_the_recorded_steps_are_up_to_date() {
    let author = User::at(RELEASE.unpacked("recorded"));
    fs::rename(author.path("author-node"), author.path("polity-embedded")).unwrap();
    author.run("storage gc --grace 0s").ok();
    let jobs = author.run("job list --json").ok().json();
    assert_eq!(jobs.as_array().unwrap().len(), 7, "{jobs}");
    author.run(&format!("job get {LINUX_SWEEP} -o again")).ok();
    for task in ["a.txt", "b.txt"] {
        assert_eq!(
            files(&author.path("again").join(task)),
            files(&author.path("small/lines").join(task))
        );
    }
    author.run("verify again").ok();

    for (folder, steps) in [("sea-breeze", 4), ("small", 2)] {
        let list = author.polity_in(folder, &["record", "--list"]).ok().out;
        assert_eq!(list.matches("up to date").count(), steps, "{list}");
    }
}

/// The other programs are those of 7dd813f.
#[test]
fn the_python_interpreter_is_kept() {
    check_programs(&[PYTHON], &[]);
}

#[test]
fn every_setting_is_still_read() {
    toml::from_str::<node::Config>(include_str!("config.example.toml")).unwrap();
}
