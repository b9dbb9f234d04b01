//! The commands `polity stream` and `polity secret`, with the node in the background.

use crate::{
    background_node::Machine,
    test_network::{CommandOutput, POLITY, signal, until},
};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::{
    env, fs,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, Command, Stdio},
};

const PICK: &str = r#"
[source.events]
from = "http"

[stage.pick]
run = "select"
in = "events"
with = { where = "n > 1" }

[sink.file]
in = "pick"
to = "out.txt"
"#;

/// A line for the shell, in the project of a machine.
fn shell(machine: &Machine, line: &str) -> Command {
    let programs = Path::new(POLITY).parent().unwrap().display();
    let mut command = Command::new("sh");
    command.args(["-c", line]).current_dir(machine.path("project")).stdin(Stdio::null());
    command.env("PATH", format!("{programs}:{}", env::var("PATH").unwrap()));
    command.env("HOME", machine.path("home")).env("XDG_DATA_HOME", machine.path("share"));
    command.env("XDG_CONFIG_HOME", machine.path("config")).env_remove("POLITY_DATA");
    command
}

pub(super) fn typed(machine: &Machine, line: &str) -> CommandOutput {
    shell(machine, line).output().unwrap().into()
}

pub(super) fn write(machine: &Machine, name: &str, content: impl AsRef<[u8]>) {
    fs::write(machine.path("project").join(name), content).unwrap();
}

/// JSON lines with these values of the field `n`.
fn numbers(values: &[u32]) -> String {
    values.iter().map(|n| format!("{{\"n\":{n}}}\n")).collect()
}

/// Starts a command, gives it a line, and waits until it prints that line. Its stdin stays open.
fn start_and_pass_a_line(machine: &Machine, line: &str) -> Child {
    let mut command = shell(machine, &format!("exec {line}"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.as_mut().unwrap().write_all(numbers(&[1]).as_bytes()).unwrap();
    let mut printed = String::new();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut printed).unwrap();
    assert_eq!(printed, numbers(&[1]));
    child
}

/// Waits until a command ends although its stdin is open.
fn end_of(mut child: Child) -> CommandOutput {
    until("the command to end", || child.try_wait().unwrap());
    child.wait_with_output().unwrap().into()
}

fn interrupt(child: Child) -> CommandOutput {
    signal(child.id(), Signal::INT);
    end_of(child)
}

#[track_caller]
pub(super) fn assert_fails(output: &CommandOutput, code: i32, text: &str) {
    assert!(output.code == Some(code) && output.err.contains(text), "{output:?}");
}

/// The steps share a node, so that it compiles each stage once.
#[test]
fn pipes_and_flows_run_change_and_fail() {
    let machine = Machine::new();
    a_pipe_prints_results_and_dead_lines_and_leaves_no_flow(&machine);
    a_flow_is_fed_changed_traced_and_proven(&machine);
    typed(&machine, "polity stream remove pick --yes").ok();
    a_part_that_fails_ends_the_command_and_shows_everywhere(&machine);
}

fn a_pipe_prints_results_and_dead_lines_and_leaves_no_flow(machine: &Machine) {
    write(machine, "lines", b"{\"n\":1}\ncaf\xe9\n{\"n\":1}\n{\"m\":5}\n{\"n\":2}");
    let piped = typed(machine, "polity stream pipe dedup --key n --with last=9 < lines");
    assert_eq!(piped.out, numbers(&[1, 2]));
    assert_fails(&piped, 1, "2 lines could not be processed");
    assert!(
        piped.err.contains("dead: caf") && piped.err.contains("dead: {\"m\":5}\n  "),
        "{piped:?}"
    );

    // Long enough for many reads, which end inside of quoted cells.
    write(machine, "table", format!("n,text\n{}", "1,\"a\n\n\n\nb\"\n".repeat(20_000)));
    let count =
        "polity stream pipe aggregate --format csv --key n --with compute=count --with final";
    let counted = typed(machine, &format!("cat table | {count}")).ok().json();
    assert_eq!(counted["count"], 20_000);

    let wrong = typed(machine, "polity stream pipe dedup --with colour=red < lines");
    assert_fails(&wrong, 121, "dedup has no option \"colour\"");

    let interrupted = interrupt(start_and_pass_a_line(machine, "polity stream pipe select"));
    assert_eq!(interrupted.code, Some(130));
    let mut unread = start_and_pass_a_line(machine, "polity stream pipe select");
    drop(unread.stdout.take());
    end_of(unread).ok();
    assert_eq!(typed(machine, "polity stream list --json").ok().json(), json!([]));
}

fn a_flow_is_fed_changed_traced_and_proven(machine: &Machine) {
    let polity = |line: &str| typed(machine, &format!("polity {line}"));
    let send = |values: &[u32], options: &str| {
        write(machine, "lines", numbers(values));
        polity(&format!("stream send pick lines {options}")).ok();
    };
    let wait_for = |values: &[u32]| {
        until("the lines", || {
            (polity("stream read pick").ok().out == numbers(values)).then_some(())
        })
    };
    write(machine, "pick.toml", PICK);
    assert_eq!(polity("stream run pick.toml --detach").ok().out, "pick\n");
    send(&[1, 2, 3], "");
    wait_for(&[2, 3]);
    assert_eq!(polity("stream read pick/events --from 3 -n").ok().out, "3\t{\"n\":3}\n");
    assert!(polity("top --once").ok().out.contains("pick  running  3 "));
    assert!(polity("doctor").out.contains("All is well with 1 running flow"));
    assert!(polity("stream describe pick").ok().out.contains("exactly once"));

    polity("stream try pick --with 'where=n > 2' --since 1h").ok();
    let has_compared = |text: &String| text.contains("- {\"n\":2}");
    until("the trial", || Some(polity("stream compare pick").ok().out).filter(has_compared));
    assert!(polity("stream swap pick").ok().err.contains("select, version 2"));
    send(&[2, 4], "");
    wait_for(&[2, 3, 4]);
    let trace = polity("stream trace pick '\"n\":4'").ok().out;
    for expected in ["line 3 of pick", "version 2, since step 2 and line 3", "events, lines 4 to 5"]
    {
        assert!(trace.contains(expected), "{trace}");
    }

    polity("stream stop pick").ok();
    assert!(polity("stream explain pick").ok().out.contains("is stopped"));
    let receipts = polity("stream receipts pick -o receipts").ok().out;
    polity(&format!("verify {}", receipts.lines().next().unwrap())).ok();
    assert!(polity("stream run pick.toml --detach").ok().err.contains("is running"));
    send(&[5], "--end");
    assert_eq!(polity("stream run pick.toml --json").ok().json()["state"], "finished");
    let written = fs::read_to_string(machine.path("project/out.txt")).unwrap();
    assert_eq!(written, numbers(&[2, 3, 4, 5]));
}

#[test]
fn a_flow_outlives_its_command_and_is_replaced_only_with_consent() {
    let machine = Machine::new();
    let polity = |line: &str| typed(&machine, &format!("polity {line}"));
    let copy = "source.a.from = 'stdin'\nsink.b = { in = 'a', to = 'stdout' }\n";
    write(&machine, "copy.toml", copy);
    let interrupted = interrupt(start_and_pass_a_line(&machine, "polity stream run copy.toml"));
    assert_fails(&interrupted, 130, "polity stream stop copy");
    write(&machine, "lines", numbers(&[2]));
    // The first line comes again if the command was interrupted before it acknowledged that.
    assert!(polity("stream run copy.toml < lines").ok().out.ends_with(&numbers(&[2])));
    let read = polity("stream read copy --json").ok().out;
    let read: Vec<Value> = read.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(
        (read.len(), &read[1]["line"], &read[1]["text"]),
        (2, &json!(2), &json!("{\"n\":2}"))
    );

    assert_fails(&polity("stream run copy.toml < lines"), 121, "takes no more lines");

    write(&machine, "copy.toml", format!("{copy}source.a.undo = 'UNDO '"));
    assert_fails(&polity("stream run copy.toml"), 121, "--restart");
    assert_fails(&polity("stream run copy.toml --restart"), 125, "add --yes");
    assert_eq!(polity("stream run copy.toml --restart --yes < lines").ok().out, numbers(&[2]));
    polity("stream remove copy --yes").ok();
    assert_eq!(polity("stream describe copy").code, Some(125));

    explain_names_a_followed_file_that_may_have_lost_lines(&machine);
}

fn explain_names_a_followed_file_that_may_have_lost_lines(machine: &Machine) {
    let polity = |line: &str| typed(machine, &format!("polity {line}")).ok().out;
    let flow =
        "[source.log]\nfrom = 'app.log'\nfollow = true\n[sink.out]\nin = 'log'\nto = 'out.txt'";
    let wait_for =
        |text: &str| until("the lines", || (polity("stream read logs/log") == text).then_some(()));
    write(machine, "logs.toml", flow);
    write(machine, "app.log", "a\n");
    polity("stream run logs.toml --detach");
    wait_for("a\n");
    write(machine, "app.log", "b\n");
    wait_for("a\nb\n");
    let explained = polity("stream explain logs");
    assert!(explained.contains("may have lost lines of"), "{explained}");
    assert!(polity("stream read logs/log.dead").contains("was truncated"));
}

#[test]
fn rules_with_an_error_are_refused_and_right_ones_get_a_version() {
    let machine = Machine::new();
    let polity = |line: &str| typed(&machine, &format!("polity {line}"));
    let stage = "run = 'rules'\nin = 'a'\nrules = 'old.txt'\nwith = { time = 't' }";
    write(&machine, "alarm.toml", format!("source.a.from = 'http'\n[stage.b]\n{stage}\n"));
    write(&machine, "old.txt", "high: n > 5\n");
    write(&machine, "wrong.txt", "high: n > 5\nlow: n <\n");
    write(&machine, "new.txt", "high: n > 9\n");
    polity("stream run alarm.toml --detach").ok();
    let refused = polity("stream rules alarm wrong.txt");
    assert!(refused.code != Some(0) && refused.err.contains("line 2 of the rules"), "{refused:?}");
    assert_eq!(polity("stream rules alarm --stage b new.txt --json").ok().json()["version"], 2);
    assert!(polity("down").ok().err.contains("1 flow is stalled"));
}

#[test]
fn a_flow_needs_its_secrets_and_these_are_never_arguments() {
    let machine = Machine::new();
    let polity = |line: &str| typed(&machine, &format!("polity {line}"));
    let sink = "sink.db = { in = 'a', to = 'postgres://db.invalid/x', password = 'secret:pg' }";
    write(&machine, "db.toml", format!("source.a.from = 'http'\n{sink}\n"));
    assert_fails(&polity("stream run db.toml --check"), 125, "polity secret set pg");
    let refused = polity("secret set pg hunter2");
    assert!(refused.code == Some(125) && !refused.err.contains("hunter2"), "{refused:?}");
    typed(&machine, "printf 'hunter2 \\r\\n' | polity secret set pg").ok();
    assert_eq!(fs::read_to_string(machine.embedded().join("secrets/pg")).unwrap(), "hunter2 ");
    assert!(!polity("stream run db.toml --check --json").ok().out.contains("hunter2"));
    assert_eq!(polity("secret list").ok().out, "pg\n");
    polity("secret remove pg").ok();
    assert_eq!(polity("secret list").ok().out, "");
    assert!(!machine.embedded().join("api.json").exists(), "a check starts no node");
}

fn a_part_that_fails_ends_the_command_and_shows_everywhere(machine: &Machine) {
    let polity = |line: &str| typed(machine, &format!("polity {line}"));
    let stage = "run = 'dedup'\nin = 'a'\nkey = 'n'\nwith = { last = 9 }";
    let flow = format!("source.a = {{ from = 'lines', follow = false }}\n[stage.b]\n{stage}\n");
    write(machine, "lines", numbers(&[1, 1, 2]));
    write(machine, "full.toml", format!("{flow}state = 1\n"));
    assert_fails(&polity("stream run full.toml"), 126, "b: the state");
    for command in ["stream list", "stream explain full", "top --once", "doctor"] {
        let shown = polity(command).out;
        assert!(shown.contains("b: the state"), "{command}: {shown}");
    }
    write(machine, "full.toml", flow);
    polity("stream run full.toml").ok();
    assert_eq!(polity("stream read full --follow").ok().out, numbers(&[1, 2]));
}
