//! Lints and tests build libraries with some features that `cargo install` does not select. The
//! program must not need them. The tests of each crate get the same features as those of all crates.

use crate::{
    assert_rule,
    crates::{self, Layer, root},
    dependencies, feature_tree,
    source::{files, mentions},
};
use std::{collections::BTreeSet, process::Command};

/// Each of these features as `LIBRARY/FEATURE`, with the items that it adds.
const FOR_TESTS: [(&str, &[&str]); 4] = [
    ("ahash/default", &[]),
    ("network/contract", &["network::contract"]),
    ("tokio/test-util", &["time::pause", "time::resume", "time::advance", "start_paused"]),
    ("wasmparser/hash-collections", &[]),
];

/// The libraries of a build, each with its features.
fn libraries(selection: &str) -> Vec<(String, Vec<String>)> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--edges=no-proc-macro", "--prefix=none", "--format={f} {p}"]);
    let output = tree.args(selection.split(' ')).current_dir(root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let library = |line: &str| {
        let mut words = line.split(' ');
        let (features, name) = (words.next()?, words.next()?);
        let features = features.split_terminator(',').map(|feature| format!("{name}/{feature}"));
        Some((format!("{name} {}", words.next()?), features.collect()))
    };
    String::from_utf8_lossy(&output.stdout).lines().filter_map(library).collect()
}

#[test]
fn the_features_that_only_tests_select_are_listed() {
    let installed = libraries("--package=polity --edges=normal");
    let mut added = BTreeSet::new();
    for (library, features) in libraries("--workspace --edges=normal,dev") {
        if let Some((_, usual)) = installed.iter().find(|(name, _)| *name == library) {
            added.extend(features.into_iter().filter(|feature| !usual.contains(feature)));
        }
    }
    let listed = BTreeSet::from(FOR_TESTS.map(|(feature, _)| feature.to_owned()));
    assert_rule(
        "FOR_TESTS in xtask/tests/rules/features.rs lists the features that only tests select. Add \
         or remove:",
        added.symmetric_difference(&listed).cloned().collect(),
    );
}

#[test]
fn the_program_uses_no_feature_that_only_tests_select() {
    let mut violations = Vec::new();
    for file in files(&["crates"]).iter().filter(|file| !file.is_test()) {
        for (number, code) in file.code() {
            let items = FOR_TESTS.iter().flat_map(|(_, items)| *items);
            let found = items.filter(|item| mentions(code, item));
            violations.extend(found.map(|item| format!("{}:{number}: {item}", file.path)));
        }
    }
    assert_rule("`cargo install` builds without these items. Use them only in tests:", violations);
}

#[test]
fn the_tests_of_one_crate_get_the_features_of_the_whole_workspace() -> anyhow::Result<()> {
    let workspace = feature_tree::features(&root(), "--workspace --locked")?;
    let mut violations = BTreeSet::new();
    for member in crates::all().iter().filter(|member| member.layer != Layer::Tools) {
        let add = |line: &str| format!("add to the dev-dependencies of {}: {line}", member.name);
        if !member.dependencies.iter().any(|it| it.name == "test-features" && it.dev) {
            violations.insert(add("test-features.workspace = true"));
            continue;
        }
        let differences = feature_tree::differences(&root(), &member.name, &workspace)?;
        // A feature of a higher crate selects those of the crates below it.
        let local = differences.iter().filter(|(package, _)| package.is_local);
        let highest = local.max_by_key(|(package, _)| dependencies::height(&package.name));
        if let Some((package, features)) = highest {
            let features: Vec<_> = features.split(',').collect();
            let name = &package.name;
            violations
                .insert(add(&format!("{name} = {{ workspace = true, features = {features:?} }}")));
        } else if !differences.is_empty() {
            violations.insert("run: cargo xtask features".into());
        }
    }
    assert_rule(
        "`cargo test -p CRATE` would build libraries again, with other features. To prevent that:",
        violations.into_iter().collect(),
    );
    Ok(())
}
