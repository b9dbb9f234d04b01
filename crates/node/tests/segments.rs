//! A task of twenty segments among five owners, with faults of every kind.

use crate::{
    main_job::{ALL_DRAWN, sanctioned},
    test_network::{Node, api_client::ApiClient, fast_blocks, found, polity, up_all},
};
use identity::SecretKey;
use protocol::{JobEvent, JobId, Output, Params, RULES};
use std::fs;

const LETTERS: &str = "abcdefghijklmnopqrst";

/// Waits for this many checkpoints, and returns their states.
fn states(home: &Node, job: JobId, count: usize) -> Vec<Vec<Output>> {
    let mut states = Vec::new();
    ApiClient::of(&home.data).events_until(job, |event| {
        if let JobEvent::Checkpoint { segment, outcome } = event {
            states.push(outcome.outputs.clone());
            assert_eq!(*segment as usize, states.len(), "each segment ends once, and in order");
        }
        states.len() == count
    });
    assert_eq!(states.len(), count, "{}", home.run("job explain").out);
    states
}

#[test]
fn twenty_segments_survive_killed_workers_a_restarted_home_and_a_lie() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let program = wat::parse_str(include_str!("segments.wat")).unwrap();
    fs::write(dir.join("letters.wasm"), program).unwrap();
    let homes = found(dir, 5, 4, Params { demonstration: true, rules: RULES, ..fast_blocks() });
    fs::write(homes[0].join("config.toml"), ALL_DRAWN).unwrap();
    fs::write(homes[4].join("config.toml"), "misbehave = \"wrong-result\"").unwrap();
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(5));
    nodes[0].run("run letters.wasm --segments 20 --verify 2of3 --detach").ok();
    let job = ApiClient::of(&homes[0]).jobs()[0].job;

    for (victim, after) in [(3, 1), (2, 4), (0, 7)] {
        let before = states(&nodes[0], job, after);
        nodes.remove(victim).kill();
        if victim != 0 {
            states(&nodes[0], job, after + 2);
            // The job must not end while the worker starts.
            nodes[0].run(&format!("job pause {job}")).ok();
        }
        nodes.insert(victim, Node::up(&homes[victim], &[], None));
        nodes[victim].ready(4);
        let segment = ApiClient::of(&homes[0]).job(job).tasks[0].segment;
        assert!(segment >= Some(after as u32), "final segments are not repeated");
        assert_eq!(states(&nodes[0], job, after), before);
        if victim != 0 {
            nodes[0].run(&format!("job resume {job}")).ok();
        }
    }
    let home = &nodes[0];
    states(home, job, 19);
    home.run(&format!("job get {job} --keep-states -o out")).ok();
    assert_eq!(fs::read_to_string(dir.join("out/letters")).unwrap(), LETTERS);
    assert_eq!(home.run(&format!("job logs {job}")).ok().out.trim_end(), LETTERS);
    assert_eq!(ApiClient::of(&home.data).receipt(job).body.outcomes.len(), 20);
    assert_eq!(sanctioned(home), [SecretKey::from_seed([5; 32]).public()].into());
    assert_eq!(home.run("witness out --json").ok().json()["witnessed"], true);

    home.run("run letters.wasm --segments 1 --fresh -o short");
    let short = ApiClient::of(&home.data).jobs()[0].job;
    let resumed = home.run(&format!("rerun {short} --resume --segments 2 -o more"));
    assert!(resumed.code != Some(0) && resumed.err.contains("unfinished"), "{resumed:?}");
    assert_eq!(home.run("job logs").out.trim_end(), "bc");

    let private =
        home.polity(&["run", "letters.wasm", "--segments=3", "--private", "--owner=owner 2"]);
    assert_eq!(private.out, "abc", "{private:?}");

    drop(nodes);
    let verify = |line: &str| {
        let line = format!("verify {line} --genesis genesis.polity");
        polity(dir, &line.split(' ').collect::<Vec<_>>())
    };
    let short = verify("short");
    assert!(short.code == Some(123) && short.out.contains("no task has finished"), "{short:?}");
    let sample = verify("out --rerun --sample 3 --inputs letters.wasm").ok();
    assert!(sample.out.contains("85%"), "{sample:?}");
    fs::remove_dir_all(dir.join("out/.polity/segments")).unwrap();
    let stripped = verify("out").ok();
    assert!(stripped.out.contains("lacks 19 files"), "{stripped:?}");
    assert_eq!(
        verify("out --rerun --inputs letters.wasm --json").ok().json()["verdict"],
        "repeated"
    );
}
