//! Uses `polity kv` as scripts do, with a real node: values, commits, watches and locks.

use super::new_user::{Newcomer, POLITY};
use crate::test_network::signal;
use rustix::process::Signal;
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    process::{Child, Command, Output, Stdio},
};

fn kv(user: &Newcomer, line: &str) -> Command {
    let mut command = user.command(POLITY);
    command.arg("kv").args(line.split(' '));
    command
}

#[track_caller]
fn ends_with(code: i32, user: &Newcomer, line: &str) -> Output {
    let output = kv(user, line).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    output
}

fn spawn(command: &mut Command) -> Child {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn next_line(pipe: &mut Option<impl Read>) -> String {
    let mut line = String::new();
    // A larger buffer would swallow the following lines.
    BufReader::with_capacity(1, pipe.as_mut().unwrap()).read_line(&mut line).unwrap();
    line.trim_end().into()
}

fn lock(user: &Newcomer, script: &str) -> Child {
    spawn(kv(user, "lock run/job --lease 6s -- sh -c").arg(script))
}

#[test]
fn scripts_share_values_and_take_turns() {
    let user = Newcomer::new();
    ends_with(0, &user, "create run/");
    assert!(ends_with(1, &user, "get run/a").stdout.is_empty());
    ends_with(0, &user, "set run/a -0.70");
    assert_eq!(ends_with(0, &user, "get run/a").stdout, b"-0.70");
    fs::write(user.at("work/binary"), b"\xff\0\r\n").unwrap();
    ends_with(0, &user, "set run/b --file binary");
    assert_eq!(ends_with(0, &user, "get run/b").stdout, b"\xff\0\r\n");
    let stale = r#"[{"key": "run/c", "add": 1}, {"key": "run/a", "value": 1, "if_version": 0}]"#;
    fs::write(user.at("work/stale.json"), stale).unwrap();
    ends_with(2, &user, "commit stale.json");
    ends_with(1, &user, "get run/c");
    for line in ["set other/a 1", "set run/a", "commit binary", "lock run/job -- ./absent"] {
        ends_with(125, &user, line);
    }

    let mut watcher = spawn(&mut kv(&user, "watch run/a"));
    assert!(next_line(&mut watcher.stdout).ends_with(": -0.70"));
    ends_with(0, &user, "remove run/a");
    assert_eq!(next_line(&mut watcher.stdout), "run/a: absent, sequential");
    drop(watcher.stdout.take());
    assert!(watcher.wait().unwrap().success());

    for key in ["old/a", "old/b/c", "older"] {
        ends_with(0, &user, &format!("set run/{key} 1"));
    }
    ends_with(125, &user, "remove run/old --all");
    assert_eq!(ends_with(0, &user, "remove run/old/ --all").stdout, b"removed 2 keys\n");
    ends_with(1, &user, "get run/old/a");
    ends_with(0, &user, "get run/older");

    let mut first = lock(&user, "sleep 600 & echo $POLITY_FENCE; wait");
    let first_fence: u64 = next_line(&mut first.stdout).parse().unwrap();
    ends_with(124, &user, "lock run/job --try -- true");
    let refusal = ends_with(3, &user, "set run/job 1 --json").stderr;
    let refusal: serde_json::Value = serde_json::from_slice(&refusal).unwrap();
    assert_eq!(refusal["error"]["code"], "held");
    let explanation = String::from_utf8(ends_with(0, &user, "explain run/").stdout).unwrap();
    assert!(explanation.contains(&format!("with fence {first_fence} ")), "{explanation}");
    let mut second = lock(&user, "trap 'exit 7' TERM; sleep 600 & echo $POLITY_FENCE; wait");
    assert!(next_line(&mut second.stderr).starts_with("waiting: "));
    first.kill().unwrap();
    // The command and its child hold the pipe open for as long as they live.
    first.wait_with_output().unwrap();
    assert!(next_line(&mut second.stdout).parse::<u64>().unwrap() > first_fence);
    ends_with(4, &user, &format!("set run/job 1 --fence {first_fence}"));
    signal(second.id(), Signal::TERM);
    assert_eq!(second.wait_with_output().unwrap().status.code(), Some(7));

    let mut stuck =
        spawn(kv(&user, "lock run/job --lease 1h -- sh -c").arg("echo $POLITY_FENCE; cat"));
    let fence = next_line(&mut stuck.stdout);
    ends_with(4, &user, &format!("unlock run/job --fence {first_fence}"));
    ends_with(0, &user, &format!("unlock run/job --fence {fence}"));
    let ended = stuck.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&ended.stderr).contains("was lost"), "{ended:?}");

    // The lock is free again, and a command can read the terminal that `script` creates.
    let line = format!("'{POLITY}' kv lock run/job --try -- sh -c 'read code; exit $code'");
    let arguments = ["--quiet", "--return", "--command", &line, "/dev/null"];
    let mut terminal = spawn(user.command("script").args(arguments));
    let mut keyboard = terminal.stdin.take().unwrap();
    keyboard.write_all(b"9\n").unwrap();
    assert_eq!(terminal.wait_with_output().unwrap().status.code(), Some(9));

    let mut last = lock(&user, "trap '' TERM; echo running; sleep 600");
    assert_eq!(next_line(&mut last.stdout), "running");
    assert!(user.command(POLITY).args(["down", "--force"]).status().unwrap().success());
    assert_eq!(last.wait_with_output().unwrap().status.code(), Some(126));
}

#[test]
fn the_page_on_keys_works() {
    Newcomer::new().follow("docs/guides/kv.md");
}
