//! A garbage collection keeps the content of each capability. Each test has a node of its own, on
//! which only that capability holds the content: no job, pin or other capability does.

use crate::{
    background_node::Machine,
    test_network::{NOTHING, api_client::ApiClient, until},
};
use objects::{Cid, Codec};
use std::fs;

/// Collects all garbage, and checks that the node still has this content.
#[track_caller]
fn assert_kept(machine: &Machine, content: &[u8]) {
    assert_eq!(machine.polity(&["storage", "pins", "--json"]).ok().out.trim(), "[]");
    let garbage = b"nothing holds this";
    ApiClient::of(&machine.embedded()).put(garbage[..].into());
    collect(machine);
    assert!(!has(machine, garbage), "the collection did not remove the garbage");
    assert!(has(machine, content), "the collection removed the content");
}

/// Checks that the content is collected once its capability has released it, so nothing else held it.
#[track_caller]
fn assert_released(machine: &Machine, content: &[u8]) {
    until("the content to be collected", || {
        collect(machine);
        (!has(machine, content)).then_some(())
    });
}

fn collect(machine: &Machine) {
    machine.polity(&["storage", "gc", "--grace", "0s"]).ok();
}

/// Whether the node has the block with this content.
fn has(machine: &Machine, content: &[u8]) -> bool {
    let cid = Cid::of(Codec::Raw, content).to_string();
    let got = machine.polity(&["get", &cid, "-o", "got"]);
    if got.code == Some(123) {
        return false;
    }
    got.ok();
    fs::remove_file(machine.path("project/got")).unwrap();
    true
}

/// Writes `nothing.wasm`, which ends at once, and returns its bytes.
fn write_program(machine: &Machine) -> Vec<u8> {
    let program = wat::parse_str(NOTHING).unwrap();
    fs::write(machine.path("project/nothing.wasm"), &program).unwrap();
    program
}

#[test]
fn the_lines_of_a_flow_survive() {
    let machine = Machine::new();
    let lines = "{\"n\":1}\n";
    fs::write(machine.path("project/lines.jsonl"), lines).unwrap();
    // Without a stage the flow has no task, whose standing order could hold the lines too.
    let file = "source.in.from = 'lines.jsonl'\nsink.out = { in = 'in', to = 'out.jsonl' }";
    fs::write(machine.path("project/copy.toml"), file).unwrap();
    machine.polity(&["stream", "run", "copy.toml", "--detach"]).ok();
    until("the line in the sink", || {
        (fs::read_to_string(machine.path("project/out.jsonl")).ok()? == lines).then_some(())
    });
    assert_kept(&machine, lines.as_bytes());
    machine.polity(&["stream", "remove", "copy", "--yes"]).ok();
    assert_released(&machine, lines.as_bytes());
}

#[test]
fn a_download_of_collected_results_is_refused_before_it_begins() {
    let machine = Machine::new();
    let echo = include_str!("../../../bench/runner/src/bench/wan/echo.wat");
    fs::write(machine.path("project/echo.wasm"), wat::parse_str(echo).unwrap()).unwrap();
    let lines = "{\"n\":1}\n";
    fs::write(machine.path("project/lines.jsonl"), lines).unwrap();
    let file = "source.in.from = 'lines.jsonl'\nstage.echo = { in = 'in', run = 'echo.wasm' }\n\
                sink.out = { in = 'echo', to = 'out.jsonl' }";
    fs::write(machine.path("project/copy.toml"), file).unwrap();
    machine.polity(&["stream", "run", "copy.toml", "--detach"]).ok();
    until("the line in the sink", || {
        (fs::read_to_string(machine.path("project/out.jsonl")).ok()? == lines).then_some(())
    });
    machine.polity(&["stream", "remove", "copy", "--yes"]).ok();
    assert_released(&machine, lines.as_bytes());
    let client = ApiClient::of(&machine.embedded());
    let error = client.results_archive(client.jobs()[0].job).unwrap_err();
    assert_eq!(error.code, api::Code::ObjectUnavailable, "{error}");
}

#[test]
fn the_program_of_a_stopped_service_survives() {
    let machine = Machine::new();
    let program = write_program(&machine);
    machine.polity(&["service", "run", "nothing.wasm"]).ok();
    assert_kept(&machine, &program);
    machine.polity(&["service", "stop", "nothing"]).ok();
    assert_kept(&machine, &program);
    machine.polity(&["service", "remove", "nothing"]).ok();
    assert_released(&machine, &program);
}

#[test]
fn the_program_of_a_finished_command_survives() {
    let machine = Machine::new();
    let program = write_program(&machine);
    machine.polity(&["run", "nothing.wasm", "--all-nodes"]).ok();
    assert_kept(&machine, &program);
}

#[test]
fn named_content_survives() {
    let machine = Machine::new();
    let content = b"1,2\n";
    fs::write(machine.path("project/march.csv"), content).unwrap();
    machine.polity(&["name", "set", "march", "march.csv"]).ok();
    assert_kept(&machine, content);
    machine.polity(&["name", "remove", "march"]).ok();
    assert_released(&machine, content);
}
