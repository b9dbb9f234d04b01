//! Tests of refuted nodes, evidence files, and running disputed tasks again.

use super::{
    lies,
    world::{Engine, FakeLaunch, World, run_polity},
};
use crate::local_node::launch;
use client::{
    exit::Exit,
    verify::{self, Checked, NetworkPins, RerunInputs},
};
use protocol::{Decided, Evidence, TaskTable};
use std::fs;

/// Runs a sweep with an honest task, a task that was lied about, and one that rests on a verdict.
fn world_with_lies() -> World {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "lie.csv", "verdict.csv"]), Exit::Success);
    assert_eq!(world.run_polity("ledger disputes"), Exit::Success);
    world
}

/// Writes the evidence about `lie.csv` to a file.
fn evidence(world: &World) -> String {
    let id = evidence_ids(world).swap_remove(0);
    assert_eq!(
        world.run_polity(&format!("ledger evidence {id} -o @evidence.polity")),
        Exit::Success
    );
    world.text("evidence.polity")
}

fn evidence_ids(world: &World) -> Vec<String> {
    use api::NodeApi;
    let infos = futures::executor::block_on(world.polity.evidence()).unwrap();
    infos.into_iter().map(|info| info.id.to_string()).collect()
}

fn pins(world: &World) -> NetworkPins {
    NetworkPins::one(world.polity.genesis.network(), "test")
}

fn check(world: &World, file: &str) -> Checked {
    verify::check_any(&world.path(file), None, &pins(world)).unwrap()
}

/// Runs the tasks of a file again, with all files in `in` as possible inputs.
fn rerun(world: &World, file: &str, engine: Engine) -> Checked {
    let launch = FakeLaunch { engine, ..FakeLaunch::default() };
    let rerun_inputs = RerunInputs {
        program: Some(world.path("program.wasm")),
        inputs: vec![world.path("in")],
        ..RerunInputs::default()
    };
    let mut checked = check(world, file);
    checked.rerun(&rerun_inputs, &|order| launch::rerun(&launch, order), &|_, _| {}).unwrap();
    checked
}

fn assert_contains_in_order(text: &str, parts: &[&str]) {
    let mut at = 0;
    for part in parts {
        at += text[at..].find(part).unwrap_or_else(|| panic!("{part} in {text}"));
    }
    let wide = text.lines().find(|line| line.chars().count() > 80 && !line.contains('/'));
    assert_eq!(wide, None);
}

#[test]
fn a_receipt_names_refuted_nodes_and_decided_tasks() {
    let world = world_with_lies();
    let check = world.check_receipt();
    assert_eq!(check.exit(), Exit::Success);
    assert_contains_in_order(
        &check.text(),
        &[
            "nodes     from a draw that the node that took the job could repeat",
            "REFUTED   …",
            "of owner 4 (…",
            "wrong results in 2 tasks, as the validators found: lie.csv verdict.csv",
            "DECIDED   the validators decided 1 task: verdict.csv",
            "that the validators were honest about wrong results",
            "that the submitter did not try again",
        ],
    );
    let json = check.json();
    assert_eq!(json["refuted"][0]["owner_name"], "owner 4");
    assert_eq!(json["refuted"][0]["tasks"], serde_json::json!([1, 2]));
    assert_eq!((&json["tasks"][1]["decided"], &json["placement"]), (&false.into(), &"fast".into()));
    assert_eq!(json["tasks"][2]["decided"], true);
}

#[test]
fn the_author_of_a_sealed_order_could_still_try_again() {
    let world = World::new();
    let run = "run @program.wasm --placement sealed -o @out";
    assert_eq!(world.run_polity(run), Exit::Success);
    let text = world.check_receipt().text();
    assert!(
        text.contains("after the ledger had recorded the job")
            && text.contains("did not try again")
            && !text.contains("at random"),
        "{text}"
    );
}

#[test]
fn disputes_sanctions_and_evidence_can_be_listed_and_saved() {
    let world = world_with_lies();
    let id = evidence_ids(&world).swap_remove(0);
    let short = &id[id.len() - 8..];
    for line in [
        "ledger disputes --json",
        "ledger sanctions",
        "ledger sanctions --json",
        "ledger evidence",
        "ledger evidence --json",
        &format!("ledger evidence {short} -o @one.polity"),
        &format!("ledger evidence {id} -o @two.polity --json"),
        "node list",
        "node list --json",
        "job describe last",
        "job explain",
        "job explain last lie.csv",
        "job explain last --json",
        "verify @one.polity",
        "verify @two.polity --json",
    ] {
        assert_eq!(world.run_polity(line), Exit::Success, "{line}");
    }
    for line in [
        "ledger evidence zzzzzzzz",
        "ledger evidence -o @three.polity",
        &format!("ledger evidence {id} -o @one.polity"),
        "job explain last nothing.csv",
    ] {
        assert_eq!(world.run_polity(line), Exit::Usage, "{line}");
    }
}

#[test]
fn an_owner_is_vouched_for_by_its_name_its_key_or_the_end_of_it() {
    let world = World::new();
    let stranger = identity::SecretKey::from_seed([55; 32]).public();
    assert_eq!(world.run_polity(&format!("vouch {stranger}")), Exit::Success);
    let member = world.polity.genesis.founders[1].by.short();
    assert_eq!(world.run_polity(&format!("vouch {member} --json")), Exit::Refused);
    let name = &world.polity.genesis.founders[1].payload.name;
    let args = ["--data", world.data.root().to_str().unwrap(), "vouch", name];
    assert_eq!(super::world::run_polity(&FakeLaunch::default(), &args), Exit::Refused);
    assert_eq!(world.run_polity("vouch zzzzzzzz"), Exit::Usage);
}

#[test]
fn evidence_names_the_liar_the_task_and_the_verdict() {
    let world = world_with_lies();
    evidence(&world);
    let checked = check(&world, "evidence.polity");
    assert_eq!(checked.exit(), Exit::Success);
    assert_contains_in_order(
        &checked.text(),
        &[
            "job       bafy",
            "task      lie.csv",
            "verdict   ",
            "the result that 3 or more of 4 validators found",
            "REFUTED   …",
            "of owner 4 (…",
            "gave a wrong result of lie.csv",
            "confirmed …",
            "of owner 2 (…",
            "which test names",
            "not proven:",
            "that the validators were honest",
        ],
    );
    let json = checked.json();
    assert_eq!((&json["holds"], &json["exit"]), (&true.into(), &0.into()));
    assert_eq!(json["accused"][0]["owner_name"], "owner 4");
    assert_eq!(json["verdict"]["name"], "lie.csv");
    let unpinned = verify::check_any(&world.path("evidence.polity"), None, &NetworkPins::default());
    assert_eq!(unpinned.unwrap().exit(), Exit::Unpinned);
}

#[test]
fn contradicting_statements_are_evidence_without_a_task() {
    let world = World::new();
    let evidence = lies::contradiction(&world.polity.genesis, &world.polity.nodes[2]);
    world.write("evidence.polity", &evidence.encode());
    let checked = check(&world, "evidence.polity");
    assert_eq!(checked.exit(), Exit::Success);
    assert_contains_in_order(
        &checked.text(),
        &["PROVEN    …", "of owner 3 (…", "gave two different verdicts on task 3"],
    );
    assert_eq!(world.run_polity("verify @evidence.polity --rerun"), Exit::Usage);
}

#[test]
fn forged_and_damaged_evidence_is_refused() {
    let world = world_with_lies();
    let good = fs::read(evidence(&world)).unwrap();
    assert!(verify::verify_evidence(&good, &pins(&world)).is_ok());
    for at in 0..good.len() {
        let mut wrong = good.clone();
        wrong[at] ^= 1 << (at % 8);
        assert!(verify::verify_evidence(&wrong, &pins(&world)).is_err(), "byte {at}");
    }
    assert!(verify::verify_evidence(&good[..good.len() - 1], &pins(&world)).is_err());

    // The checksum is valid, but there is less than a quorum, or the liar's claim is missing.
    let forge = |change: fn(&mut Decided)| {
        let mut evidence = Evidence::decode(&good).unwrap();
        let protocol::Proof::Verdict(decided) = &mut evidence.proof else { panic!("a verdict") };
        change(decided);
        world.write("forged.polity", &evidence.encode());
        world.run_polity("verify @forged.polity")
    };
    assert_eq!(forge(|_| ()), Exit::Success);
    assert_eq!(forge(|decided| drop(decided.verdicts.pop())), Exit::Unverified);
    assert_eq!(forge(|decided| decided.disputes.clear()), Exit::Unverified);
    let fewer = |decided: &mut Decided| {
        let (args, mut rows) = (decided.table.args.clone(), decided.table.rows().to_vec());
        rows.pop();
        decided.table = TaskTable::of(args, rows);
    };
    assert_eq!(forge(fewer), Exit::Unverified);
    assert_eq!(
        forge(|decided| decided.disputes[0].payload.claims.truncate(1)),
        Exit::Unverified,
        "the filer signed another dispute"
    );
}

#[test]
fn evidence_of_another_network_is_refused() {
    let world = world_with_lies();
    let file = evidence(&world);
    let other = "a".repeat(52);
    let args = ["verify", &file, "--genesis", &other, "--data", &world.text("elsewhere")];
    assert_eq!(run_polity(&FakeLaunch::default(), &args), Exit::Unverified);
}

#[test]
fn a_rerun_on_this_machine_confirms_the_lie() {
    let world = world_with_lies();
    evidence(&world);
    fs::rename(world.path("in/lie.csv"), world.path("in/other name")).unwrap();
    let checked = rerun(&world, "evidence.polity", Engine::Right);
    assert_eq!(checked.exit(), Exit::Success);
    assert_contains_in_order(
        &checked.text(),
        &[
            "OK        rerun: 1 of 1 task gave the same result on this machine",
            "lie.csv: this machine got the same result as the validators;",
            "of owner 4 (…",
            "was wrong",
        ],
    );
    assert!(!checked.text().contains("validators were honest"), "that is not a question any more");
    assert_eq!(checked.json()["rerun"][0]["same"], true);
}

#[test]
fn a_rerun_with_another_outcome_or_engine_has_its_own_exit_code() {
    let world = world_with_lies();
    evidence(&world);
    let wrong = rerun(&world, "evidence.polity", Engine::Wrong);
    assert_eq!(wrong.exit(), Exit::Unverified);
    assert_contains_in_order(
        &wrong.text(),
        &["FAIL      lie.csv: this machine agrees with …", "owner 4"],
    );
    let another = rerun(&world, "evidence.polity", Engine::Another);
    assert_eq!((another.exit(), another.exit().code()), (Exit::NotComparable, 2));
    assert_contains_in_order(&another.text(), &["??        lie.csv", "not comparable"]);

    let receipt = "out/receipt.polity";
    assert_eq!(rerun(&world, receipt, Engine::Right).exit(), Exit::Success);
    let wrong = rerun(&world, receipt, Engine::Wrong);
    assert_eq!(wrong.exit(), Exit::Unverified);
    assert_contains_in_order(
        &wrong.text(),
        &["a.csv: a different result on this machine: it differs in fuel"],
    );
    let another = rerun(&world, receipt, Engine::Another);
    assert_eq!(another.exit(), Exit::NotComparable);
    assert_contains_in_order(
        &another.text(),
        &["this machine has a different engine", "the job's ", "here  "],
    );
}

#[test]
fn all_or_only_named_tasks_run_again() {
    let world = world_with_lies();
    let (all, one) = (FakeLaunch::default(), FakeLaunch::default());
    let line = "verify @out --rerun --program @program.wasm --inputs @in";
    assert_eq!(world.run_with_launch(&all, line), Exit::Success);
    assert_eq!(all.rerun.lock().unwrap().len(), 3);
    assert_eq!(world.run_with_launch(&one, &format!("{line} --task lie.csv")), Exit::Success);
    let ran = one.rerun.lock().unwrap().pop().unwrap();
    assert_eq!(
        (ran.task.0, &ran.inputs[0].1[..], &ran.program[..]),
        (1, &b"lie.csv"[..], &b"\0asm"[..])
    );
    assert_eq!(world.run_polity(&format!("{line} --task nothing.csv")), Exit::Usage);
    let slow = FakeLaunch { engine: Engine::Slow, ..FakeLaunch::default() };
    assert_eq!(world.run_with_launch(&slow, line), Exit::Internal);
}

#[test]
fn a_faulty_machine_calls_no_result_different() {
    let world = world_with_lies();
    let line = "verify @out --rerun --program @program.wasm --inputs @in";
    for (engine, exit) in [(Engine::Wrong, Exit::Unverified), (Engine::Faulty, Exit::Internal)] {
        let launch = FakeLaunch { engine, ..FakeLaunch::default() };
        assert_eq!(world.run_with_launch(&launch, line), exit, "{engine:?}");
    }
}

#[test]
fn a_successful_rerun_does_not_hide_changed_files_or_missing_pins() {
    let world = world_with_lies();
    let line = "--rerun --program @program.wasm --inputs @in";
    world.write("out/a.csv", b"changed");
    assert_eq!(world.run_polity(&format!("verify @out {line}")), Exit::Unverified);
    let mut unpinned = verify::check_any(
        &world.path("out/receipt.polity"),
        Some(&world.path("in")),
        &NetworkPins::default(),
    )
    .unwrap();
    assert_eq!(unpinned.exit(), Exit::Unverified, "other files");
    evidence(&world);
    unpinned =
        verify::check_any(&world.path("evidence.polity"), None, &NetworkPins::default()).unwrap();
    let rerun_inputs = RerunInputs {
        program: Some(world.path("program.wasm")),
        inputs: vec![world.path("in/lie.csv")],
        ..RerunInputs::default()
    };
    unpinned
        .rerun(&rerun_inputs, &|order| launch::rerun(&FakeLaunch::default(), order), &|_, _| {})
        .unwrap();
    assert_eq!(unpinned.exit(), Exit::Unpinned);
}

#[test]
fn missing_files_for_a_rerun_are_listed() {
    let world = world_with_lies();
    let mut checked = check(&world, "out/receipt.polity");
    let inputs = vec![world.path("in/a.csv")];
    let rerun_inputs = RerunInputs { program: None, inputs, ..RerunInputs::default() };
    let failure = checked
        .rerun(&rerun_inputs, &|order| launch::rerun(&FakeLaunch::default(), order), &|_, _| {})
        .unwrap_err();
    assert_eq!(failure.exit, Exit::Usage);
    for part in ["the program  bafk", "lie.csv  bafk", "verdict.csv  bafk"] {
        assert!(failure.message.contains(part), "{part} in {failure}");
    }
    assert!(!failure.message.contains("  a.csv"), "{failure}");
    assert!(failure.next.unwrap().contains("--inputs"));
    assert_eq!(world.run_polity("verify @out --program @program.wasm"), Exit::Usage, "no --rerun");
}

#[test]
fn only_a_rerun_with_equal_results_has_the_verdict_repeated() {
    let world = world_with_lies();
    let review = verify::Review::default();
    let summary = verify::Summary::of(&check(&world, "out/receipt.polity"), &review).unwrap();
    assert_eq!(summary.verdict, verify::Verdict::Agreed);
    assert!(summary.text().contains("audits."), "{}", summary.text());
    assert!(summary.text().contains("Caught lying, and overruled: \"owner 4\""));
    let repeated = rerun(&world, "out/receipt.polity", Engine::Right);
    let text = verify::Summary::of(&repeated, &review).unwrap().text();
    assert!(text.starts_with("REPEATED on this machine, BUT the program is unknown"), "{text}");
    assert!(!repeated.text().contains("wrong result in secret"));
    for (engine, verdict) in
        [(Engine::Wrong, verify::Verdict::Failed), (Engine::Another, verify::Verdict::Agreed)]
    {
        let checked = rerun(&world, "out/receipt.polity", engine);
        assert_eq!(verify::Summary::of(&checked, &review).unwrap().verdict, verdict);
    }
}
