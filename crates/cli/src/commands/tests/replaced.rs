//! Tests of running something else with the same output directory.

use super::{
    polity::Fault,
    world::{World, listing},
};
use client::exit::Exit;
use protocol::{Receipt, Witnesses, proofs::ProvenMembers};
use std::fs;

const RUN: &str = "run @program.wasm --each @in/* -o @out";

/// A test world with results of two tasks in `out`, in which the same command now has another task.
fn changed_world() -> World {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "b.csv"]), Exit::Success);
    change(&world, "a.csv", "c.csv");
    world
}

/// Replaces an input of the run.
fn change(world: &World, before: &str, now: &str) {
    fs::remove_file(world.path("in").join(before)).unwrap();
    world.write(&format!("in/{now}"), now.as_bytes());
}

/// The names at the top of `out`, and whether new results wait beside it.
fn results(world: &World) -> (Vec<String>, bool) {
    let mut names = listing(&world.path("out"));
    names.retain(|name| !name.starts_with(".polity") && name != "receipt.polity");
    (names, world.path("out.new").exists())
}

/// The copies of replaced results, as arguments.
fn kept(world: &World) -> Vec<String> {
    let entries = fs::read_dir(world.path(".polity-kept")).into_iter().flatten();
    let copies = entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir());
    copies.map(|path| path.to_str().unwrap().into()).collect()
}

fn names<const N: usize>(names: [&str; N]) -> Vec<String> {
    names.map(String::from).into()
}

#[test]
fn complete_results_replace_those_of_an_earlier_run() {
    let world = changed_world();
    let job = world.read("out/.polity/job");
    assert_eq!(world.run_polity(RUN), Exit::Success);
    assert_eq!(results(&world), (names(["b.csv", "c.csv"]), false));
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    assert_eq!(listing(&world.path("out")).iter().filter(|name| name.contains("lock")).count(), 0);
    let back = format!("job get {} -o @out-before", job.trim());
    assert_eq!(world.run_polity(&back), Exit::Success, "the node still has the earlier ones");
    assert!(world.path("out-before/a.csv").exists());
    assert_eq!(kept(&world), names([]));
}

#[test]
fn results_that_the_node_cannot_restore_are_kept() {
    for (input, options) in
        [("a.csv", ""), ("b.csv", ""), ("a.csv", "--detach"), ("b.csv", "--detach")]
    {
        let author = World::new();
        assert_eq!(author.sweep(&["a.csv"]), Exit::Success);
        let receipt = fs::read(author.path("out/receipt.polity")).unwrap();
        let colleague = World::new();
        fs::rename(author.path("out"), colleague.path("out")).unwrap();
        colleague.write(&format!("in/{input}"), input.as_bytes());
        for line in [&format!("{RUN} {options}"), "job get last -o @out", RUN] {
            assert_eq!(colleague.run_polity(line), Exit::Success, "{line}");
        }
        let [copy] = kept(&colleague).try_into().unwrap();
        assert_eq!(fs::read(format!("{copy}/receipt.polity")).unwrap(), receipt);
        assert!(fs::exists(format!("{copy}/a.csv")).unwrap());
        assert_eq!(colleague.run_polity(&format!("verify {copy}")), Exit::Success);
    }
}

#[test]
fn an_undone_mistake_leaves_no_failed_run_unless_the_user_added_to_it() {
    for has_notes in [false, true] {
        let world = World::new();
        assert_eq!(world.sweep(&["a.csv"]), Exit::Success);
        change(&world, "a.csv", "exit3.csv");
        assert_eq!(world.run_polity(RUN), Exit::Program(3));
        if has_notes {
            world.write("out.new/notes", b"mine");
        }
        change(&world, "exit3.csv", "a.csv");
        assert_eq!(world.run_polity(RUN), Exit::Success);
        assert_eq!(results(&world), (names(["a.csv"]), has_notes));
    }
}

#[test]
fn files_of_the_user_are_never_replaced() {
    for (file, text) in [("out/notes.txt", "mine"), ("out/a.csv", "corrected")] {
        let world = changed_world();
        world.write(file, text.as_bytes());
        assert_eq!(world.run_polity(&format!("{RUN} --dry-run")), Exit::Usage);
        assert_eq!(world.run_polity(RUN), Exit::Usage);
        assert_eq!(world.polity.orders().len(), 1);
        assert_eq!(world.read(file), text);
        assert!(!world.path("out.new").exists() && !world.path("out/.polity/lock").exists());
        fs::rename(world.path(file), world.path("elsewhere")).unwrap();
        assert_eq!(world.run_polity(RUN), Exit::Success);
        assert_eq!(results(&world), (names(["b.csv", "c.csv"]), false));
    }
}

#[test]
fn results_stay_if_every_new_task_fails() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Success);
    change(&world, "a.csv", "exit3.csv");
    assert_eq!(world.run_polity(RUN), Exit::Program(3));
    assert_eq!(results(&world), (names(["a.csv"]), true));
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    assert!(world.path("out.new/.polity/stdout/exit3.csv").exists());
    change(&world, "exit3.csv", "large.csv");
    assert_eq!(world.run_polity(RUN), Exit::Stopped);
    assert_eq!(results(&world), (names(["a.csv"]), true));
    assert_eq!(world.run_polity("rerun --failed --fuel 5T -o @out"), Exit::Success);
    assert_eq!(results(&world), (names(["large.csv"]), false));
}

#[test]
fn a_refused_order_leaves_nothing_beside_the_results() {
    let world = changed_world();
    world.polity.refuse();
    assert_eq!(world.run_polity(RUN), Exit::Refused);
    assert_eq!(results(&world), (names(["a.csv", "b.csv"]), false));
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
}

#[test]
fn a_directory_of_the_user_beside_the_results_stays() {
    let world = changed_world();
    world.write("out.new/notes", b"mine");
    assert_eq!(world.run_polity(RUN), Exit::Usage);
    assert_eq!(listing(&world.path("out.new")), ["notes"]);
    assert!(!world.path("out.new/.polity").exists());
}

#[test]
fn results_of_failed_tasks_do_not_stay() {
    let world = World::new();
    assert_eq!(world.sweep(&["exit3.csv"]), Exit::Program(3));
    change(&world, "exit3.csv", "trap.csv");
    assert_eq!(world.run_polity(RUN), Exit::Stopped);
    assert_eq!(results(&world), (names([]), false));
    assert!(world.path("out/.polity/stdout/trap.csv").exists());
}

#[test]
fn results_stay_until_a_detached_job_is_fetched() {
    let world = World::with(Fault::KeepsRunning, 4);
    let run = "run @program.wasm -o @out --param";
    assert_eq!(world.run_polity(&format!("{run} x=1,2 --detach")), Exit::Success);
    assert_eq!(world.run_polity("job get last -o @out"), Exit::Success);
    assert_eq!(world.run_polity(&format!("{run} x=3,4 --detach")), Exit::Success);
    assert_eq!(results(&world), (names(["x=1", "x=2"]), true));
    assert_eq!(world.run_polity("job get last -o @out"), Exit::Success);
    assert_eq!(results(&world), (names(["x=3", "x=4"]), false));
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
}

#[test]
fn results_without_receipt_are_replaced_too() {
    let world = World::new();
    world.write("in/a.csv", b"a");
    assert_eq!(world.run_polity(&format!("{RUN} --wait agreed")), Exit::Success);
    change(&world, "a.csv", "c.csv");
    assert_eq!(world.run_polity(RUN), Exit::Success);
    assert_eq!(results(&world), (names(["c.csv"]), false));
}

#[test]
fn outputs_that_were_joined_in_the_directory_are_replaced() {
    let world = changed_world();
    let run = format!("{RUN} --collect @out/all.txt");
    assert_eq!(world.run_polity(&run), Exit::Success);
    assert_eq!(world.read("out/all.txt"), "said by b.csv\nsaid by c.csv\n");
    change(&world, "c.csv", "d.csv");
    assert_eq!(world.run_polity(&run), Exit::Success);
    assert_eq!(world.read("out/all.txt"), "said by b.csv\nsaid by d.csv\n");
    world.write("out/all.txt", b"mine");
    change(&world, "d.csv", "e.csv");
    assert_eq!(world.run_polity(&run), Exit::Usage);
}

#[test]
fn results_never_replace_what_the_run_reads() {
    let world = changed_world();
    assert_eq!(world.run_polity("run @program.wasm --each @out/*.csv -o @out"), Exit::Usage);
    assert_eq!(results(&world), (names(["a.csv", "b.csv"]), false));
}

#[test]
fn complete_results_in_the_place_of_new_ones_stay() {
    let world = changed_world();
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @out.new"), Exit::Success);
    change(&world, "b.csv", "d.csv");
    assert_eq!(world.run_polity(RUN), Exit::Usage);
    assert_eq!(results(&world), (names(["a.csv", "b.csv"]), true));
    assert!(world.path("out.new/c.csv").exists());
}

#[test]
fn the_same_run_keeps_only_the_witnesses_of_its_network() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Success);
    for is_foreign in [false, true] {
        let mut genesis = world.polity.genesis.clone();
        genesis.params.verdict_ms += u64::from(is_foreign);
        let members = ProvenMembers { genesis, hand_overs: Vec::new(), membership: None };
        world.write("out/witnesses.polity", &Witnesses { members, receipts: Vec::new() }.encode());
        assert_eq!(world.run_polity(RUN), Exit::Success);
        assert_eq!(world.path("out/witnesses.polity").exists(), !is_foreign);
        assert_eq!(kept(&world).len(), usize::from(is_foreign));
        assert_eq!(world.run_polity("verify @out"), Exit::Success);
    }
}

#[test]
fn witnesses_stay_while_they_confirm_a_task() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "b.csv"]), Exit::Success);
    let receipt = Receipt::decode(&fs::read(world.path("out/receipt.polity")).unwrap()).unwrap();
    let genesis = world.polity.genesis.clone();
    let members = ProvenMembers { genesis, hand_overs: Vec::new(), membership: None };
    world.write("out/witnesses.polity", &Witnesses { members, receipts: vec![receipt] }.encode());
    let stay = || {
        assert_eq!(world.run_polity(RUN), Exit::Success);
        assert_eq!(world.run_polity("verify @out"), Exit::Success);
        world.path("out/witnesses.polity").exists()
    };
    fs::remove_file(world.path("in/a.csv")).unwrap();
    assert!(stay(), "all results are known");
    world.write("in/c.csv", b"c.csv");
    assert!(stay(), "one task is new");
    assert_eq!(kept(&world), names([]));
    change(&world, "b.csv", "d.csv");
    assert!(!stay());
    assert!(fs::exists(format!("{}/witnesses.polity", kept(&world)[0])).unwrap());
}
