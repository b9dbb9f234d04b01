//! Rules and code that change while lines keep coming.

use super::flow_client::{FlowClient, stage, written};
use crate::{
    background_node::Machine,
    test_network::{SetOnDrop, until},
};
use serde_json::Value;
use std::{
    fs,
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

/// Lines that the sender gives at most: a guard, in case the test fails.
const LINES: u64 = 100_000;

const FILE: &str = "source.in.from = 'http'
    stage.alarm = { run = 'rules', in = 'in', rules = 'rules.txt', with = { time = 'n' } }
    stage.count = { run = 'count.js', in = 'in' }
    sink.alarms = { in = 'alarm', to = 'alarms' }
    sink.counts = { in = 'count', to = 'counts' }";

/// Prints a label, the number of lines so far, and the number in the line.
fn counter(label: &str) -> String {
    format!(
        "let count = Number(std.loadFile('state') ?? 0);
        for (let line; (line = std.in.getline()) !== null; ) print('{label}', ++count, JSON.parse(line).n);
        const state = std.open('state', 'w');
        state.puts(String(count));
        state.close();"
    )
}

#[test]
fn rules_and_code_change_while_lines_flow_and_trace_names_the_first_line_of_each_version() {
    let machine = Machine::new();
    let write =
        |name: &str, text: &str| fs::write(machine.path("project").join(name), text).unwrap();
    write("rules.txt", "old: n > 0\n");
    write("count.js", &counter("first"));
    let flow = FlowClient::start(&machine, FILE);
    let is_done = AtomicBool::new(false);
    let sent = thread::scope(|scope| {
        let sending = SetOnDrop(&is_done);
        let sender = scope.spawn(|| {
            let flow = FlowClient::of(&machine.embedded());
            let numbers = (1..=LINES).take_while(|_| !is_done.load(Ordering::Relaxed));
            numbers.map(|n| flow.send(&format!("{{\"n\":{n}}}\n"))).count()
        });
        let has = |file: &str, text: &str| {
            until(text, || written(&machine, file).contains(text).then_some(()));
        };
        let change = |line: &str| machine.polity(&line.split(' ').collect::<Vec<_>>()).ok();
        has("alarms", "old");
        write("rules.txt", "new: n > 0\n");
        change("stream rules test --stage alarm rules.txt");
        has("counts", "first");
        write("count.js", &counter("second"));
        change("stream swap test --stage count --run count.js");
        has("counts", "second");
        write("count.js", &counter("third"));
        change("stream try test --stage count --run count.js --since 1h");
        flow.until("a step of the trial", |flow| stage(flow, "count.trial").steps > 0);
        change("stream swap test --stage count");
        has("counts", "third");
        has("alarms", "new");
        drop(sending);
        sender.join().unwrap()
    });
    flow.finish();

    let version_at = |name: &str, line: usize| {
        let step = flow.trace(name, line as u64).batches.remove(0).step.unwrap();
        (step.version, step.version_since.unwrap().line as usize)
    };
    let counts = written(&machine, "counts");
    let labels: Vec<_> = counts.lines().map(|line| line.split(' ').next().unwrap()).collect();
    assert_eq!(labels.len(), sent);
    for ((n, line), label) in (1..).zip(counts.lines()).zip(&labels) {
        assert_eq!(line, format!("{label} {n} {n}"));
    }
    assert!(labels.is_sorted(), "first, second and third are in alphabetical order");
    for (version, label) in (1..).zip(["first", "second", "third"]) {
        let first = labels.iter().position(|other| *other == label).unwrap() + 1;
        let last = labels.iter().rposition(|other| *other == label).unwrap() + 1;
        assert_eq!([first, last].map(|line| version_at("count", line)), [(version, first); 2]);
    }
    let rule = |line: &str| serde_json::from_str::<Value>(line).unwrap()["rule"].clone();
    let rules: Vec<_> = written(&machine, "alarms").lines().map(rule).collect();
    let old = rules.iter().take_while(|rule| *rule == "old").count();
    assert_eq!(rules[old..], vec!["new"; sent - old]);
    assert_eq!([old, sent].map(|line| version_at("alarm", line)), [(1, 1), (2, old + 1)]);
}
