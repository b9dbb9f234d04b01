//! `polity proof` and `polity verify` with real nodes: names, the log, and stored data.

use super::{
    test_cluster::TestCluster,
    test_network::{Node, fast_blocks, found, polity, until, up_all},
};
use protocol::{Params, RULES};
use serde_json::{Value, json};
use std::{fs, path::Path};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Repeats the command, because a record or a leader may take a moment.
fn prove(node: &Node, line: &str) {
    until(line, || (node.polity(&words(&format!("proof {line}"))).code == Some(0)).then_some(()));
}

/// The report of a reader who has no node.
fn verify(dir: &Path, line: &str) -> Value {
    let output = polity(dir, &words(&format!("verify {line} --genesis genesis.polity --json")));
    let report = output.json();
    assert_eq!(report["exit"], json!(output.code), "{}", output.err);
    report
}

#[test]
fn a_reader_without_a_node_checks_a_name_the_log_and_possession() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut cluster = TestCluster::with_newest_rules(dir);
    let [fresh, other] =
        [(); 2].map(|()| polity(dir, &["proof", "challenge"]).ok().out.trim().to_string());

    // The genesis names neither the writer nor the signer.
    fs::write(dir.join("trial.csv"), "dose,effect\n5,0.7\n").unwrap();
    cluster.node(1).polity(&words("name set trial@1.0.0 trial.csv")).ok();
    prove(cluster.node(2), &format!("name trial --challenge {fresh} -o name.proof"));
    let name = verify(dir, &format!("name.proof --challenge {fresh}"));
    assert_eq!((&name["exit"], &name["version"]), (&json!(0), &json!("1.0.0")), "{name}");
    assert_eq!(
        (&name["writer"], &name["signer"]),
        (&json!(cluster.key(1)), &json!(cluster.key(2)))
    );
    assert_eq!(verify(dir, &format!("name.proof --challenge {other}"))["code"], "wrong_challenge");

    // A commitment to stored content holds for the same bytes in a file, and the other way round.
    cluster.node(1).polity(&words("proof commit trial -o c")).ok();
    let answer = format!("proof possession trial.csv --commitment c --challenge {fresh} -o p");
    polity(dir, &words(&answer)).ok();
    assert_eq!(verify(dir, &format!("p --commitment c --challenge {fresh}"))["exit"], 0);
    let replayed = verify(dir, &format!("p --commitment c --challenge {other}"));
    assert_eq!(replayed["code"], "wrong_challenge");
    assert_eq!(verify(dir, "c --released trial.csv")["exit"], 0);
    fs::write(dir.join("better.csv"), "dose,effect\n5,0.9\n").unwrap();
    assert_eq!(verify(dir, "c --released better.csv")["code"], "wrong_data");

    prove(cluster.node(0), "log -o all.proof");
    let all = verify(dir, "all.proof");
    assert_eq!((&all["exit"], &all["first"]), (&json!(0), &json!(0)), "{all}");
    for (range, reason) in [("3..2", "ends before it begins"), ("99999..", "log ends with entry")] {
        let refused = cluster.node(0).polity(&["proof", "log", range, "-o", "none"]);
        assert!(refused.code == Some(125) && refused.err.contains(reason), "{refused:?}");
    }
    // Two voters are enough, and they sign the same digests.
    cluster.stop(0);
    prove(cluster.node(1), &format!("log 2..4 --challenge {fresh} -o part.proof"));
    let part = verify(dir, &format!("part.proof --challenge {fresh}"));
    assert_eq!(part["digests"], json!(all["digests"].as_array().unwrap()[2..=4]), "{part}");
    assert_eq!(part["signers"].as_array().unwrap().len(), 2);
}

#[test]
fn a_range_behind_a_snapshot_is_refused_and_an_open_one_begins_after_it() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let homes = found(dir, 1, 1, Params { rules: RULES, ..fast_blocks() });
    let config = "[cluster]\nsnapshot_entries = 8\nkeep_entries = 2\n";
    fs::write(homes[0].join("config.toml"), config).unwrap();
    let mut node = up_all(dir, &homes).remove(0);
    node.ready(1);
    let mut attempt = 0;
    let refused = until("a snapshot", || {
        attempt += 1;
        node.polity(&["node", "cordon"]).ok();
        node.polity(&["node", "uncordon"]).ok();
        let output = node.polity(&words(&format!("proof log 0.. -o {attempt}.proof")));
        (output.code != Some(0)).then_some(output)
    });
    assert!(refused.err.contains("a snapshot has replaced the entries before"), "{refused:?}");
    assert!(refused.err.contains("choose a range within"), "{refused:?}");
    prove(&node, "log -o rest.proof");
    let rest = verify(dir, "rest.proof");
    assert!(rest["exit"] == 0 && rest["first"].as_u64() > Some(0), "{rest}");
}
