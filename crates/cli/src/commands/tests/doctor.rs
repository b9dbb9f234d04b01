//! Tests of the exit code of `polity doctor` for various directories and nodes. The tests of `node`
//! check its texts.

use super::world::{Engine, FakeLaunch, World, run_polity};
use client::exit::Exit;
use std::{fs, os::unix::fs::PermissionsExt};

#[test]
fn a_healthy_node_causes_no_problem() {
    let world = World::new();
    assert_eq!(world.run_polity("doctor"), Exit::Success);
    assert_eq!(world.run_polity("doctor --json"), Exit::Success);
}

#[test]
fn neither_a_node_nor_a_directory_is_needed() {
    let world = World::new();
    world.data.remove_api().unwrap();
    assert_eq!(world.run_polity("doctor"), Exit::Success);
    let none = world.text("nothing/here");
    assert_eq!(run_polity(&FakeLaunch::default(), &["doctor", "--data", &none]), Exit::Success);
    assert!(!world.path("nothing").exists(), "and it makes none");
}

#[test]
fn links_cannot_be_measured_without_a_node() {
    let world = World::new();
    world.data.remove_api().unwrap();
    assert_eq!(world.run_polity("doctor --links"), Exit::Internal);
}

#[test]
fn secrets_that_others_can_read_are_a_problem() {
    let world = World::new();
    let key = world.data.root().join("owner.key");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(world.run_polity("doctor"), Exit::Internal);
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(world.run_polity("doctor"), Exit::Success);
}

#[test]
fn settings_that_cannot_be_read_are_a_problem() {
    let world = World::new();
    fs::write(world.data.root().join("config.toml"), "colour = 1").unwrap();
    assert_eq!(world.run_polity("doctor"), Exit::Internal);
}

#[test]
fn a_failed_self_test_is_a_problem() {
    let world = World::new();
    let launch = FakeLaunch { engine: Engine::Faulty, ..FakeLaunch::default() };
    assert_eq!(world.run_with_launch(&launch, "doctor"), Exit::Internal);
}

#[test]
fn a_node_that_does_not_answer_is_a_problem() {
    let world = World::new();
    // This process claims to run a node at an address where nothing answers.
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    world.data.set_api(other.local_addr().unwrap(), "token").unwrap();
    drop(other);
    assert_eq!(world.run_polity("doctor"), Exit::Internal);
}
