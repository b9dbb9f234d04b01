//! Data that the release of commit 74de154 wrote. It adds keys, proofs, a bucket, a tier, private
//! jobs, datasets, trust, accounts and a guest to what f90a517 has.
//! The data of later releases has all of these too, so their tests call the same checks.

pub(super) mod background;
pub(super) mod offline;
pub(super) mod owners;

use super::f90a517::JobIds;
use serde_json::Value;
use std::{fs, path::Path};
use tempfile::TempDir;

const RELEASE: Release = Release {
    directory: "v74de154",
    ids: JobIds {
        sweep: "bafyreihth5h32yrf4khs4gjjgnrs37d6zfugzopuy6nudxc7rjevbyohhm",
        command: "bafyreidxevfjadyz6gdqvvxpzdqmmr6npyicke4riwiajxxnt7v4l2cx6m",
        flow: "bafyreifuxa6mgvft5l476y3qpbaplcxl6vegf6aic4iigv56jjslckvicq",
    },
    shapes: include_str!("shapes.txt"),
    last_log_entry: 58,
    noisy_count: "891",
    checked_rows: ["count,,,,905,", "mean,age,,,59.950", "n,age,,,913,"],
};

/// The values that differ between the data of two releases.
pub(super) struct Release {
    pub(super) directory: &'static str,
    pub(super) ids: JobIds,
    /// The lines for the network of owners begin with their caller, such as `owner-0: `.
    pub(super) shapes: &'static str,
    /// Of `proofs/log.proof`.
    pub(super) last_log_entry: u64,
    /// The result in `answer`.
    pub(super) noisy_count: &'static str,
    /// The starts of the rows in `checked`.
    pub(super) checked_rows: [&'static str; 3],
}

impl Release {
    pub(super) fn unpacked(&self, archive: &str) -> TempDir {
        super::unpacked(&[&format!("../{}/{archive}", self.directory)])
    }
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
pub(super) fn assert_has(actual: &Value, expected: Value) {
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
