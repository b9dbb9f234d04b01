//! Nodes that misbehave: jobs still end with right results, and exactly the liars are sanctioned.

use crate::test_network;

use api::{DisputeInfo, DisputeState, EvidenceInfo, SanctionInfo};
use identity::{PublicKey, SecretKey, Signed};
use links::{Links, Profile};
use protocol::{
    Cause, Job, Params, Right,
    draw::{Skip, SkipReason},
};
use std::{collections::BTreeSet, fs, path::Path};
use test_network::{
    Node, address_on, api_client::ApiClient, fast_blocks, found, found_listening, inputs, now,
    polity, program, until, up_all,
};

/// Jobs after which every liar must have met an honest node.
const JOBS: usize = 16;
/// Networks after which the draws have given one task to both colluding nodes, in all but one of a
/// billion runs. The first one is nearly always enough.
const NETWORKS: usize = 12;
/// Placement weights of zero: all replicas are drawn at random. Otherwise the speed of a node,
/// which depends on the others that start beside it, would decide whether it gets tasks.
const DRAWN: &str =
    "weights = { speed = 0, load = 0, history = 0, latency = 0, locality = 0, price = 0 }\n";

/// The key of an owner, as `test_network` founds it.
fn owner(n: u8) -> PublicKey {
    SecretKey::from_seed([n; 32]).public()
}

fn node(n: u8) -> PublicKey {
    SecretKey::from_seed([100 + n; 32]).public()
}

/// Parameters of a demonstration, which allow misbehaviour.
fn demonstration() -> Params {
    Params { demonstration: true, ..fast_blocks() }
}

/// The newest rules, without audits that could find a lie before the witnesses do.
fn unaudited() -> Params {
    Params { rules: protocol::RULES, audit_per_mille: 0, ..demonstration() }
}

/// Starts the nodes of five owners, the first four of them validators. The nodes in `liars`
/// misbehave.
fn start_with_liars(dir: &Path, params: Params, liars: &[(u8, &str)]) -> Vec<Node> {
    let homes = found(dir, 5, 4, params);
    for (n, home) in (1..).zip(&homes) {
        let how = liars.iter().find(|(liar, _)| *liar == n);
        let how = how.map(|(_, how)| format!("misbehave = \"{how}\"\n")).unwrap_or_default();
        fs::write(home.join("config.toml"), format!("{how}[work]\n{DRAWN}")).unwrap();
    }
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(5));
    nodes
}

fn misbehave(home: &Path, how: &str) {
    fs::write(home.join("config.toml"), format!("misbehave = \"{how}\"\n")).unwrap();
}

/// Runs a job over all inputs. Every result must be right, and the receipt must be valid.
fn sweep(dir: &Path, home: &Node, verify: &str, out: &str) {
    let run =
        ["run", "copy.wasm", "--fresh", "--each", "in/*.txt", "--arg", "{}", "--verify", verify];
    let result = home.polity(&[&run[..], &["-o", out]].concat());
    assert_eq!(result.code, Some(0), "{}\n{}\n{}", result.out, result.err, home.log());
    for input in fs::read_dir(dir.join("in")).unwrap() {
        let input = input.unwrap();
        let output = dir.join(out).join(input.file_name());
        assert_eq!(fs::read(&output).unwrap(), fs::read(input.path()).unwrap(), "{output:?}");
    }
    polity(dir, &["verify", out, "--genesis", "genesis.polity"]).ok();
}

fn sanctions(home: &Node) -> Vec<SanctionInfo> {
    serde_json::from_value(home.polity(&["ledger", "sanctions", "--json"]).ok().json()).unwrap()
}

fn evidence(home: &Node) -> Vec<EvidenceInfo> {
    serde_json::from_value(home.polity(&["ledger", "evidence", "--json"]).ok().json()).unwrap()
}

fn disputes(home: &Node) -> Vec<DisputeInfo> {
    serde_json::from_value(home.polity(&["ledger", "disputes", "--json"]).ok().json()).unwrap()
}

fn sanctioned_owners(home: &Node, right: Right) -> BTreeSet<PublicKey> {
    let lost = sanctions(home).into_iter().filter(|info| info.sanction.right == right);
    lost.map(|info| info.sanction.owner).collect()
}

/// All disputes, once none is open: audits of final tasks may open further ones.
fn all_decided(home: &Node) -> Vec<DisputeInfo> {
    let is_open = |info: &DisputeInfo| {
        matches!(info.state, DisputeState::Open { .. } | DisputeState::Filed { .. })
    };
    until("all disputes to be decided", || {
        let disputes = disputes(home);
        (!disputes.iter().any(is_open)).then_some(disputes)
    })
}

/// Runs jobs until all these owners are sanctioned, and no dispute is open. No other owner may be
/// sanctioned.
fn sweep_until_sanctioned(dir: &Path, home: &Node, verify: &str, liars: &[u8]) {
    let liars: BTreeSet<_> = liars.iter().map(|n| owner(*n)).collect();
    for round in 0..JOBS {
        sweep(dir, home, verify, &format!("out-{round}"));
        all_decided(home);
        let sanctioned_owners = sanctioned_owners(home, Right::Execute);
        assert!(sanctioned_owners.is_subset(&liars), "{:?}", sanctions(home));
        if sanctioned_owners == liars {
            return;
        }
    }
    panic!("{:?}\n{:?}\n{}", sanctions(home), disputes(home), home.log());
}

/// Checks that the evidence is against exactly these nodes, and that its files verify.
fn check_evidence(dir: &Path, home: &Node, liars: &[u8]) {
    let guilty: BTreeSet<_> = liars.iter().map(|n| node(*n)).collect();
    let all = evidence(home);
    let accused: BTreeSet<_> = all.iter().map(|info| info.finding.node).collect();
    assert_eq!(accused, guilty, "{all:?}");
    for liar in &guilty {
        let info = all.iter().find(|info| info.finding.node == *liar).unwrap();
        let file = format!("{liar}.polity");
        home.polity(&["ledger", "evidence", &info.id.to_string(), "-o", &file]).ok();
        let verify = ["verify", &file, "--genesis", "genesis.polity", "--json"];
        let output = polity(dir, &verify).ok().json();
        let sanctioned_owners = output["accused"].as_array().unwrap();
        assert!(sanctioned_owners.iter().any(|one| one["node"] == liar.to_string()), "{output}");
        if matches!(info.finding.cause, Cause::Refuted { .. }) {
            let rerun = ["--rerun", "--program", "copy.wasm", "--inputs", "in"];
            polity(dir, &[&verify[..], &rerun].concat()).ok();
        }
    }
}

#[test]
fn wrong_and_copied_outcomes_are_refuted_by_a_verdict() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 30);
    let params = Params { rules: protocol::RULES, ..demonstration() };
    let nodes = start_with_liars(dir, params, &[(4, "wrong-result"), (5, "copied")]);
    sweep_until_sanctioned(dir, &nodes[0], "2of3", &[4, 5]);
    check_evidence(dir, &nodes[0], &[4, 5]);
    check_sanction_is_explained(&nodes[0], &nodes[3]);
}

fn check_sanction_is_explained(home: &Node, liar: &Node) {
    let info = until("the sanction", || {
        sanctions(liar).into_iter().find(|info| info.sanction.owner == owner(4))
    });
    let end = client::text::format_time(info.sanction.until);
    for (node, name) in [(home, "owner 4"), (liar, "owner 4 (you)")] {
        let status = node.polity(&["status"]).ok().out;
        assert!(status.contains(&format!("{name} gets no tasks until {end}")), "{status}");
    }
    let status = liar.polity(&["status", "--json"]).ok().json();
    assert_eq!(status["sanctions"][0], serde_json::to_value(info).unwrap());

    let advice = || home.polity(&["trust", "describe", "owner 4"]).ok().err;
    until("the quarantine", || advice().contains(&format!("lasts until {end}")).then_some(()));
    assert!(!advice().contains("unblock"));
    home.polity(&["trust", "block", "owner 4"]).ok();
    assert!(advice().contains("To work with it from then on: "));
}

#[test]
fn a_sweep_ends_without_a_sanction_while_every_node_loses_messages() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 150);
    let nodes = start_with_liars(dir, demonstration(), &[1, 2, 3, 4, 5].map(|n| (n, "lossy")));
    sweep(dir, &nodes[0], "2of3", "out");
    assert!(sanctions(&nodes[0]).is_empty() && disputes(&nodes[0]).is_empty());
}

#[test]
fn two_commitments_or_a_false_reveal_are_evidence_by_themselves() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 20);
    let liars = [(4, "two-commitments"), (5, "unopened-reveal")];
    let nodes = start_with_liars(dir, demonstration(), &liars);
    sweep_until_sanctioned(dir, &nodes[1], "2of3", &[4, 5]);
    check_evidence(dir, &nodes[1], &[4, 5]);
    let causes: Vec<_> = evidence(&nodes[1]).into_iter().map(|info| info.finding).collect();
    let has_evidence = |n: u8, what: fn(&Cause) -> bool| {
        causes.iter().any(|finding| finding.node == node(n) && what(&finding.cause))
    };
    assert!(has_evidence(4, |cause| matches!(cause, Cause::Commits { .. })), "{causes:?}");
    assert!(has_evidence(5, |cause| matches!(cause, Cause::Opening { .. })), "{causes:?}");
}

#[test]
fn two_colluding_nodes_are_refuted_and_the_honest_one_is_not() {
    let have_met = (0..NETWORKS).any(|_| refute_colluding_nodes() > 0);
    assert!(have_met, "the colluding nodes never had the same task");
}

/// Returns the number of disputes in which both took part.
fn refute_colluding_nodes() -> usize {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 60);
    let params = Params { audit_per_mille: 1000, ..demonstration() };
    let nodes = start_with_liars(dir, params, &[(4, "colluding"), (5, "colluding")]);
    sweep_until_sanctioned(dir, &nodes[0], "2of3", &[4, 5]);
    check_evidence(dir, &nodes[0], &[4, 5]);
    // In every dispute the colluding nodes are refuted, both if both took part.
    let both = BTreeSet::from([node(4), node(5)]);
    let mut outvoted = 0;
    for dispute in all_decided(&nodes[0]) {
        let DisputeState::Decided { refuted, .. } = &dispute.state else {
            panic!("{dispute:?}");
        };
        let refuted: BTreeSet<_> = refuted.iter().copied().collect();
        let claimed = dispute.claims.iter().map(|claim| claim.node).collect::<BTreeSet<_>>();
        let guilty = claimed.intersection(&both).copied().collect::<BTreeSet<_>>();
        assert!(refuted.is_superset(&guilty) && refuted.is_subset(&both), "{dispute:?}");
        outvoted += usize::from(guilty == both);
    }
    outvoted
}

#[test]
fn audits_find_a_liar_whose_outcomes_are_not_compared_and_a_slow_node_is_not_punished() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 12);
    let params = Params { audit_per_mille: 1000, ..demonstration() };
    let nodes = start_with_liars(dir, params, &[(4, "slow"), (5, "selective")]);
    sweep_until_sanctioned(dir, &nodes[0], "single", &[5]);
    check_evidence(dir, &nodes[0], &[5]);
}

#[test]
fn a_false_accuser_loses_its_right_to_dispute_and_a_silent_node_is_only_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    // With this many tasks, the draws miss an owner less than once in a billion runs.
    inputs(dir, 42);
    let homes = found(dir, 5, 4, demonstration());
    misbehave(&homes[3], "false-accuser");
    misbehave(&homes[4], "silent");
    // A silent node delays a job by one lease; the default lease is longer.
    let short_lease = format!("[work]\nlease_ms = 500\n{DRAWN}");
    fs::write(homes[0].join("config.toml"), short_lease).unwrap();
    let mut nodes = up_all(dir, &homes[..4]);
    nodes.iter_mut().for_each(|node| node.ready(4));
    // The first job stores program and inputs at the home; the second one has a short time limit.
    sweep(dir, &nodes[0], "2of3", "before");
    nodes.extend(up_all(dir, &homes[4..]));
    nodes.iter_mut().for_each(|node| node.ready(5));
    let api_client = ApiClient::of(&homes[0]);
    let first = api_client.receipt(api_client.jobs()[0].job).body.order.payload;
    let mut limits = first.limits;
    limits.wall_ms = 1_000;
    let issued = now();
    let expires = issued.after_ms(600_000);
    let nonce = identity::Digest([1; 32]);
    let job = Job { limits, issued, expires, nonce, ..first };
    let (id, network) = (job.id(), job.network);
    api_client.submit(Signed::new(job, network, &SecretKey::from_seed([1; 32])));
    until("the job of the silent node to end", || {
        let all = api_client.jobs();
        let job = all.iter().find(|job| job.job == id)?;
        (job.state == api::JobState::Finished).then_some(())
    });
    nodes[0].polity(&["job", "get", &id.to_string(), "-o", "fetched"]).ok();
    for n in 0..42 {
        let input = fs::read(dir.join(format!("in/{n}.txt"))).unwrap();
        assert_eq!(fs::read(dir.join(format!("fetched/{n}.txt"))).unwrap(), input, "{n}");
    }
    polity(dir, &["verify", "fetched", "--genesis", "genesis.polity"]).ok();
    let parts = api_client.receipt(id).body.parts;
    let mut passed_over = parts.iter().flat_map(|part| &part.agreements.tasks);
    let silent = Skip { node: node(5), reason: SkipReason::Lost };
    assert!(
        passed_over.any(|task| task.skipped.contains(&silent)),
        "the silent node was not skipped"
    );

    until("the false accuser to lose its right", || {
        (!sanctions(&nodes[1]).is_empty()).then_some(())
    });
    assert_eq!(sanctioned_owners(&nodes[1], Right::Dispute), BTreeSet::from([owner(4)]));
    assert!(sanctioned_owners(&nodes[1], Right::Execute).is_empty(), "{:?}", sanctions(&nodes[1]));
    assert!(evidence(&nodes[1]).is_empty(), "{:?}", evidence(&nodes[1]));
}

#[test]
fn a_node_misbehaves_only_in_a_demonstration() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let homes = found(dir, 1, 1, fast_blocks());
    misbehave(&homes[0], "wrong-result");
    let output = up_all(dir, &homes).remove(0).expect_start_failure();
    assert!(output.contains("demonstration") && output.contains("config.toml"), "{output}");
    misbehave(&homes[0], "wrong-results");
    let output = up_all(dir, &homes).remove(0).expect_start_failure();
    assert!(output.contains("wrong-results"), "{output}");
}

#[test]
fn a_faulty_validator_stops_no_job_and_a_cheating_home_harms_only_its_own() {
    let pairs =
        [("forfeiter", Some("two-sets")), ("spoiler", Some("withholding")), ("censor", None)];
    for (how, as_home) in pairs {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        program(dir);
        inputs(dir, 4);
        let mut liars = vec![(4, how)];
        liars.extend(as_home.map(|how| (5, how)));
        let nodes = start_with_liars(dir, demonstration(), &liars);
        if as_home.is_some() {
            // The job of the misbehaving home ends too, with the tasks that were agreed on before
            // it expired.
            let run = "run copy.wasm --fresh --each in/*.txt --arg {} --timeout 5s --verify 2of2";
            let output = nodes[4].run(&format!("{run} -o cheated"));
            assert!(output.code.is_some(), "{}", output.err);
        }
        // The censored owner is among these three.
        for (n, home) in nodes.iter().enumerate().take(3) {
            sweep(dir, home, "2of2", &format!("out-{n}"));
        }
        assert!(sanctions(&nodes[0]).is_empty(), "{how}: {:?}", sanctions(&nodes[0]));
        assert!(evidence(&nodes[0]).is_empty(), "{how}");
        assert!(disputes(&nodes[0]).is_empty(), "{how}: {:?}", disputes(&nodes[0]));
    }
}

/// Starts a network whose validators repeat no task. Node 4 falsifies stdout. Also returns a
/// command that runs all inputs.
fn start_without_verdicts(dir: &Path) -> (Vec<Node>, &'static str) {
    program(dir);
    let params =
        Params { rules: protocol::RULES, verdict_fuel: 1, audit_per_mille: 0, ..demonstration() };
    let nodes = start_with_liars(dir, params, &[(4, "wrong-result")]);
    (nodes, "run copy.wasm --each in/*.txt --arg {} --verify 2of2 -o out")
}

#[test]
fn a_liar_on_a_task_above_verdict_fuel_is_outvoted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (nodes, run) = start_without_verdicts(dir);
    // The draw misses the liar for all of them once in two billion runs.
    inputs(dir, 42);
    let printed = nodes[0].run(run).ok().err;
    assert!(printed.contains(&format!("outvoted: …{}", node(4).short())), "{printed}");
    let verify = ["verify", "out", "--genesis", "genesis.polity"];
    let rerun = ["--rerun", "--program", "copy.wasm", "--inputs", "in"];
    polity(dir, &[&verify[..], &rerun].concat()).ok();
    assert!(sanctions(&nodes[0]).is_empty());
}

#[test]
fn both_outcomes_of_a_contested_task_survive_garbage_collection() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (nodes, run) = start_without_verdicts(dir);
    inputs(dir, 1);
    // These options keep the other owners out, so there is no majority.
    let owners = format!("--owner {} --owner {}", owner(1), owner(4));
    let summary = nodes[0].run(&format!("{run} {owners} --json")).json();
    assert_eq!(summary["tasks"][0]["why"], "undecided");
    let sides = summary["contests"][0]["sides"].as_array().unwrap();
    let fetch = |side: &serde_json::Value| {
        let outcome: protocol::Outcome = serde_json::from_value(side["outcome"].clone()).unwrap();
        nodes[0].run(&format!("get {} -o -", outcome.stdout)).ok().out
    };
    let files: BTreeSet<_> = sides.iter().map(fetch).collect();
    assert_eq!(files.len(), 2);
    for running in &nodes {
        running.run("storage gc --grace 0s").ok();
    }
    assert_eq!(sides.iter().map(fetch).collect::<BTreeSet<_>>(), files);
}

/// Without audits, only witnesses can find a lie on which the executors agree.
fn start_unaudited(dir: &Path, liars: &[(u8, &str)]) -> Vec<Node> {
    program(dir);
    inputs(dir, 6);
    start_with_liars(dir, unaudited(), liars)
}

fn run_on(home: &Node, owners: &[u8], options: &str) -> test_network::CommandOutput {
    let owners: Vec<_> = owners.iter().map(|n| format!("--owner {}", owner(*n))).collect();
    let owners = owners.join(" ");
    home.run(&format!("run copy.wasm --each in/*.txt --arg {{}} --verify 2of2 {owners} {options}"))
}

fn verdict_on(dir: &Path, results: &str) -> serde_json::Value {
    let verified = polity(dir, &["verify", results, "--genesis", "genesis.polity", "--json"]);
    verified.json()["verdict"].clone()
}

#[test]
fn witnesses_catch_a_colluding_pair() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 6);
    let links = Links::new(&Profile::Near.links(4), 1).unwrap();
    let mut addresses: Vec<_> = (0..4).map(|host| vec![address_on(&links, host)]).collect();
    // The pair shares a machine.
    addresses.push(vec![address_on(&links, 3).replace("4870", "4871")]);
    let homes = found_listening(dir, &addresses, 4, unaudited());
    homes[3..].iter().for_each(|home| misbehave(home, "colluding"));
    let genesis = dir.join("genesis.polity");
    let args = ["--genesis", genesis.to_str().unwrap()];
    let start = |n: usize| {
        let host = test_network::namespace::CommandPrefix::default()
            .followed_by(&links.host(n.min(3)).prefix());
        Node::up_with(&host, &homes[n], &args, None)
    };
    let mut nodes: Vec<_> = (0..5).map(start).collect();
    nodes.iter_mut().for_each(|node| node.ready(5));

    run_on(&nodes[0], &[4, 5], "-o out").ok();
    assert_eq!(verdict_on(dir, "out"), "agreed");
    run_on(&nodes[0], &[2, 3], "--fresh -o apart").ok();
    for (results, is_shared) in [("out", true), ("apart", false)] {
        let report =
            polity(dir, &["verify", results, "--genesis", "genesis.polity", "--json"]).ok();
        let job = report.json()["job"].as_str().unwrap().to_owned();
        let explained = nodes[0].run(&format!("job explain {job} --json")).ok().out;
        assert_eq!(explained.contains("shared an address"), is_shared, "{explained}");
        assert_eq!(report.json()["colocated"].as_array().unwrap().len(), usize::from(is_shared));
    }

    let caught = nodes[0].run("witness out --json");
    assert_eq!(caught.code, Some(123), "{caught:?}");
    assert_eq!(caught.json()["disputes"], 1, "{caught:?}");
    assert!(caught.err.contains("disagrees with owner 4") && caught.err.contains("owner 5"));
    assert_eq!(verdict_on(dir, "out"), "failed");
    all_decided(&nodes[0]);
    assert_eq!(sanctioned_owners(&nodes[0], Right::Execute), BTreeSet::from([owner(4), owner(5)]));
}

#[test]
fn witnesses_outvote_a_liar_once_an_absent_owner_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut nodes = start_unaudited(dir, &[(4, "wrong-result")]);
    run_on(&nodes[0], &[1, 2], "-o out").ok();
    // The liar asks for the witnesses, because a node prefers its own owner.
    let liar = nodes.remove(3);
    let absent = nodes.remove(2).stop();
    let waited = liar.run("witness out --timeout 3s");
    assert_eq!(waited.code, Some(124), "{waited:?}");

    let mut back = up_all(dir, &[absent]);
    back[0].ready(5);
    let summary = liar.run("witness out --json").ok().json();
    assert_eq!(summary["dissent"][0]["witness"][0], "owner 4", "{summary}");
    assert_eq!(verdict_on(dir, "out"), "witnessed");
    assert!(disputes(&liar).is_empty());

    let again = "run copy.wasm --each in/*.txt --arg {} --verify single --dry-run --json";
    assert_eq!(liar.run(again).ok().json()["known"], 0, "a witness's result is in the cache");
    assert_eq!(nodes[0].run("witness out --json").ok().json()["disputes"], 1);
    all_decided(&nodes[0]);
    assert_eq!(sanctioned_owners(&nodes[0], Right::Execute), BTreeSet::from([owner(4)]));
}

#[test]
fn witnesses_repeat_known_results_and_keep_to_the_circle_of_a_private_job() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let nodes = start_unaudited(dir, &[]);
    run_on(&nodes[0], &[1, 2], "-o first").ok();
    let refused = nodes[0].run("publish first -o paper --price 1000 --budget 0.000001 --yes");
    assert!(
        refused.err.contains("give --budget") && !refused.err.contains("Asking"),
        "{refused:?}"
    );
    let refused = nodes[0].run("witness first --price 1000 --budget 0.000001");
    assert!(refused.code == Some(125) && !refused.err.contains("Asking"), "{refused:?}");
    let needed = refused.err.split_whitespace().next_back().unwrap();
    nodes[0].run(&format!("witness first --price 1000 --budget {needed}")).ok();
    fs::write(dir.join("in/more.txt"), "more").unwrap();
    let run = run_on(&nodes[0], &[1, 2], "-o out --witness --json").ok().json();
    assert_eq!(run["known"], 6, "{run}");
    assert_eq!(nodes[0].run("job describe last --json").ok().json()["summary"]["job"], run["job"]);
    assert_eq!(verdict_on(dir, "out"), "witnessed");
    assert!(!nodes[0].run("witness out").ok().err.contains("Asking"));

    let closed = run_on(&nodes[0], &[2], "--private -o closed --witness");
    assert!(closed.code == Some(121) && closed.err.contains("too few validators"), "{closed:?}");
    assert!(!dir.join("closed").exists(), "the job ran before the refusal");
    // Another run replaces the results together with their witnesses.
    run_on(&nodes[0], &[2, 3], "--private --seed a -o out --witness").ok();
    assert_eq!(verdict_on(dir, "out"), "witnessed");
    publishing_asks_only_for_the_needed_witnesses(&nodes[0], dir);
}

fn publishing_asks_only_for_the_needed_witnesses(home: &Node, dir: &Path) {
    // Equal outputs of other runs would count as earlier steps.
    for earlier in ["first", "out"] {
        fs::remove_dir_all(dir.join(earlier)).unwrap();
    }
    run_on(home, &[1, 2, 3], "--private --seed b -o late").ok();
    let publish = "publish late/1.txt -o paper --price 1000 --yes --json";
    let closed = home.run(publish);
    assert!(closed.code == Some(125) && closed.err.contains("--disclose"), "{closed:?}");
    let publish = format!("{publish} --disclose late/1.txt");
    let listed = home.run(&format!("{publish} --dry-run")).ok().json();
    assert_eq!(listed["witnesses"]["tasks"], 1, "{listed}");
    assert!(!dir.join("late/witnesses.polity").exists());

    let published = home.run(&publish).ok().json();
    assert_eq!(published["files"]["in/2.txt"]["withheld"], "private", "{published}");
    let has = |path: &str| dir.join("paper/study").join(path).exists();
    assert!(has("late/1.txt") && !has("late/2.txt") && !has("in/2.txt"));
    assert_eq!(verdict_on(dir, "paper"), "witnessed");
    assert_eq!(verdict_on(dir, "late"), "agreed");
}
