//! Tests of verifying receipts and result files.

use super::world::{FakeLaunch, World, listing, run_polity};
use client::{
    data::DataDir,
    exit::Exit,
    verify::{self, Checked, Difference, NetworkPins, RerunInputs, Review, Summary},
};
use std::fs;

fn world_with_results() -> World {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "b.csv"]), Exit::Success);
    world
}

#[test]
fn a_changed_file_is_detected_and_named() {
    let world = world_with_results();
    world.write("out/b.csv", format!("{}x", world.read("out/b.csv")).as_bytes());
    let check = world.check_receipt();
    assert_eq!(check.exit(), Exit::Unverified);
    let line = format!("FAIL: {} (changed)\n", world.text("out/b.csv"));
    assert!(check.text().contains(&line), "{}", check.text());
    assert_eq!(check.json()["files"]["wrong"][0]["difference"], "changed");
    assert_eq!(world.run_polity("verify @out/receipt.polity"), Exit::Unverified);
}

#[test]
fn missing_and_unknown_files_are_named() {
    let world = world_with_results();
    fs::remove_file(world.path("out/a.csv")).unwrap();
    world.write("out/c.csv", b"mine");
    let check = world.check_receipt();
    assert_eq!(check.exit(), Exit::Unverified);
    let line =
        format!("not among the signed results: 1 file\n          {}\n", world.text("out/c.csv"));
    assert!(check.text().contains(&line), "{}", check.text());
    let Ok(held) = check.result else { panic!("the receipt is invalid") };
    let files = held.files.unwrap();
    assert_eq!(files.wrong, [(world.path("out/a.csv"), Difference::Missing)]);
    assert_eq!(files.unknown, [world.path("out/c.csv")]);
}

#[test]
fn printed_output_is_checked_too() {
    let world = world_with_results();
    world.write("out/.polity/stdout/a.csv", b"never said");
    assert_eq!(world.check_receipt().exit(), Exit::Unverified);
}

#[test]
fn files_signatures_and_acceptance_are_reported_separately() {
    let check = world_with_results().check_receipt();
    let text = check.text();
    let mut at = 0;
    for part in [
        "program   bafk",
        "input     a.csv",
        "bafk",
        "bytes: 4 of 4 files are the ones",
        "signed: 2 tasks, each by 2 or more",
        "owner 2 (…",
        "accepted: in block 2 of the ledger, by 3 or more of 4 validators",
        "which test names",
        "not proven:",
        "that owners with different keys are different people",
    ] {
        at += text[at..].find(part).unwrap_or_else(|| panic!("{part} in {text}"));
    }
    let json = check.json();
    assert_eq!((&json["holds"], &json["exit"]), (&true.into(), &0.into()));
    assert_eq!(json["tasks"][1]["name"], "b.csv");
    assert_eq!(json["tasks"][1]["inputs"][0]["name"], "b.csv");
    assert!(json["program"].as_str().is_some_and(|cid| cid.starts_with("bafk")));
    assert_eq!(json["tasks"][0]["executors"][0]["owner_name"], "owner 2");
}

#[test]
fn a_node_chosen_by_the_home_is_reported() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "chosen.csv"]), Exit::Success);
    let check = world.check_receipt();
    assert_eq!(check.exit(), Exit::Success);
    let text = check.text();
    for part in [
        "the node that took the job chose one of the 2 nodes for 1 of 2 tasks",
        "that the node which took the job and the node that it chose are independent",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    let json = check.json();
    assert!(json["tasks"][0]["chosen_by_home"].is_null());
    assert_eq!(json["tasks"][1]["chosen_by_home"], json["tasks"][1]["executors"][0]["node"]);
    assert!(!world_with_results().check_receipt().text().contains("took the job chose"));
}

#[test]
fn an_unpinned_receipt_has_its_own_exit_code() {
    let world = world_with_results();
    let receipt = world.path("out/receipt.polity");
    let check = verify::check(&receipt, None, &NetworkPins::default()).unwrap();
    assert_eq!((check.exit(), check.exit().code()), (Exit::Unpinned, 1));
    assert!(check.text().contains("To trust it, ask a member"));
}

#[test]
fn the_network_is_pinned_by_hash_by_file_or_by_the_data_directory() {
    let world = world_with_results();
    let elsewhere = world.text("elsewhere");
    let verify = |genesis: &str| {
        let receipt = world.text("out/receipt.polity");
        let args = ["verify", &receipt, "--data", &elsewhere, "--genesis", genesis];
        run_polity(&FakeLaunch::default(), &args)
    };
    let network = world.polity.genesis.network().to_string();
    assert_eq!(verify(&network), Exit::Success);
    world.write("genesis.polity", &world.polity.genesis.encode());
    assert_eq!(verify(&world.text("genesis.polity")), Exit::Success);
    assert_eq!(verify(&"a".repeat(52)), Exit::Unverified, "another network");
    assert_eq!(verify("nonsense"), Exit::Usage);
    assert_eq!(world.run_polity("verify @out/receipt.polity"), Exit::Success);
}

#[test]
fn a_receipt_is_valid_without_node_and_data_directory() {
    let world = world_with_results();
    let network = world.polity.genesis.network().to_string();
    let (receipt, outputs) = (world.text("moved.polity"), world.text("results"));
    fs::rename(world.path("out/receipt.polity"), &receipt).unwrap();
    fs::rename(world.path("out"), &outputs).unwrap();
    fs::remove_dir_all(world.data.root()).unwrap();
    let verify = |args: &[&str]| {
        let mut all = vec!["verify", receipt.as_str(), "--genesis", network.as_str()];
        all.extend(args);
        run_polity(&FakeLaunch::default(), &all)
    };
    assert_eq!(verify(&["--outputs", &outputs]), Exit::Success);
    assert_eq!(verify(&[]), Exit::Success, "the receipt alone, no files beside it");
    assert_eq!(verify(&["--outputs", "/none"]), Exit::Usage);
}

#[test]
fn a_receipt_of_another_network_than_that_of_the_named_directory_is_refused() {
    let world = world_with_results();
    let other = DataDir::at(world.path("other"));
    let mut genesis = world.polity.genesis.clone();
    genesis.name = "another".into();
    other.keep_genesis(&genesis).unwrap();
    let receipt = world.text("out/receipt.polity");
    let args = ["--data", &world.text("other"), "verify", &receipt];
    assert_eq!(run_polity(&FakeLaunch::default(), &args), Exit::Unverified);
}

#[test]
fn failed_tasks_and_those_without_result_are_named_although_the_receipt_is_genuine() {
    let world = World::new();
    world.sweep(&["a.csv", "exit3.csv", "late.csv", "lost.csv"]);
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    let check = world.check_receipt();
    let text = check.text();
    for line in [
        "--        1 of 4 tasks failed (exit 3): exit3.csv\n",
        "--        1 of 4 tasks has no result (the job ran out of time): late.csv\n",
        "--        1 of 4 tasks has no result (too few nodes could run it): lost.csv\n",
    ] {
        assert!(text.contains(line), "{line} in {text}");
    }
    let json = check.json();
    assert_eq!(json["failed"], serde_json::json!(["exit3.csv"]));
    assert_eq!(json["without_result"], serde_json::json!(["late.csv", "lost.csv"]));
    let summary = Checked::Receipt(Box::new(check)).unsuccessful_tasks();
    assert_eq!(summary.as_deref(), Some("1 of 4 tasks failed and 2 have no result"));
    let good = Checked::Receipt(Box::new(world_with_results().check_receipt()));
    assert_eq!(good.unsuccessful_tasks(), None);
}

#[test]
fn files_of_a_stopped_task_are_apart_from_results_until_it_succeeds() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "large.csv", "trap.csv"]), Exit::Stopped);
    let (partial, former) = (".polity/partial/large.csv", "large.csv");
    let files = || listing(&world.path("out"));
    assert!(files().contains(&partial.into()) && !files().contains(&former.into()));
    let check_partial = |path: &str| {
        let check = world.check_receipt();
        assert_eq!(check.exit(), Exit::Success);
        let line = format!(
            "--        may be cut off, because their tasks were stopped: 2 files\n          {}\n",
            world.text(&format!("out/{path}"))
        );
        assert!(check.text().contains(&line), "{line} in {}", check.text());
        assert_eq!(check.json()["files"]["partial"][0], world.text(&format!("out/{path}")));
        assert_eq!(check.json()["files"]["strangers"], serde_json::json!([]));
    };
    check_partial(partial);
    // Earlier versions wrote such files among the results.
    fs::rename(world.path("out").join(partial), world.path("out").join(former)).unwrap();
    check_partial(former);
    world.write("out/large.csv", b"changed");
    let line = format!("FAIL: {} (changed)\n", world.text("out/large.csv"));
    assert!(world.check_receipt().text().contains(&line));
    world.write("out/large.csv", b"large.csv of large.csv\n");
    assert_eq!(world.run_polity("job get last -o @out"), Exit::Stopped);
    assert!(files().contains(&partial.into()) && !files().contains(&former.into()));
    let more_fuel = "run @program.wasm --each @in/* -o @out --fuel 5T";
    assert_eq!(world.run_polity(more_fuel), Exit::Stopped);
    assert!(!files().contains(&partial.into()) && files().contains(&former.into()));
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
}

#[test]
fn a_receipt_without_any_result_names_no_signers() {
    let world = World::new();
    world.sweep(&["late.csv", "lost.csv"]);
    let text = world.check_receipt().text();
    assert!(!text.contains("signed: ") && !text.contains("accepted: "), "{text}");
    assert!(text.contains("FAIL      nothing is final") && !text.contains("OK  "), "{text}");
    assert_eq!(world.run_polity("verify @out"), Exit::Unverified);
}

#[test]
fn a_wrong_program_or_task_for_a_rerun_is_named() {
    let world = world_with_results();
    world.write("other.wasm", b"\0asm of another program");
    let rerun = |tasks: Vec<String>| {
        let program = Some(world.path("other.wasm"));
        let rerun_inputs = RerunInputs {
            program,
            inputs: vec![world.path("in")],
            tasks,
            ..RerunInputs::default()
        };
        let mut checked = Checked::Receipt(Box::new(world.check_receipt()));
        checked.rerun(&rerun_inputs, &|_| Err("it must not run".into()), &|_, _| {}).unwrap_err()
    };
    let message = rerun(Vec::new()).message;
    assert!(
        message.ends_with("other.wasm is not the program of this job, or it was changed since")
    );
    let next = rerun(vec!["3".into()]).next.unwrap();
    assert_eq!(next, "tasks have the names of their files or parameters, such as a.csv");
}

#[test]
fn every_flipped_byte_of_a_receipt_is_refused() {
    let world = world_with_results();
    let good = fs::read(world.path("out/receipt.polity")).unwrap();
    let pins = NetworkPins::one(world.polity.genesis.network(), "test");
    assert!(verify::verify_receipt(&good, &pins).is_ok());
    for at in 0..good.len() {
        let mut wrong = good.clone();
        wrong[at] ^= 1 << (at % 8);
        assert!(verify::verify_receipt(&wrong, &pins).is_err(), "byte {at}");
    }
    assert!(verify::verify_receipt(&good[..good.len() - 1], &pins).is_err());
    assert!(verify::verify_receipt(&[], &pins).is_err());
}

#[test]
fn other_files_are_unverified_and_missing_ones_a_usage_error() {
    let world = World::new();
    world.write("text", b"hello");
    assert_eq!(world.run_polity("verify @text"), Exit::Unverified);
    assert_eq!(world.run_polity("verify @nothing"), Exit::Usage);
}

/// The summary of `out` without line breaks, for a reader who has the whole directory.
fn summary_of(world: &World) -> String {
    let review = Review { inputs: vec![world.path("")], ..Review::default() };
    let summary = Summary::of(&Checked::Receipt(Box::new(world.check_receipt())), &review).unwrap();
    assert!(summary.text().lines().count() < 25, "{}", summary.text());
    let overview = summary.overview(true);
    let facts: Vec<_> = overview.facts.into_iter().map(|(_, fact)| fact).collect();
    [vec![overview.headline], overview.doubts, facts].concat().join(" ")
}

#[test]
fn the_summary_shows_what_decides_a_result_and_passes_over_no_changed_input() {
    let world = World::new();
    world.write("fit.py", b"print(1)");
    world.write("pandas.py", b"lie");
    let run = "run @program.wasm --arg fit.py --input @fit.py @pandas.py --env DROP=outliers \
               --param k=7,8 --seed 41 -o @out";
    assert_eq!(world.run_polity(run), Exit::Success);
    let text = summary_of(&world);
    for part in [
        "whom the author could choose, BUT the script may not have run",
        "The author supplied an unknown interpreter",
        "can run in their place: pandas.py: unchanged",
        "the author until the doubts above are resolved",
        "DROP = outliers; k = 7 and 8",
        "41, chosen by the author",
        "unknown, found as",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(!text.contains("differ from what ran") && !text.contains("not named after"), "{text}");

    world.write(".old/x", b"print(1)");
    world.write("fit.py", b"print(2)");
    let text = summary_of(&world);
    assert!(text.contains("BUT files differ from what ran"), "{text}");
    assert!(text.contains("fit.py: changed") && !text.contains("not compared"), "{text}");
    fs::remove_file(world.path("fit.py")).unwrap();
    assert!(summary_of(&world).contains("not among these files): fit.py"));
    for copy in ["out/fit.py", "out/.polity/inputs/fit.py"] {
        world.write(copy, b"print(2)");
        assert_eq!(world.run_polity("verify @out"), Exit::Unverified);
        assert!(summary_of(&world).contains("fit.py differs from the input that was signed"));
        world.write(copy, b"print(1)");
        assert_eq!(world.run_polity("verify @out --inputs @pandas.py"), Exit::Success);
        assert!(!summary_of(&world).contains("did not compute"));
    }
    world.write("out/witnesses.polity", b"forged");
    assert_eq!(world.run_polity("verify @out"), Exit::Unverified);
}

#[test]
fn other_files_among_the_results_are_a_doubt_and_no_failure() {
    let world = World::new();
    world.write("data.csv", b"invented");
    assert_eq!(
        world.run_polity("run @program.wasm --input @data.csv --param k=7,8 -o @out"),
        Exit::Success
    );
    world.write("out/summary.csv", b"invented");
    world.write("out/data.csv", b"joined outputs");
    world.write("out/.polity/receipts/a.png", b"");
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    let text = summary_of(&world);
    let listed = "among the results: .polity/receipts/a.png, data.csv and summary.csv";
    assert!(text.contains(listed) && text.contains("(the job read "), "{text}");
}

#[test]
fn a_placeholder_in_the_arguments_is_explained() {
    let world = World::new();
    world.write("in/a", b"1");
    world.write("in/b", b"2");
    assert_eq!(world.run_polity("run @program.wasm --each @in/* --arg {} -o @out"), Exit::Success);
    let text = summary_of(&world);
    assert!(text.contains("each task's name: a and b") && !text.contains("{} ="), "{text}");
}

#[test]
fn damage_in_transit_fails_with_its_likely_cause() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "\u{e9}.csv"]), Exit::Success);
    world.write("out/a.csv", world.read("out/a.csv").replace('\n', "\r\n").as_bytes());
    fs::rename(world.path("out/\u{e9}.csv"), world.path("out/e\u{301}.csv")).unwrap();
    fs::remove_dir_all(world.path("out/.polity")).unwrap();
    let text = summary_of(&world);
    for part in ["FAILED", "CRLF", "NFD", ".polity is missing"] {
        assert!(text.contains(part), "{part} in {text}");
    }
}
