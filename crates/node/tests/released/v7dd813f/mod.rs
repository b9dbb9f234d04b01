//! Data that the release of commit 7dd813f wrote. It adds a published study, a task in segments
//! and the receipt of a regression to what 74de154 has.
//! The data of later releases has all of these too, so their tests call the same checks.

use super::{
    f90a517::JobIds,
    v74de154::{Release, background, offline, owners},
};
use client::{job::interpreter, model::program::ModelProgram};

const RELEASE: Release = Release {
    directory: "v7dd813f",
    ids: JobIds {
        sweep: "bafyreifhivcplun2m2uykfzi4waaprlbh344lun7otdvgd4lg4jl6ftpzq",
        command: "bafyreibigiybeumj4xh66idxwvygszof7rnzlqr6x76imdb5hhy7mavzua",
        flow: "bafyreif6wysmahyph3e6ihgmc3vlq3a6ilacqrp3li2utmpctuxhqu3aaq",
    },
    shapes: include_str!("shapes.txt"),
    last_log_entry: 64,
    noisy_count: "903",
    checked_rows: ["count,,,,903,", "mean,age,,,60.115", "n,age,,,906,"],
};
const PYTHON: &str = "bafybeihk6r2uyx7n7thptwaefboznrev4zsuyemjkqfscgupyq2zrs5uhi";
const JAVASCRIPT: &str = "bafybeiek3t3mbmvrurampnaxvjl65loxp6x6lobe5mk5fpez4dnnwcp6ku";
const LLAMA: &str = "bafybeiar42wu6rkbsgi5lx4oymh2jjm646kuxomikkeqzdbpssyqvz7wpa";
const ONNX: &str = "bafybeicbzuhgequyeu226xnw3hre7zt2pfpdqvwdtn5ucspse6jvlrhvx4";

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
fn receipts_of_one_owner_verify() {
    offline::check_files_of_one_owner(&RELEASE);
}

#[test]
fn proofs_verify_and_a_commitment_answers_again() {
    offline::check_proofs(&RELEASE);
}

#[test]
fn receipts_answers_and_statements_of_four_owners_verify() {
    offline::check_files_of_four_owners(&RELEASE);
}

#[test]
fn the_receipt_of_a_regression_verifies() {
    check_regression(&RELEASE);
}

pub(super) fn check_regression(release: &Release) {
    let dir = release.unpacked("owners");
    let report = offline::run(dir.path(), "verify regression --genesis genesis.polity");
    assert_eq!(report["holds"], true, "{report}");
}

#[test]
fn a_study_and_a_task_in_segments_are_still_witnessed() {
    check_study(&RELEASE);
}

/// The tests of the Python package rerun these, because they have the interpreter.
pub(super) fn check_study(release: &Release) {
    let dir = release.unpacked("study");
    for path in ["paper.zip", "study", "segments"] {
        let report = offline::run(dir.path(), &format!("verify {path} --genesis genesis.polity"));
        assert_eq!(report["verdict"], "witnessed", "{path}: {report}");
    }
}

#[test]
fn the_interpreters_and_model_programs_are_kept() {
    check_programs(&[PYTHON, JAVASCRIPT], &[LLAMA, ONNX]);
}

pub(super) fn check_programs(interpreters: &[&str], model_programs: &[&str]) {
    let advice = "reruns of released receipts need this program; keep it as CONTRIBUTING.md says";
    for cid in interpreters {
        assert!(interpreter::is_published(cid.parse().unwrap()), "{cid}: {advice}");
    }
    for cid in model_programs {
        assert!(ModelProgram::with_cid(cid.parse().unwrap()).is_some(), "{cid}: {advice}");
    }
}

#[test]
fn every_setting_is_still_read() {
    toml::from_str::<node::Config>(include_str!("config.example.toml")).unwrap();
}
