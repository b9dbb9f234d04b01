//! Follows the guides on running programs. `python/tests/test_guides.py` follows those that need
//! the Python package or models.

use super::new_user::{Newcomer, root};
use crate::streams::mosquitto::Mosquitto;
use std::{fs, os::unix::fs::PermissionsExt};

/// A user whose background node has these settings, one executor, and no port for other nodes.
fn with_settings(settings: &str) -> Newcomer {
    let user = Newcomer::new();
    let data = user.at("data/polity-embedded");
    fs::create_dir_all(&data).unwrap();
    let config = format!("executors = 1\n{settings}");
    fs::write(data.join("config.toml"), config).unwrap();
    user
}

#[test]
fn the_pages_on_sweeps_and_long_tasks_work() {
    let user = Newcomer::new();
    user.follow("docs/guides/sweeps.md");
    user.follow("docs/guides/long-tasks.md");
}

#[test]
fn the_pages_on_programs_and_kernels_work() {
    let user = Newcomer::new();
    user.follow("docs/concepts/programs.md");
    fs::remove_dir_all(user.at("work/out")).unwrap();
    user.follow("docs/reference/kernels.md");
}

/// They share a node, which compiles the ready-made stages once.
#[test]
fn the_pages_on_flows_work() {
    let user = Newcomer::new();
    user.follow("docs/guides/streams.md");
    for page in ["stages", "flow-file", "connectors"] {
        user.follow(&format!("docs/reference/{page}.md"));
    }
}

#[test]
fn the_page_on_boxes_works() {
    // The user who runs the tests may have no control groups.
    with_settings("[boxes]\nwithout_limits = true\n").follow("docs/guides/boxes.md");
}

#[test]
fn the_page_on_device_access_works() {
    Newcomer::new().follow("docs/reference/device-access.md");
}

#[test]
fn the_page_on_edge_devices_works() {
    let broker = Mosquitto::start();
    let url = broker.url("polity");
    let user = with_settings(&format!("[fleet.mqtt]\nurl = '{url}'\n"));
    fs::write(user.at("variables"), format!("export BROKER='{url}'\n")).unwrap();
    fs::copy(root().join("examples/edge/device.py"), user.at("work/device.py")).unwrap();
    // Debian's Python has the libraries. The timeout ends a client that a failed test leaves.
    let python = user.at("bin/python3");
    fs::create_dir(user.at("bin")).unwrap();
    fs::write(&python, "#!/bin/sh\nexec timeout 300 /usr/bin/python3 \"$@\"\n").unwrap();
    fs::set_permissions(python, fs::Permissions::from_mode(0o755)).unwrap();
    user.follow("docs/reference/edge.md");
}
