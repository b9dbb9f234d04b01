//! A node under the system call filter of the packaged unit, as `systemd-analyze` expands it.

use crate::test_network::{self, CommandOutput, Node, crate_dir};
use std::{fs, os::unix::fs::PermissionsExt, process::Command};
use tempfile::TempDir;

const UNIT: &str = include_str!("../../../packaging/polity.service");

/// Runs a line of the shell as a confined native command.
fn run_under(unit: &str, line: &str) -> CommandOutput {
    let dir = TempDir::new().unwrap();
    let params =
        protocol::Params { rules: protocol::fleet::FLEET_RULES, ..test_network::fast_blocks() };
    let data = test_network::found(dir.path(), 1, 1, params).remove(0);
    let sum = Command::new("sha256sum").arg("/bin/sh").output().unwrap().stdout;
    let sum = String::from_utf8_lossy(&sum[..64]);
    let program = format!("{{ path = '/bin/sh', sha256 = '{sum}', any_args = true }}");
    let config = format!("[[fleet.access]]\nkeys = ['owner']\nprograms = [{program}]");
    fs::write(data.join("config.toml"), config).unwrap();
    let (wrapper, polity) = (dir.path().join("filtered"), env!("CARGO_BIN_EXE_polity"));
    fs::write(wrapper.with_extension("service"), unit).unwrap();
    let filter = crate_dir().join("tests/systemd_filter.py").display().to_string();
    let script =
        format!("#!/bin/sh\nexec /usr/bin/python3 '{filter}' \"$0.service\" '{polity}' \"$@\"\n");
    fs::write(&wrapper, script).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    let genesis = dir.path().join("genesis.polity");
    let args = ["--genesis", genesis.to_str().unwrap()];
    let mut node = Node::up_with_binary(&wrapper, (&Default::default(), &data), &args, None);
    node.ready(1);
    node.polity(&[
        "run",
        "--all-nodes",
        "--native",
        "/bin/sh",
        "--arg=-c",
        "--arg-raw",
        line,
        "--json",
    ])
}

#[test]
fn the_unit_allows_confined_native_commands() {
    let line = "touch file && chgrp $(id -g) file && ! ls /etc && echo niceness $(nice -n 40 nice)";
    assert_eq!(run_under(UNIT, line).ok().json()["devices"][0]["line"], "niceness 19");
}

#[test]
fn a_filter_that_forbids_landlock_is_named() {
    let refused = run_under(&format!("{UNIT}SystemCallFilter=~landlock_create_ruleset"), "true");
    assert!(refused.out.contains("SystemCallFilter="), "{refused:?}");
}
