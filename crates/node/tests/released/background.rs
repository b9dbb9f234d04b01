//! Data of a node in the background, whose user has configured nothing.

use super::{User, f90a517, files, shapes};
use std::fs;

/// The object that the released version has stored and pinned as `kept`.
const KEPT: &str = "bafybeidaeg3o4yuhquwpq6vjtdxly6kvya2baecrqzx3l3qlz7ht4omtgu";

#[test]
fn old_jobs_results_and_pins_are_readable_and_new_jobs_run() {
    let user = User::new();
    let before = user.polity(&["job", "list", "--json"]).ok().json();
    let before = before.as_array().unwrap();
    assert!(!before.is_empty());
    assert!(before.iter().all(|job| job["state"] == "finished"), "{before:?}");

    let pins = user.polity(&["storage", "pins", "--json"]).ok().json();
    let kept = pins.as_array().unwrap().iter().find(|pin| pin["root"] == KEPT);
    assert_eq!(kept.unwrap()["name"], "kept", "{pins}");
    user.polity(&["get", KEPT, "-o", "back"]).ok();
    assert_eq!(files(&user.path("back")), files(&user.path("keep")));

    user.polity(&["verify", "out3"]).ok();
    let each = ["run", "job/cycles.wasm", "--each", "job/data/*.csv", "--arg", "{}", "--fresh"];
    user.polity(&[&each[..], &["-o", "new"]].concat()).ok();
    user.polity(&["verify", "new"]).ok();
    let after = user.polity(&["job", "list", "--json"]).ok().json();
    assert_eq!(after.as_array().unwrap().len(), before.len() + 1);

    saved_jobs_run_from_any_directory(&user);
}

fn saved_jobs_run_from_any_directory(user: &User) {
    fs::create_dir(user.path("elsewhere")).unwrap();
    for (directory, job) in [("job", "job.toml"), ("elsewhere", "../job/job.toml")] {
        user.polity_in(directory, &["run", job]).ok();
    }
    for (directory, job) in [("job", "listed.toml"), ("elsewhere", "../job/listed.toml")] {
        user.polity_in(directory, &["run", job]).ok();
    }
}

#[test]
fn json_output_still_has_all_released_fields() {
    let user = User::new();
    let jobs = user.polity(&["job", "list", "--json"]).ok().json();
    let job = jobs[0]["job"].as_str().unwrap();
    // `polity doctor` reports a ledger without a recent block as a fault: the job makes a new
    // block.
    let run = ["run", "job/cycles.wasm", "--input", "job/data/EWR-2013-W01.csv", "--fresh"];
    user.polity(&[&run[..], &["--arg", "EWR-2013-W01.csv", "-o", "new"]].concat()).ok();
    shapes::check_user(&user, job, KEPT, include_str!("d399c3e/shapes.txt").lines());
}

#[test]
fn json_output_still_has_all_fields_of_f90a517() {
    let released = include_str!("f90a517/shapes.txt").lines();
    f90a517::background::check_json_fields(&f90a517::user(), &f90a517::IDS, released);
}
