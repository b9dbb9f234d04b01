//! Jobs that ask for measured boot, through enrolment and a kernel update. The TPMs are `swtpm`.

#[path = "../../../products/trust/tpm/tests/swtpm/software_tpm.rs"]
pub(crate) mod software_tpm;

use super::{join, key, verify};
use crate::test_network::{
    Node, api_client::ApiClient, assert_refused, found, inputs, namespace::CommandPrefix, program,
    until, up_all,
};
use protocol::{Params, RULES};
use serde_json::Value;
use software_tpm::SoftwareTpm;
use std::{collections::BTreeSet, fs};

/// Runs a job with measured boot, and gives the nodes that got a replica.
fn executors(home: &Node, verification: &str, out: &str) -> BTreeSet<String> {
    let run = "run copy.wasm --each in/*.txt --arg {} --measured-boot --timeout 60s --json";
    let report = home.run(&format!("{run} --verify {verification} -o {out}")).ok().json();
    verify(home.data.parent().unwrap(), out);
    let job = ApiClient::of(&home.data).job(report["job"].as_str().unwrap().parse().unwrap());
    job.tasks.iter().flat_map(|task| &task.replicas).map(|it| it.node.to_string()).collect()
}

fn level(home: &Node, node: &str) -> Value {
    let owner = home.run(&format!("trust describe {node} --json")).ok().json();
    let found = owner["nodes"].as_array().unwrap().iter().find(|it| it["node"] == node);
    found.unwrap()["judgement"]["level"].clone()
}

#[test]
fn a_job_runs_only_on_nodes_that_show_the_pinned_values() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let tpms = [Some(dir), None].map(SoftwareTpm::start);
    // The home has no TPM, and the last two nodes share one.
    let homes = found(dir, 4, 1, Params { rules: RULES, ..Params::default() });
    for (home, tpm) in homes[1..].iter().zip([0, 1, 1]) {
        fs::write(home.join("config.toml"), format!("tpm.tcti = '{}'", tpms[tpm].tcti())).unwrap();
    }
    program(dir);
    inputs(dir, 8);
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));
    let [own, steady, updated, twin] = [0, 1, 2, 3].map(|at| key(&nodes[at]));
    let (twin_node, home) = (nodes.remove(3), &nodes[0]);
    let boot = |line: String| home.run(&format!("trust boot {line}"));
    let shown = nodes[2].run("trust boot show --json").ok().json();
    let fingerprint = format!("--fingerprint {}", shown["fingerprint"].as_str().unwrap());

    boot(format!("enrol {steady} --maker issuer.pem")).ok();
    boot(format!("enrol {updated} {fingerprint}")).ok();
    for (line, reason) in [
        (format!("enrol {own} {fingerprint}"), "[tpm]"),
        (format!("enrol {steady} {fingerprint}"), "another fingerprint"),
        (format!("enrol {twin} {fingerprint}"), "already enrolled for"),
        (format!("enrol {twin} --maker issuer.pem"), "is missing"),
        (format!("enrol {twin} --maker issuer.key"), "no certificate"),
        (format!("enrol {twin}"), "needs the TPM's fingerprint"),
        (format!("pin {twin} --yes"), "not enrolled"),
        (format!("pin {steady} --pcrs 4=abc --yes"), "hexadecimal"),
    ] {
        assert_refused(boot(line), reason);
    }
    let both = BTreeSet::from([steady.clone(), updated.clone()]);
    for node in &both {
        assert_eq!(boot(format!("pin {node} --yes --json")).ok().json()["state"], "passed");
    }
    assert_eq!(executors(home, "2of2", "before"), both);

    tpms[0].measure(1);
    tpms[1].measure(4);
    assert_eq!(executors(home, "single", "after"), BTreeSet::from([steady.clone()]));
    until("the observation", || (level(home, &updated) == "observed").then_some(()));
    let told = boot("list".into()).ok().err;
    assert!(told.contains("PCR 4 (boot loader and kernel) changed"), "{told}");

    // Another machine of the cluster knows the enrolment, and accepts the update for all.
    let second = join(home, &["invite", "--mine"], "second");
    let pinned = until("the enrolment", || {
        Some(second.run(&format!("trust boot pin {updated} --yes"))).filter(|it| it.code == Some(0))
    });
    assert_eq!(pinned.err.matches("CHANGED").count(), 1, "{pinned:?}");
    until("the release", || (level(home, &updated) != "observed").then_some(()));
    assert_eq!(executors(home, "2of2", "accepted"), both);
    boot(format!("remove {steady}")).ok();
    assert_eq!(executors(home, "single", "removed"), BTreeSet::from([updated]));

    let without_tools = CommandPrefix::default().with("PATH", dir.to_str().unwrap());
    let mut twin_node = Node::up_with(&without_tools, &twin_node.stop(), &[], None);
    until("the node to answer", || twin_node.status());
    assert_refused(twin_node.run("trust boot show"), "tpm2-tools is not installed");
}
