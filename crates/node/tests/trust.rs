//! Levels, opinions and blocks, as an owner sees and changes them with `polity trust`.

use crate::{
    access::tokens::{allowed_rates, reading_tokens, send},
    long_lived::join,
    test_network::{
        ENDLESS, NOTHING, Node,
        api_client::{ApiClient, metrics},
        fast_blocks, found, inputs, polity, program, until, up_all,
    },
};
use api::{
    Code, ProtectedObjectInfo,
    request::list::{GetBlock, GetOwnerTrust, ListRuns},
};
use identity::{PublicKey, SecretKey, Signed};
use protocol::{
    Job, JobEvent, JobId, Params, RULES, Receipt,
    draw::{Skip, SkipReason},
    trust::{Level, LevelReason, OwnerAssessment},
};
use std::{fs, path::Path};

/// Every replica is drawn, so that each node gets its share. Levels end within two seconds.
const CONFIG: &str = "\
[work]
weights = { speed = 0, load = 0, history = 0, latency = 0, locality = 0, price = 0 }
[trust]
quarantine_ms = [1500]
observation_ms = 300
half_life_ms = 500
";

/// The settings of owner 3, who observes a liar for days instead of banning it.
const LENIENT: &str = "[trust]\nquarantine_ms = [0]\nban_strikes = 9";

fn key(seed: u8) -> PublicKey {
    SecretKey::from_seed([seed; 32]).public()
}

/// Starts four validators. `fourth` is added to the settings of the last one.
fn start(dir: &Path, fourth: &str) -> Vec<Node> {
    program(dir);
    let params = Params {
        demonstration: true,
        sanctions_ms: vec![500],
        audit_per_mille: 0,
        rules: RULES,
        leader_timeout_ms: 1_000,
        ..fast_blocks()
    };
    let homes = found(dir, 4, 4, params);
    for (home, first) in homes.iter().zip(["", "", "", fourth]) {
        fs::write(home.join("config.toml"), format!("{first}\n{CONFIG}")).unwrap();
    }
    fs::write(homes[2].join("config.toml"), LENIENT).unwrap();
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));
    nodes
}

fn assess(judge: &Node, owner: u8) -> OwnerAssessment {
    ApiClient::of(&judge.data).call(GetOwnerTrust { owner: key(owner) }).unwrap()
}

fn until_level(judge: &Node, owner: u8, level: Level) {
    until(&format!("the level {level}"), || {
        (assess(judge, owner).status.level == level).then_some(())
    });
}

/// Runs a job over all inputs, verifies its receipt, and returns the skips in it.
fn sweep(dir: &Path, home: &Node) -> Vec<Skip> {
    let out = tempfile::tempdir_in(dir).unwrap();
    let path = out.path().to_str().unwrap();
    let run = ["run", "copy.wasm", "--fresh", "--each", "in/*.txt", "--arg", "{}", "-o", path];
    home.polity(&[&run[..], &["--verify", "2of3"]].concat()).ok();
    polity(dir, &["verify", path, "--genesis", "genesis.polity"]).ok();
    let receipt = Receipt::decode(&fs::read(out.path().join("receipt.polity")).unwrap()).unwrap();
    let tasks = receipt.body.parts.iter().flat_map(|part| &part.agreements.tasks);
    tasks.flat_map(|task| task.skipped.clone()).collect()
}

/// The tasks that the node of `owner` has completed for `home`, and those that it has failed.
fn tasks_of(home: &Node, owner: u8) -> (u64, u64) {
    let work = assess(home, owner).nodes.into_iter().flat_map(|node| node.work);
    work.filter(|it| it.kind == protocol::trust::WorkKind::Jobs)
        .fold((0, 0), |(completed, failed), it| (completed + it.completed, failed + it.failed))
}

/// Checks the output of a command, whatever its line breaks, and returns its exit code.
#[track_caller]
fn says(node: &Node, args: &[&str], parts: &[&str]) -> Option<i32> {
    let output = node.polity(args);
    let all = output.out + &output.err;
    println!("polity {args:?}\n{all}");
    let words = all.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(words.contains(part), "'{part}' is missing");
    }
    output.code
}

fn restart(node: Node) -> Node {
    let mut node = Node::up(&node.kill(), &[], None);
    node.ready(2);
    node
}

#[test]
fn a_liar_is_quarantined_observed_released_and_banned_and_each_step_is_explained() {
    use Level::{Banned, Observed, Quarantined, Released};
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    inputs(dir, 1);
    let mut nodes = start(dir, "misbehave = 'wrong-result'");
    let rates = |node: &Node, owner| allowed_rates(node, SecretKey::from_seed([owner; 32]));
    assert_eq!(rates(&nodes[2], 4), [1_000; 2]);
    for (strike, level) in [(1, Released), (2, Released), (3, Banned)] {
        until("a strike", || {
            sweep(dir, &nodes[0]);
            (assess(&nodes[0], 4).strikes == strike).then_some(())
        });
        until_level(&nodes[0], 4, level);
    }
    until_level(&nodes[2], 4, Observed);
    assert_eq!([4, 2].map(|owner| rates(&nodes[2], owner)), [[250; 2], [1_000; 2]]);
    // Metrics update nothing, so this node has followed the ledger by itself.
    until("the ban on another node", || {
        metrics(&nodes[1].data).contains("polity_trust_owners{level=\"banned\"} 1").then_some(())
    });
    let home = restart(nodes.remove(0));
    let levels: Vec<_> = assess(&home, 4).history.iter().map(|it| it.status.level).collect();
    assert_eq!(levels, [Quarantined, Observed, Released, Quarantined, Observed, Released, Banned]);
    assert!((1..4).all(|honest| assess(&home, honest).history.is_empty()));
    let proofs = home.polity(&["ledger", "evidence", "--json"]).ok().json();
    let proof = format!("evidence {}", client::text::short_id(proofs[0]["id"].as_str().unwrap()));
    let steps = [
        "quarantined strike 1: node",
        "a verdict refutes",
        &proof,
        "observed on probation after strike 1",
        "released its probation after strike 2 is over",
        "banned strike 3: node",
    ];
    says(&home, &["trust", "describe", "owner 4"], &steps);
    says(&home, &["top", "--once"], &["owner 4 banned"]);
    says(&home, &["doctor"], &["Other owners: 1 banned."]);

    check_isolation(&home, &nodes[2]);
    check_refused_requests(dir, [&home, &nodes[0], &nodes[1], &nodes[2]]);
    check_witnessed(dir, &nodes[2], 3);

    // The ban outlasts the ledger's sanction. Blocks now need the vote of the banned validator.
    nodes.remove(1).stop();
    until("the end of the sanction", || {
        let all = home.polity(&["node", "list", "--json"]).ok().json();
        all.as_array().unwrap().iter().all(|it| it["barred_until"].is_null()).then_some(())
    });
    // With this many tasks, the draws miss an owner less than once in a billion runs.
    inputs(dir, 32);
    assert!(sweep(dir, &home).iter().any(|skip| skip.node == key(104)));
    assert_eq!(assess(&home, 4).strikes, 3);

    says(&home, &["trust", "unblock", "owner 4"], &["owner 4 is released now"]);
    fs::write(home.data.join("trust.json"), "damaged").unwrap();
    let rebuilt = assess(&restart(home), 4);
    assert_eq!((rebuilt.strikes, rebuilt.status.reason), (3, LevelReason::Lifted));
    assert_eq!(assess(&nodes[0], 4).status.level, Banned, "each owner judges for itself");
}

/// The judge refuses the orders and reads of owner 4.
fn check_isolation(judge: &Node, excluded: &Node) {
    let run = format!("run copy.wasm --fresh --verify single --owner {} --detach", key(1));
    let job = excluded.run(&run).ok().out;
    until("a refused order", || {
        let text = excluded.run(&format!("job explain {} --json", job.trim())).ok().out;
        assert!(!text.contains("1 of 1 task final"), "{text}");
        text.contains("it refused the job").then_some(())
    });
    check_reads_are_refused(judge, excluded);
}

/// Owner 1 gives owner 4 no host, licence or answer, and does not accept it as an aggregator.
fn check_refused_requests(dir: &Path, nodes: [&Node; 4]) {
    let [judge, _, lenient, excluded] = nodes;
    let [first, second, third, fourth] = [1, 2, 3, 4].map(key);
    fs::write(dir.join("ages.csv"), format!("age,stage\n{}", "40,I\n50,II\n".repeat(30))).unwrap();
    for site in &nodes[..3] {
        let consent =
            format!("--epsilon-budget 3 --allow {first} --allow {third} --allow {fourth}");
        site.run(&format!("dataset add ages ages.csv {consent}")).ok();
    }
    excluded.run(&format!("service run copy.wasm --name copy --node {} --detach", key(101))).ok();
    let buy = format!("service buy {first} copy --dry-run");
    let ask = "dataset stats ages --count --epsilon 1 --dry-run";
    let aggregate = format!("{ask} --aggregator {second} --aggregator {fourth}");
    let mut awaited = vec![
        (excluded, "service explain copy", "accepts no services of this owner"),
        (excluded, buy.as_str(), "has blocked or quarantined you"),
        (excluded, ask, "it has quarantined or banned you"),
        (lenient, aggregate.as_str(), "it has quarantined or banned 'owner 4'"),
        (judge, aggregate.as_str(), "you have quarantined or banned it"),
    ];
    until("every refusal", || {
        awaited.retain(|(node, line, reason)| {
            let output = node.run(line);
            println!("polity {line}: {output:?}");
            let all = output.out + &output.err;
            !all.split_whitespace().collect::<Vec<_>>().join(" ").contains(*reason)
        });
        awaited.is_empty().then_some(())
    });
}

/// One owner computes a result for the author, and the owners of most validators repeat it.
fn check_witnessed(dir: &Path, author: &Node, executor: u8) {
    fs::write(dir.join("claim.txt"), "only the author has this").unwrap();
    let run = "run copy.wasm --each claim.txt --arg {} --verify single --witness -o claim";
    author.run(&format!("{run} --owner {}", key(executor))).ok();
    let report = polity(dir, &["verify", "claim", "--genesis", "genesis.polity", "--json"]);
    assert_eq!(report.json()["verdict"], "witnessed");
}

fn check_reads_are_refused(judge: &Node, excluded: &Node) {
    let cid = ApiClient::of(&judge.data).put(judge.data.display().to_string().into());
    let error = ApiClient::of(&excluded.data).call(GetBlock { cid }).unwrap_err();
    assert_eq!(error.code, Code::ObjectUnavailable, "{error}");
}

/// Two owners with these settings. The first one has the only validator.
fn start_two(dir: &Path, config: &str) -> [Node; 2] {
    let homes = found(dir, 2, 1, Params { rules: RULES, ..fast_blocks() });
    homes.iter().for_each(|home| fs::write(home.join("config.toml"), config).unwrap());
    let mut nodes = up_all(dir, &homes).into_iter();
    [nodes.next().unwrap(), nodes.next().unwrap()].map(|mut node| {
        node.ready(2);
        node
    })
}

#[test]
fn grants_are_suspended_during_a_quarantine_and_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let [judge, _holder] = start_two(dir.path(), "");
    let [of_holder, of_other] =
        [2, 9].map(|seed| reading_tokens(&judge, SecretKey::from_seed([seed; 32])));
    let status = |node: &Node, token: &String| send(node, token, "GET /v1/events", "").status;
    let statuses =
        |node: &Node| [&of_holder[0], &of_holder[1], &of_other[0]].map(|it| status(node, it));
    let events = send(&judge, &of_holder[0], "GET /v1/events", "");
    assert_eq!(events.status, 200);

    judge.run(&format!("trust block {}", key(2))).ok();
    assert_eq!(statuses(&judge), [401, 401, 200]);
    assert!(events.rest().contains("the grant is suspended"));
    let judge = restart(judge);
    assert_eq!(statuses(&judge), [401, 401, 200]);
    judge.run(&format!("trust unblock {}", key(2))).ok();
    assert_eq!(statuses(&judge), [200; 3]);
}

#[test]
fn a_device_refuses_the_commands_of_a_quarantined_holder() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let [judge, holder] = start_two(dir, "");
    fs::write(dir.join("nothing.wasm"), wat::parse_str(NOTHING).unwrap()).unwrap();
    fs::write(dir.join("grant"), judge.run(&format!("grant {} --may run", key(2))).ok().out)
        .unwrap();
    holder.run("grant accept grant").ok();
    let command = format!("run nothing.wasm --all-nodes --node {} --json", key(101));
    let state = || holder.run(&command).json()["devices"][0]["state"].clone();
    assert_eq!(state(), "completed");

    judge.run(&format!("trust block {}", key(2))).ok();
    assert_eq!(state(), "refused");
    says(&judge, &["grant", "list"], &["the grant is suspended"]);
    judge.run(&format!("trust unblock {}", key(2))).ok();
    assert_eq!(state(), "completed");
}

#[test]
fn a_quarantined_node_gets_nothing_by_the_protocol_of_ipfs() {
    let dir = tempfile::tempdir().unwrap();
    let [judge, reader] = start_two(dir.path(), "[ipfs]\nenabled = true\ndht = 'off'");
    let api = ApiClient::of(&judge.data);
    let address = api.status().addresses.remove(0);
    let get = |text: &'static str| {
        reader.run(&format!("get {} --from {address} -o -", api.put(text.into())))
    };
    assert_eq!(get("earlier").ok().out, "earlier");
    judge.run(&format!("trust block {}", key(2))).ok();
    assert_eq!(get("later").out, "");
}

/// Orders a program from owner 1 in the name of owner 4, as a witness, with a day for its task.
fn order_witness(dir: &Path, author: &Node, program: &str) -> JobId {
    fs::write(dir.join("claim.wasm"), wat::parse_str(program).unwrap()).unwrap();
    let run =
        format!("run claim.wasm --fresh --verify single --wall 1d --owner {} --detach", key(1));
    let refused = author.run(&run).ok().out.trim().parse().unwrap();
    let api = ApiClient::of(&author.data);
    let job: Job = api.job(refused).order.payload.for_witness();
    let (id, network) = (job.id(), job.network);
    api.submit(Signed::new(job, network, &SecretKey::from_seed([4; 32])));
    id
}

#[test]
fn witness_tasks_of_a_quarantined_author_wait_while_its_time_is_taken() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 1);
    let params = Params {
        demonstration: true,
        sanctions_ms: vec![500],
        audit_per_mille: 0,
        rules: RULES,
        ..fast_blocks()
    };
    let homes = found(dir, 4, 1, params);
    let config = format!("{CONFIG}ban_strikes = 1\n[execution]\nthreads = 2");
    fs::write(homes[0].join("config.toml"), config).unwrap();
    fs::write(homes[3].join("config.toml"), "misbehave = 'wrong-result'").unwrap();
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));
    let (judge, author) = (&nodes[0], &nodes[3]);
    until("the ban", || {
        sweep(dir, judge);
        (assess(judge, 4).status.level == Level::Banned).then_some(())
    });

    let api = ApiClient::of(&author.data);
    let endless = order_witness(dir, author, ENDLESS);
    until("the endless task", || {
        let runs = api.call(ListRuns { job: Some(endless) }).unwrap();
        (!runs.is_empty()).then_some(())
    });
    // That task has reserved the whole allowance, although a second thread is free.
    let delayed = order_witness(dir, author, NOTHING);
    let is_busy =
        |event: &JobEvent| matches!(event, JobEvent::Skipped { reason: SkipReason::Busy, .. });
    let events = api.events_until(delayed, is_busy);
    assert!(events.last().is_some_and(is_busy), "{events:?}");
    author.run(&format!("job cancel {endless}")).ok();
    api.until_final(delayed, 1);
}

#[test]
fn a_blocked_owner_still_reads_shards_audits_and_judges() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 2);
    // Owner 1 is the only validator, and owner 3 lies. Both others block owner 1.
    let params =
        Params { demonstration: true, audit_per_mille: 1_000, rules: RULES, ..fast_blocks() };
    let homes = found(dir, 3, 1, params);
    fs::write(homes[2].join("config.toml"), "misbehave = 'wrong-result'").unwrap();
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(3));
    let (blocked, home) = (&nodes[0], &nodes[1]);
    for judge in &nodes[1..] {
        judge.polity(&["trust", "block", "owner 1"]).ok();
        check_reads_are_refused(judge, blocked);
    }
    fs::write(dir.join("kept"), "protected").unwrap();
    let kept = home.run("put kept --durability 1+1").ok().out;
    let get = format!("get {} -o -", kept.trim());
    until("a shard", || (blocked.run(&get).out == "protected").then_some(()));

    let run = "run copy.wasm --arg {} --each";
    home.run(&format!("{run} in/0.txt --verify 2of2 -o judged")).ok();
    until("the verdict", || (assess(home, 3).strikes == 1).then_some(()));
    // An auditor gives up if the home sees the duty much later, so any of several jobs will do.
    let api = ApiClient::of(&home.data);
    let mut jobs = Vec::<JobId>::new();
    until("an audit", || {
        fs::write(dir.join("in/1.txt"), format!("audit {}", jobs.len())).unwrap();
        let single = format!("{run} in/1.txt --verify single -o out{} --json", jobs.len());
        jobs.push(home.run(&single).ok().json()["job"].as_str().unwrap().parse().unwrap());
        jobs.iter().any(|job| api.job(*job).audits.audited > 0).then_some(())
    });
}

#[test]
fn opinions_travel_and_a_blocked_owner_gets_no_work_from_any_of_my_machines() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // With this many tasks, the draws miss an owner less than once in a billion runs.
    inputs(dir, 40);
    let nodes = start(dir, "");
    let (home, blocked) = (&nodes[0], &nodes[3]);
    check_opinions(&nodes);
    check_bad_input(home);
    let spread = |file| home.polity(&["put", file, "--durability", "2+2"]).ok().out;
    let shards_on_fourth = |cid: &str| -> u64 {
        let found = home.polity(&["storage", "where", cid.trim(), "--json"]).ok().json();
        let found: ProtectedObjectInfo =
            serde_json::from_value(found.get(0).unwrap_or(&found).clone()).unwrap();
        found.holders.iter().filter(|it| it.node == key(104)).map(|it| it.present).sum()
    };
    let earlier = spread("in");

    let laptop = join(home, &["invite", "--mine"], "laptop");
    let block = ["trust", "block", "owner 4", "--for", "7d"];
    says(&laptop, &block, &["owner 4 is blocked for 7d", "Every member can see"]);
    assert!(sweep(dir, home).iter().any(|skip| skip.node == key(104)));
    assert_eq!(tasks_of(home, 4), (0, 0));
    assert_ne!(tasks_of(home, 2), (0, 0));
    assert_eq!(assess(home, 4).status, assess(&laptop, 4).status);
    says(home, &["trust", "list"], &["quarantined", "you blocked it, until"]);

    assert!(shards_on_fourth(&earlier) > 0);
    fs::write(dir.join("in/0.txt"), "changed").unwrap();
    assert_eq!(shards_on_fourth(&spread("in")), 0);
    let run = ["service", "run", "copy.wasm", "--name", "copy", "--node", &key(104).to_string()];
    home.polity(&[&run[..], &["--detach"]].concat()).ok();
    until("the service to wait", || {
        home.polity(&["service", "explain", "copy"]).out.contains("quarantined").then_some(())
    });

    // My machines refuse its orders, and it does not blame them.
    assert!(!sweep(dir, blocked).is_empty());
    assert_eq!((tasks_of(blocked, 1), assess(blocked, 1).points()), ((0, 0), 0));

    says(home, &["trust", "block", "owner 3"], &["Only 2 of 4 parties can run your tasks"]);
    says(home, &["doctor"], &["Only 2 of 4 parties"]);
    check_witnessed(dir, home, 1);
    let as_witness = tasks_of(home, 4).0;
    home.polity(&["trust", "block", "owner 3", "--for", "1s"]).ok();
    home.polity(&["trust", "unblock", "owner 4"]).ok();
    until_level(&laptop, 4, Level::Normal);
    sweep(dir, home);
    assert!(tasks_of(home, 4).0 > as_witness);
    until_level(&laptop, 3, Level::Normal);
}

fn check_opinions(nodes: &[Node]) {
    let set = |by: usize, subject, grade| nodes[by].polity(&["trust", "set", subject, grade]).ok();
    let service = nodes[1].polity(&["service", "pack", "copy.wasm"]).ok().out;
    set(0, "owner 2", "3");
    set(1, service.trim(), "3");
    set(1, "owner 3", "3");
    set(1, "owner 4", "0");
    until("the opinions of owner 2", || {
        (assess(&nodes[0], 3).reputation.through == [key(2)]).then_some(())
    });
    says(&nodes[0], &["trust", "describe", "owner 3"], &["of 3: through owner 2"]);
    says(&nodes[0], &["service", "describe", service.trim()], &["3.0 of 3: according to owner 2"]);
    let node = key(103).short();
    set(0, &node, "2");
    says(&nodes[0], &["trust", "list"], &[&format!("2 node …{node}")]);
    assert_eq!(assess(&nodes[0], 4).reputation, Default::default(), "slander does not travel");
    set(0, "owner 2", "--remove");
    assert_eq!(assess(&nodes[0], 3).reputation, Default::default());
}

fn check_bad_input(home: &Node) {
    for (args, cause) in [
        (&["trust", "block", "owner 1"][..], "cannot grade or block yourself"),
        (&["trust", "block", "owner 2", "--for", "9999d"], "ten years"),
        (&["trust", "set", "nobody", "2"], "no owner, node or service is called 'nobody'"),
        (&["trust", "set", "owner 2", "4"], "3 (fully trusted)"),
    ] {
        assert_ne!(says(home, args, &[cause]), Some(0));
    }
}
