//! Jobs with `--min-trust`: where they run, why they wait, and what their receipts show.

use crate::test_network::{fast_blocks, found, inputs, polity, program, until, up_all};
use protocol::{Params, RULES};

#[test]
fn a_job_waits_for_trusted_owners_and_takes_no_known_results() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    // With this many tasks, the draws miss an owner less than once in a billion runs.
    inputs(dir, 32);
    let mut nodes = up_all(dir, &found(dir, 3, 1, Params { rules: RULES, ..fast_blocks() }));
    nodes.iter_mut().for_each(|node| node.ready(3));
    let home = &nodes[0];
    let run = |more: &[&str]| {
        let run = ["run", "copy.wasm", "--each", "in/*.txt", "--arg", "{}", "--verify", "2of3"];
        home.polity(&[&run[..], more].concat())
    };
    run(&["-o", "known"]).ok();

    // The home does not know of another owner's cordon, so the cordoned node must decline.
    nodes[2].run("node cordon").ok();
    run(&["--fresh", "-o", "cordoned"]).ok();
    let report =
        polity(dir, &["verify", "cordoned", "--genesis", "genesis.polity", "--details"]).ok().out;
    assert!(report.contains("2 nodes of 2 owners"), "{report}");
    nodes[2].run("node uncordon").ok();

    assert!(run(&["--min-trust", "4"]).err.contains("3 (fully trusted)"));
    let job = run(&["--min-trust", "2", "--detach"]).ok().out;
    let explain = |reason: &str| {
        let text = until(reason, || {
            let text = home.polity(&["job", "explain", job.trim()]).ok().out;
            let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            text.contains(reason).then_some(text)
        });
        assert!(text.contains("No draw is possible: 2 different owners must agree"), "{text}");
    };
    explain("Trusted less than --min-trust 2");
    home.polity(&["trust", "block", "owner 3"]).ok();
    let described = home.polity(&["trust", "describe", "owner 3"]).ok();
    assert!(described.err.contains("trust unblock"), "{described:?}");
    explain("Of owners that you blocked");

    home.polity(&["trust", "set", "owner 2", "2"]).ok();
    home.polity(&["job", "get", job.trim(), "-o", "out"]).ok();
    let report =
        polity(dir, &["verify", "out", "--genesis", "genesis.polity", "--details"]).ok().out;
    assert!(report.contains("2 nodes of 2 owners") && report.contains("\nskipped "), "{report}");
}
