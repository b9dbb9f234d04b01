//! Lines and programs that fail, states that grow, and sinks that are behind.

use super::flow_client::{FlowClient, numbers, stage, stream, written};
use crate::background_node::Machine;
use api::{Code, FlowChange, NoticeLevel, request::list::ChangeFlow};
use serde_json::Value;
use std::fs;

/// Prints a running sum, and keeps it in its state.
const SUM: &str = r#"
let sum = Number(std.loadFile("state") ?? 0);
for (let line; (line = std.in.getline()) !== null; ) print(sum += JSON.parse(line).n);
const state = std.open("state", "w");
state.puts(String(sum));
state.close();
"#;

fn with_script(machine: &Machine, script: &str) -> FlowClient {
    fs::write(machine.path("project/sum.js"), script).unwrap();
    let stage = "stage.sum = { run = 'sum.js', in = 'in', verify = '2of3' }";
    FlowClient::start(machine, &format!("source.in.from = 'http'\n{stage}\n"))
}

#[test]
fn a_line_that_fails_everywhere_is_put_aside_and_the_others_count_once() {
    let machine = Machine::new();
    let flow = with_script(&machine, SUM);
    flow.send(&format!("{}oops\n{}{{\"n\":\n", numbers(1..=40), numbers(41..=100)));
    flow.finish();
    let sums: String = (1..=100).map(|n| format!("{}\n", n * (n + 1) / 2)).collect();
    assert_eq!(flow.read("sum"), sums);
    let dead = flow.read("sum.dead");
    let dead: Vec<Value> = dead.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(dead.iter().map(|dead| &dead["line"]).collect::<Vec<_>>(), ["oops", "{\"n\":"]);
    assert!(dead[0]["reason"].as_str().unwrap().contains("SyntaxError"), "{dead:?}");
    let step = flow.trace("sum.dead", 1).batches.remove(0).step.unwrap();
    assert_eq!((step.inputs[0].first_line, step.inputs[0].count), (41, 1));
}

#[test]
fn a_program_that_cannot_start_or_cannot_read_its_state_puts_no_line_aside() {
    let machine = Machine::new();
    let flow = with_script(&machine, &format!("missing();{SUM}"));
    flow.send(&numbers(1..=3));
    let notice = flow.until_notice(NoticeLevel::Failed, "fails with and without lines");
    assert!(notice.message.contains("missing is not defined"), "{notice:?}");
    fs::write(machine.path("project/sum.js"), SUM).unwrap();
    machine.polity(&["stream", "swap", "test", "--stage", "sum", "--run", "sum.js"]).ok();
    flow.until_lines("sum", 3);
    assert_eq!([flow.read("sum"), flow.read("sum.dead")], ["1\n3\n6\n", ""]);

    let forgetful = format!("if (std.loadFile('state') == '10') throw Error('a bad state');{SUM}");
    fs::write(machine.path("project/sum.js"), forgetful).unwrap();
    machine.polity(&["stream", "swap", "test", "--stage", "sum", "--run", "sum.js"]).ok();
    flow.send(&numbers([4]));
    flow.until_lines("sum", 4);
    flow.send(&numbers([5, 6]));
    flow.until_notice(NoticeLevel::Failed, "a bad state");
    assert_eq!(flow.read("sum.dead"), "");
}

#[test]
fn a_growing_state_is_warned_of_and_stops_its_stage_until_the_limit_is_raised() {
    let machine = Machine::new();
    let file = |state: &str| {
        let stage = format!(
            "{{ run = 'dedup', in = 'in', key = 'n', with = {{ last = 100000 }}, state = '{state}' }}"
        );
        format!(
            "source.in.from = 'http'\nstage.once = {stage}\nsink.out = {{ in = 'once', to = 'out' }}"
        )
    };
    let flow = FlowClient::start(&machine, &file("8K"));
    let mut sent = 0;
    let mut send = || {
        flow.send(&numbers(sent..sent + 100));
        sent += 100;
        assert!(sent < 10_000, "the state grows");
        let has_failed =
            |flow: &api::FlowInfo| flow.notices.iter().any(|n| n.level == NoticeLevel::Failed);
        flow.until("the step", |flow| stage(flow, "once").lag_lines == 0 || has_failed(flow))
            .notices
    };
    let levels = std::iter::repeat_with(|| send().first().map(|notice| notice.level));
    let mut levels: Vec<_> =
        levels.take_while(|level| *level != Some(NoticeLevel::Failed)).collect();
    levels.dedup();
    assert_eq!(levels, [None, Some(NoticeLevel::Warning)]);
    FlowClient::start(&machine, &file("1M")).finish();
    assert_eq!(written(&machine, "out"), numbers(0..sent));
}

#[test]
fn a_sink_can_be_corrected_and_removed_and_a_file_that_a_stage_writes_in_vain_is_named() {
    let machine = Machine::new();
    fs::write(machine.path("project/sum.js"), format!("{SUM}std.open('state.json', 'w').close();"))
        .unwrap();
    let file = |sinks: &str| {
        format!("source.in.from = 'http'\nstage.sum = {{ run = 'sum.js', in = 'in' }}\n{sinks}")
    };
    let sink = |name: &str, command: &str| {
        format!("sink.{name} = {{ in = 'sum', command = ['sh', '-c', '{command}'] }}\n")
    };
    let flow = FlowClient::start(
        &machine,
        &file(&(sink("typo", "cta >> out") + &sink("broken", "exit 3"))),
    );
    flow.send(&numbers(1..=3));
    flow.until_notice(NoticeLevel::Retrying, "cta");
    flow.until_notice(NoticeLevel::Warning, "state.json");
    let flow = FlowClient::start(&machine, &file(&sink("typo", "cat >> out")));
    flow.send(&numbers([4]));
    assert_eq!(flow.finish().sinks.len(), 1);
    assert_eq!(written(&machine, "out"), "1\n3\n6\n10\n");
}

#[test]
fn a_sink_that_is_behind_holds_up_the_stage_and_the_source() {
    let machine = Machine::new();
    let file = "source.in = { from = 'http', buffer = '1K' }\n\
                stage.all = { run = 'select', in = 'in', buffer = '1K' }\n\
                sink.out = { in = 'all', to = 'api' }";
    let flow = FlowClient::start(&machine, file);
    flow.send(&numbers(0..200));
    flow.until_lines("all", 200);
    flow.send(&numbers(200..400));
    let refusal = flow.try_send(&numbers(400..600), false).unwrap_err();
    assert_eq!(refusal.code, Code::Busy, "{refusal}");
    let info = flow.info();
    assert_eq!(["in", "all"].map(|name| stream(&info, name).lines), [400, 200]);
    flow.until_notice(NoticeLevel::Waiting, "it waits for out");
    let change = FlowChange::Acknowledge { sink: "out".into(), lines: 200, corrections: None };
    flow.0.call(ChangeFlow { flow: "test".into(), change }).unwrap();
    flow.until_lines("all", 400);
    assert_eq!(flow.try_send(&numbers(400..600), false), Ok(600));
}
