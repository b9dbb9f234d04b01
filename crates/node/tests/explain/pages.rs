//! The description of a job, and the output of its tasks.

use super::test_network::{
    POLITY, api_client::metrics, fast_blocks, found, inputs, program, until, up_all, watch,
};
use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

#[test]
fn a_job_description_fits_a_terminal_and_logs_are_complete_during_and_after_the_job() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 30);
    let homes = found(dir, 2, 1, fast_blocks());
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(2));
    let home = nodes.remove(0);
    let run = ["run", "copy.wasm", "--each", "in/*.txt", "--arg", "{}", "-o", "out"];
    let mut client = Command::new(POLITY);
    client.args(run).args(["--verify", "2of2"]).arg("--data").arg(&home.data).current_dir(dir);
    let mut client = client.stderr(Stdio::null()).spawn().unwrap();
    let _watched = watch(&client, "polity run");
    let job = until("the job to be admitted", || {
        let list = home.polity(&["job", "list", "--json"]).ok().json();
        Some(list.as_array()?.first()?["job"].as_str()?.to_string())
    });

    // A follower gets the output of every task, regardless of when it begins to follow.
    let mut follower = Command::new(POLITY);
    follower.args(["job", "logs", &job, "--follow", "--data"]).arg(&home.data);
    let mut follower = follower.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(follower.stdout.take().unwrap()).lines();
    let mut received: Vec<_> = lines.map(Result::unwrap).collect();
    assert!(follower.wait().unwrap().success());
    assert!(client.wait().unwrap().success());

    let mut expected: Vec<_> = (0..30).flat_map(|n| vec![format!("{n}.txt: {n}"); n + 1]).collect();
    expected.sort();
    received.sort();
    assert_eq!(received, expected);
    let output = home.polity(&["job", "logs", &job, "3.txt"]).ok();
    assert_eq!(output.out, "3\n".repeat(4), "the output of a single task has no prefix");

    let counted = metrics(&home.data);
    assert!(counted.contains("polity_tasks_done_total{result=\"success\"} 30\n"), "{counted}");

    let page = home.polity(&["job", "describe"]).ok().out;
    for part in [
        "state",
        "30 final",
        "30 × exit 0",
        "owner 1",
        "2of2",
        "first result",
        "last final",
        "finished",
        "AT WORK",
        "--tasks",
    ] {
        assert!(page.contains(part), "{part} in\n{page}");
    }
    let all = home.polity(&["job", "describe", "--tasks"]).ok().out;
    assert_eq!(all.lines().filter(|line| line.contains(".txt ")).count(), 30, "{all}");
    // A suggested command repeats the user's directory, and stays on one line for pasting.
    let data = format!(" --data {}", home.data.display());
    assert!(page.contains(&format!("polity{data} job get ")), "{page}");
    for line in page.lines().chain(all.lines()) {
        assert!(line.replace(&data, "").chars().count() <= 80, "{line}");
    }
}
