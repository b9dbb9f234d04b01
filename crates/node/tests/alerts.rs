//! The alert rules in `packaging/prometheus`, and the metrics that they need.

use crate::test_network::{
    CommandOutput,
    api_client::{self, ApiClient},
    crate_dir, found, program, until, up_all,
};
use api::{buckets::BucketChange, request::list::ChangeBucket};
use protocol::{Params, RULES};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

const FLOW: &str = "[source.lines]\nfrom = 'ward.csv'\n[sink.copy]\nin = 'lines'\nto = 'out.txt'\n";

fn rules_dir() -> PathBuf {
    crate_dir().join("../../packaging/prometheus")
}

fn rules() -> String {
    fs::read_to_string(rules_dir().join("polity.rules.yml")).unwrap()
}

fn promtool(configure: impl FnOnce(&mut Command) -> &mut Command) -> CommandOutput {
    let output = configure(&mut Command::new("promtool")).output();
    output.expect("promtool is missing; Debian has it in the package prometheus").into()
}

fn scrape(data: &Path) -> String {
    api_client::metrics(data).split_once("\r\n\r\n").unwrap().1.into()
}

/// Each metric in the rules, with the label that a rule asks for or an empty text.
fn selectors(rules: &str) -> Vec<(&str, &str)> {
    let mut all = Vec::new();
    for (start, _) in rules.match_indices("polity_") {
        let rest = &rules[start..];
        let (name, rest) =
            rest.split_at(rest.find(|c: char| !c.is_ascii_lowercase() && c != '_').unwrap());
        let label = rest.strip_prefix('{').and_then(|rest| rest.split('}').next());
        all.push((name, label.filter(|label| !label.contains("=~")).unwrap_or_default()));
    }
    all
}

#[test]
fn promtool_passes_a_unit_test_of_every_alert() {
    let (rules, dir) = (rules(), rules_dir());
    let tests = fs::read_to_string(dir.join("polity.test.yml")).unwrap();
    for alert in rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(tests.contains(&format!("alertname: {alert}\n")), "{alert} has no test");
    }
    promtool(|it| it.args(["test", "rules", "polity.test.yml"]).current_dir(&dir)).ok();
}

#[test]
fn a_node_exports_every_metric_of_the_rules_also_without_a_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let homes = found(dir, 2, 2, Params { rules: RULES, ..Params::default() });
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(2));
    let (other, node) = (nodes.pop().unwrap(), nodes.pop().unwrap());

    // Most parts have metrics only while they are in use.
    program(dir);
    fs::create_dir(dir.join("cold")).unwrap();
    fs::write(dir.join("flow.toml"), FLOW).unwrap();
    let table = dir.join("ward.csv");
    fs::write(&table, "age,sex\n40,F\n50,M\n").unwrap();
    other.polity(&["account", "credit", "owner 1", "100"]).ok();
    node.polity(&["account", "credit", "owner 2", "100"]).ok();
    let table = table.to_str().unwrap();
    node.polity(&["dataset", "add", "ward", table, "--epsilon-budget=1", "--allow=owner 2"]).ok();
    let (bucket, change) = ("results".into(), BucketChange::Create);
    let create = ChangeBucket { bucket, change, data: Default::default() };
    ApiClient::of(&node.data).call(create).unwrap();
    for line in [
        "service run copy.wasm --detach",
        "stream run flow.toml --name copy --detach",
        "snapshot schedule ward ward.csv --at 02:00",
        "storage tier add cold ./cold --key-file cold.key",
        "storage tier list",
        "kv create run/",
        "kv set run/limit 0.7",
        "key recovery",
        "key rotate --every 90d",
    ] {
        node.polity(&line.split(' ').collect::<Vec<_>>()).ok();
    }
    let rules = rules();
    let missing_in = |metrics: &str| {
        let mut missing = selectors(&rules);
        missing.retain(|&(name, label)| {
            let has_name = |line: &&str| line.split([' ', '{']).next() == Some(name);
            !metrics.lines().filter(has_name).any(|line| line.contains(label))
        });
        missing
    };
    let healthy = until("all metrics of the rules", || {
        let metrics = scrape(&node.data);
        let missing = missing_in(&metrics);
        eprintln!("missing: {missing:?}");
        missing.is_empty().then_some(metrics)
    });
    for line in [
        "polity_validators_connected 2",
        "polity_validators_needed 2",
        "polity_cluster_has_leader 1",
        "polity_devices{kind=\"node\",state=\"online\"} 1",
        "polity_service_instances_wanted{service=\"copy\"} 1",
        "polity_snapshot_schedule_failing{snapshot=\"ward\"} 0",
        "polity_account_credits_received{state=\"available\"} 1",
        "polity_key_rotation_failing 0",
    ] {
        assert!(healthy.lines().any(|it| it == line), "{line} in\n{healthy}");
    }
    fs::write(dir.join("metrics"), healthy).unwrap();
    let metrics = File::open(dir.join("metrics")).unwrap();
    promtool(|it| it.args(["check", "metrics"]).stdin(metrics)).ok();

    other.kill();
    let without_quorum = until("the loss of a validator to show", || {
        Some(scrape(&node.data)).filter(|it| it.contains("\npolity_validators_connected 1\n"))
    });
    let missing = missing_in(&without_quorum);
    assert!(missing.is_empty(), "{missing:?}");
}
