//! Waves, pauses, commands that contradict each other, and what is refused before anything runs.

use super::test_fleet::{TestFleet, UNDO, UPDATE, job_of};
use std::fs;

#[test]
fn failures_pause_a_command_and_a_later_one_waits_for_it() {
    let fleet = TestFleet::start(3);
    let planned = fleet.run(UPDATE, &["--wave", "1", "--dry-run", "--json"]).ok().json();
    let number = |wave: usize| {
        fleet.keys.iter().position(|key| planned["devices"][wave]["device"] == *key).unwrap()
    };
    let [first, second, home] = [0, 1, 2].map(number);
    assert_eq!(home, 0, "the node that opens the waves is the last");
    fs::write(fleet.state(second).join("broken"), "").unwrap();

    let undo = ["--undo", "/bin/sh", "--undo-arg=-c", "--undo-arg", UNDO];
    let paused =
        fleet.run(UPDATE, &[&undo[..], &["--wave", "1", "--pause-on", "2%", "--json"]].concat());
    assert!(paused.err.contains("job resume"), "{paused:?}");
    let states = fleet.states_in(&paused.json());
    assert_eq!([first, second, home].map(|n| &states[n]), ["completed", "failed", "waiting"]);

    let options = [&undo[..], &["--wave", "1", "--pause-on", "2%", "--json"]].concat();
    assert_eq!(job_of(&fleet.run(UPDATE, &options)), job_of(&paused), "it is not given twice");
    assert_eq!(fleet.polity(&["status", "--json"]).ok().json()["jobs_running"], 1);

    let later = fleet.run(r#"echo later >> "$STATE/log""#, &["--detach", "--json"]).ok();
    fleet.wait_for_states(&job_of(&later), &["waiting", "completed", "completed"]);
    let explained = fleet.polity(&["job", "explain", &job_of(&later)]).ok().out;
    assert!(explained.contains("it has to finish job"), "{explained}");
    assert_eq!(fleet.logs()[home], "");

    fleet.polity(&["job", "resume", &job_of(&paused)]).ok();
    fleet.polity(&["job", "get", &job_of(&later)]).ok();
    assert_eq!(fleet.logs(), ["update later"; 3]);

    for old in [&["job", "rollback"][..], &["rerun", "--failed"]] {
        let refused = fleet.polity(&[old, &[&job_of(&paused)]].concat());
        assert_eq!(refused.code, Some(121), "{refused:?}");
        assert!(refused.err.contains(&client::text::short_id(job_of(&later))), "{refused:?}");
    }
    assert_eq!(fleet.logs(), ["update later"; 3]);

    // The device that failed has nothing to undo.
    let rollback =
        fleet.polity(&["job", "rollback", &job_of(&paused), "--wave", "100%", "--force"]).ok();
    assert!(rollback.err.contains("not undone: 1 device"), "{rollback:?}");
    let undone = fleet.logs().into_iter().map(|log| log.ends_with("undo")).collect::<Vec<_>>();
    assert_eq!([first, second, home].map(|n| undone[n]), [true, false, true]);

    let listed = fleet.polity(&["job", "list"]).ok().out;
    assert!(listed.contains("undoes"), "{listed}");

    a_command_ends_at_its_time_limit_or_when_it_is_cancelled_and_a_drain_waits_for_it(&fleet);
}

fn a_command_ends_at_its_time_limit_or_when_it_is_cancelled_and_a_drain_waits_for_it(
    fleet: &TestFleet,
) {
    let gated = r#"until test -e "$STATE/open"; do sleep 0.05; done"#;
    let job = job_of(&fleet.run(gated, &["--node", "n0", "--detach", "--json"]).ok());
    fleet.wait_for_states(&job, &["running", "-", "-"]);
    assert_eq!(fleet.polity(&["node", "drain", "--timeout", "1s"]).code, Some(124));
    fs::write(fleet.state(0).join("open"), "").unwrap();
    fleet.polity(&["node", "drain"]).ok();

    let slow = fleet.run("echo half; exec sleep 600", &["--wall", "2s", "--node", "n0"]);
    assert!(slow.code == Some(126) && slow.out.contains("timed out  half"), "{slow:?}");

    let stopped = fleet.run("exit 1", &["--wave", "1", "--pause-on", "1", "--json"]);
    fleet.polity(&["job", "cancel", "last"]).ok();
    let mut states = fleet.states_in(&fleet.describe(&job_of(&stopped)));
    states.sort();
    assert_eq!(states, ["failed", "not_run", "not_run"]);
    let listed = fleet.polity(&["job", "list"]).ok().out;
    assert!(listed.contains("cancelled"), "{listed}");
}

#[test]
fn bad_commands_are_refused_with_the_reason_before_anything_runs() {
    let fleet = TestFleet::start(1);
    for (options, code, reason) in [
        (&["--label", "site=moon"][..], 125, "no device matches"),
        (&["--label", "site"], 125, "write NAME=VALUE"),
        (&["--label", "site=even", "--label", "site=odd"], 125, "two values"),
        (&["--node", "zzzzzz"], 125, "no device begins or ends"),
        (&["--wave", "0"], 125, "a number of devices from 1 on"),
        (&["--verify", "2of3"], 125, "does not support --verify"),
        (&["--read", "etc/../x"], 125, "not a plain absolute path"),
        (&["--read", "/var"], 121, "/var"),
        (&["--device-env", "HOME"], 121, "HOME"),
    ] {
        let refused = fleet.run(UPDATE, options);
        assert_eq!(refused.code, Some(code), "{options:?}: {refused:?}");
        assert!(format!("{}{}", refused.out, refused.err).contains(reason), "{refused:?}");
    }
    let other_program = fleet.polity(&["run", "--all-nodes", "--native", "/bin/true", "--json"]);
    assert_eq!(fleet.states_in(&other_program.json()), ["refused"]);
    let rollback = fleet.polity(&["job", "rollback", "last"]);
    assert!(rollback.err.contains("has no undo program"), "{rollback:?}");
    assert_eq!(fleet.logs(), [""]);
}
