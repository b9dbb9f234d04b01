//! The code of value crates and state machines uses no clock, randomness, file, socket or
//! environment variable.

use crate::{
    assert_rule,
    crates::{self, Layer},
    source::{File, files, mentions},
};

/// Forbidden in value crates and state machines.
const IMPURE: [&str; 15] = [
    "std::fs",
    "std::net",
    "std::env",
    "std::process",
    "std::thread",
    "SystemTime",
    "Instant",
    "tokio",
    "thread_rng",
    "OsRng",
    "getrandom",
    "println!",
    "eprintln!",
    "print!",
    "eprint!",
];
/// The same modules inside `use std::{…}`.
const IMPURE_STD: [&str; 5] = ["fs", "net", "env", "process", "thread"];
/// Also forbidden in state machines, which never wait.
const ASYNC: [&str; 3] = ["async", ".await", "futures"];

#[test]
fn values_and_state_machines_are_pure() {
    let mut violations = Vec::new();
    for member in crates::all() {
        let mut forbidden = IMPURE.to_vec();
        match member.layer {
            Layer::Values => {}
            Layer::StateMachines => forbidden.extend(ASYNC),
            _ => continue,
        }
        let sources = files(&[&format!("{}/src", member.directory)]);
        for file in sources.iter().filter(|file| !file.is_test()) {
            for (number, code) in file.code() {
                let found = forbidden.iter().filter(|word| mentions(code, word));
                violations.extend(found.map(|word| format!("{}:{number}: {word}", file.path)));
            }
            violations.extend(grouped_imports(file));
        }
    }
    assert_rule(
        "Value crates and state machines are pure. Take time and randomness as arguments, and leave \
         files, network and waiting to an adapter or to `node`:",
        violations,
    );
}

/// Impure modules of the standard library in an import like `use std::{fs, …}`.
fn grouped_imports(file: &File) -> Vec<String> {
    let code: String = file.code().map(|(_, line)| line).collect::<Vec<_>>().join("\n");
    let groups = code.split("std::{").skip(1).filter_map(|rest| rest.split_once(';'));
    let names: Vec<&str> = groups.map(|(group, _)| group).collect();
    IMPURE_STD
        .iter()
        .filter(|module| names.iter().any(|group| mentions(group, module)))
        .map(|module| format!("{}: std::{module}", file.path))
        .collect()
}
