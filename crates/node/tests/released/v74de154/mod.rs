//! Data that the release of commit 74de154 wrote. It adds keys, proofs, a bucket, a tier, private
//! jobs, datasets, trust, accounts and a guest to what f90a517 has.

mod background;
mod offline;
mod owners;

use super::f90a517::JobIds;
use serde_json::Value;
use std::{fs, path::Path};
use tempfile::TempDir;

const IDS: JobIds = JobIds {
    sweep: "bafyreihth5h32yrf4khs4gjjgnrs37d6zfugzopuy6nudxc7rjevbyohhm",
    command: "bafyreidxevfjadyz6gdqvvxpzdqmmr6npyicke4riwiajxxnt7v4l2cx6m",
    flow: "bafyreifuxa6mgvft5l476y3qpbaplcxl6vegf6aic4iigv56jjslckvicq",
};
/// The lines for the network of owners begin with their caller, such as `owner-0: ` or `guest: `.
const SHAPES: &str = include_str!("shapes.txt");

fn unpacked(archive: &str) -> TempDir {
    super::unpacked(&[&format!("../v74de154/{archive}")])
}

#[track_caller]
fn text(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap()
}

/// The id with this name in the archive's `ids.txt`.
fn id(dir: &Path, name: &str) -> String {
    let ids = text(dir.join("ids.txt"));
    ids.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap().to_string()
}

/// Checks the expected fields. Objects may have others, which later versions add.
#[track_caller]
fn assert_has(actual: &Value, expected: Value) {
    assert!(has(actual, &expected), "expected {expected} in {actual}");
}

/// As [`assert_has`], for any item of a list.
#[track_caller]
fn assert_lists(list: &Value, expected: Value) {
    let mut items = list.as_array().unwrap().iter();
    assert!(items.any(|item| has(item, &expected)), "expected {expected} in {list}");
}

fn has(actual: &Value, expected: &Value) -> bool {
    match expected {
        Value::Object(fields) => fields.iter().all(|(name, value)| has(&actual[name], value)),
        _ => actual == expected,
    }
}

#[test]
fn every_setting_is_still_read() {
    toml::from_str::<node::Config>(include_str!("config.example.toml")).unwrap();
}
