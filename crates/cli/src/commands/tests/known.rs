//! Tests of reusing known results, following running jobs, and running failed tasks again.

use super::{
    polity::Fault,
    world::{Engine, FakeLaunch, World, listing},
};
use client::{
    exit::Exit,
    job::{layout, manifest::Manifest},
    verify,
};
use std::fs;

/// A test world in which tasks with these names were run, with their results in `out`.
fn world_with_results(names: &[&str]) -> World {
    let world = World::new();
    world.sweep(names);
    world
}

fn orders(world: &World) -> usize {
    world.polity.orders().len()
}

#[test]
fn a_repeated_run_reuses_the_receipt() {
    let world = world_with_results(&["a.csv", "b.csv", "two.csv"]);
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @again"), Exit::Success);
    assert_eq!(orders(&world), 1);
    let mut expected = listing(&world.path("out"));
    expected.retain(|path| path != ".polity/job");
    assert_eq!(listing(&world.path("again")), expected);
    let receipt = |dir: &str| fs::read(world.path(dir).join("receipt.polity")).unwrap();
    assert_eq!(receipt("again"), receipt("out"));
    for place in ["verify @again", "verify @again/receipt.polity", "verify @out --json"] {
        assert_eq!(world.run_polity(place), Exit::Success, "{place}");
    }
    world.write("again/b.csv", b"changed");
    assert_eq!(world.run_polity("verify @again"), Exit::Unverified);
    fs::remove_file(world.path("again/two.csv/zz/more")).unwrap();
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @again"), Exit::Success);
    assert_eq!(world.run_polity("verify @again"), Exit::Success, "what was missing is there again");
    assert_eq!(world.read("again/b.csv.before"), "changed", "and nothing of the user is lost");
    assert_eq!(orders(&world), 1);
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @again --fresh"), Exit::Success);
    assert_eq!(orders(&world), 2);
    assert_eq!(world.run_polity("verify @again"), Exit::Success);
}

#[test]
fn last_means_the_job_whose_results_a_run_has_reused() {
    let world = world_with_results(&["a.csv", "b.csv"]);
    world.write("other/c.csv", b"c.csv");
    for line in [
        "run @program.wasm --each @other/* -o @between",
        "run @program.wasm --each @in/* -o @again",
        "job get last -o @got",
    ] {
        assert_eq!(world.run_polity(line), Exit::Success, "{line}");
    }
    assert_eq!(orders(&world), 2);
    assert_eq!(world.read("got/b.csv"), world.read("again/b.csv"));
}

#[test]
fn only_unknown_tasks_are_ordered_and_every_receipt_is_checked() {
    let world = world_with_results(&["a.csv", "b.csv"]);
    world.write("in/c.csv", b"c.csv");
    fs::remove_file(world.path("in/a.csv")).unwrap();
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @more"), Exit::Success);
    let jobs = world.polity.orders();
    assert_eq!((jobs.len(), jobs[1].0.tasks), (2, 1));
    let known = format!(".polity/receipts/{}.polity", jobs[0].0.id());
    let expected = [
        ".polity/job",
        &known,
        ".polity/run",
        ".polity/stdout/b.csv",
        ".polity/stdout/c.csv",
        "b.csv",
        "c.csv",
        "receipt.polity",
    ];
    assert_eq!(listing(&world.path("more")), expected);
    assert_eq!(world.read("more/b.csv"), "b.csv of b.csv\n");
    for place in ["verify @more", "verify @more --json", "verify @more/receipt.polity"] {
        assert_eq!(world.run_polity(place), Exit::Success, "{place}");
    }
    for file in ["more/b.csv", "more/c.csv"] {
        let right = world.read(file);
        world.write(file, b"changed");
        assert_eq!(world.run_polity("verify @more"), Exit::Unverified, "{file}");
        world.write(file, right.as_bytes());
    }
    let mut forged = fs::read(world.path("more").join(&known)).unwrap();
    let middle = forged.len() / 2;
    forged[middle] ^= 1;
    world.write(&format!("more/{known}"), &forged);
    assert_eq!(world.run_polity("verify @more"), Exit::Unverified);
    fs::remove_file(world.path("more").join(&known)).unwrap();
    assert_ne!(world.run_polity("verify @more"), Exit::Success);
}

#[test]
fn of_many_receipts_only_one_and_the_faulty_are_reported_in_full() {
    let world = World::new();
    for x in 1..=5 {
        let run = format!("run @program.wasm --param x={x} --verify 2of3 -o @{x}");
        assert_eq!(world.run_polity(&run), Exit::Success);
    }
    assert_eq!(world.run_polity("run @program.wasm --param x=1..6 -o @out"), Exit::Success);
    let pins = verify::NetworkPins::one(world.polity.genesis.network(), "test");
    let check = || verify::check_at(&world.path("out"), None, &pins).unwrap();
    let text = check().text();
    assert_eq!(text.matches("not proven").count(), 1, "{text}");
    assert_eq!(text.matches(": 1 task, 2 files").count(), 5, "{text}");
    world.write("out/x=6", b"changed");
    let text = check().text();
    assert!(text.contains("FAIL: ") && text.contains("x=6 (changed)"), "{text}");
}

/// Checks the results of five jobs with `3of3` and these arguments, after the last result and its
/// receipt were replaced with those of the `foreign` run.
fn with_foreign_result(args: &str, foreign: &str) -> verify::Checked {
    let world = World::new();
    world.write("other.wasm", b"\0asm other");
    world.write("fit.py", b"print(1)");
    world.write("other/fit.py", b"print(2)");
    for x in ["1", "2", "3", "4", "5", "1..5"] {
        let run = format!("run @program.wasm {args} --param x={x} --verify 3of3 -o @{x}");
        assert_eq!(world.run_polity(&run), Exit::Success);
    }
    let dir = world.path("1..5");
    let mut manifest = Manifest::read(&dir).unwrap().unwrap();
    let last = manifest.known.last_mut().unwrap();
    let run = format!("run {foreign} --param {} --fresh -o @foreign", last.tasks[0].1);
    assert_eq!(world.run_polity(&run), Exit::Success);
    last.job = layout::job_in(&world.path("foreign")).unwrap();
    fs::copy(world.path("foreign/receipt.polity"), layout::known_receipt(&dir, &last.job)).unwrap();
    manifest.write(&dir).unwrap();
    let pins = verify::NetworkPins::one(world.polity.genesis.network(), "test");
    verify::check_at(&dir, None, &pins).unwrap()
}

#[test]
fn a_receipt_of_another_program_or_script_fails_a_directory() {
    let other_script = "@program.wasm --arg fit.py --input @other/fit.py --verify 3of3";
    for (args, foreign) in
        [("", "@other.wasm --verify single"), ("--arg fit.py --input @fit.py", other_script)]
    {
        let checked = with_foreign_result(args, foreign);
        let text = checked.text();
        assert_eq!(checked.exit(), Exit::Unverified, "{text}");
        assert!(
            text.contains("come from 2 programs") && text.matches("FAIL").count() == 1,
            "{text}"
        );
        assert_eq!(text.matches("not proven").count(), 2, "{text}");
    }
}

#[test]
fn a_directory_shows_every_level_of_agreement() {
    let checked = with_foreign_result("", "@program.wasm --verify single");
    let text = checked.text();
    assert_eq!(checked.exit(), Exit::Success, "{text}");
    assert!(text.contains("3of3") && text.contains("only one node computed them"), "{text}");
    assert_eq!(checked.json()["groups"][1]["verification"], "single");
    assert_eq!(checked.caveats(), ["the levels of agreement differ, and the lowest is single"]);
}

#[test]
fn a_false_manifest_is_detected() {
    let world = world_with_results(&["a.csv", "b.csv"]);
    world.write("in/c.csv", b"c.csv");
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @more"), Exit::Success);
    let right = Manifest::read(&world.path("more")).unwrap().unwrap();
    let verify = |manifest: &Manifest| {
        manifest.write(&world.path("more")).unwrap();
        world.run_polity("verify @more")
    };
    let mut renamed = right.clone();
    let tasks = &mut renamed.known[0].tasks;
    (tasks[0].1, tasks[1].1) = (tasks[1].1.clone(), tasks[0].1.clone());
    assert_eq!(verify(&renamed), Exit::Unverified, "results are not interchanged");
    let mut less = right.clone();
    less.known[0].tasks.pop();
    assert_eq!(verify(&less), Exit::Unverified, "a task has no receipt");
    let first = less.known[0].tasks[0].clone();
    less.known[0].tasks.push(first);
    assert_eq!(verify(&less), Exit::Unverified, "one task does not count twice");
    let mut other = right.clone();
    other.known[0].job = world.polity.orders()[1].0.id();
    assert_ne!(verify(&other), Exit::Success);
    assert_eq!(verify(&right), Exit::Success);
}

#[test]
fn tasks_of_several_receipts_can_be_run_again_by_name() {
    let world = world_with_results(&["a.csv", "b.csv"]);
    world.write("in/c.csv", b"c.csv");
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @more"), Exit::Success);
    let verify = "verify @more --rerun --program @program.wasm --inputs @in";
    for (line, ran) in [(verify.to_string(), 3), (format!("{verify} --task b.csv"), 1)] {
        let launch = FakeLaunch::default();
        assert_eq!(world.run_with_launch(&launch, &line), Exit::Success);
        assert_eq!(launch.rerun.lock().unwrap().len(), ran);
    }
    let wrong = FakeLaunch { engine: Engine::Wrong, ..FakeLaunch::default() };
    assert_eq!(world.run_with_launch(&wrong, verify), Exit::Unverified);
    assert_eq!(world.run_polity(&format!("{verify} --task d.csv")), Exit::Usage);
}

#[test]
fn results_with_weaker_verification_are_not_reused() {
    let world = World::new();
    world.write("x.csv", b"x");
    let run = "run @program.wasm --input @x.csv";
    assert_eq!(world.run_polity(&format!("{run} --verify 2of3 -o @two")), Exit::Success);
    assert_eq!(world.run_polity(&format!("{run} --verify single -o @single")), Exit::Success);
    assert_eq!(orders(&world), 1, "more is enough");
    assert_eq!(world.run_polity(&format!("{run} --verify 3of3 -o @three")), Exit::Success);
    assert_eq!(orders(&world), 2, "less is not");
    let sealed = format!("{run} --verify single --placement sealed -o @sealed");
    assert_eq!(world.run_polity(&sealed), Exit::Success);
    assert_eq!(orders(&world), 3, "nor is another draw");
    assert_eq!(
        world.run_polity(&format!("{run} --verify single --fuel 5G -o @fuel")),
        Exit::Success
    );
    assert_eq!(orders(&world), 4, "nor another limit");
    assert_eq!(world.run_polity(&format!("{run} --verify 2of3 --wall 5m -o @wall")), Exit::Success);
    assert_eq!(orders(&world), 4, "wall time changes no result");
}

#[test]
fn an_invalid_receipt_is_not_reused() {
    let world = World::with(Fault::ForgesReceipt, 4);
    assert_eq!(world.sweep(&["a.csv"]), Exit::Unverified);
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @again"), Exit::Unverified);
    assert_eq!(orders(&world), 2, "it ran once more");
    let world = world_with_results(&["a.csv"]);
    world.polity.lose_receipts();
    world.run_polity("run @program.wasm --each @in/* -o @again");
    assert_eq!(orders(&world), 2);
}

#[test]
fn a_running_job_is_followed() {
    let world = World::with(Fault::KeepsRunning, 4);
    let run = "run @program.wasm --array 3";
    assert_eq!(world.run_polity(&format!("{run} --detach -o @out")), Exit::Success);
    assert_eq!(world.run_polity(&format!("{run} --detach --fresh")), Exit::Success);
    assert_eq!(orders(&world), 2, "that was wanted");
    assert_eq!(world.run_polity(&format!("{run} --detach -o @out")), Exit::Success);
    assert_eq!(world.run_polity(&format!("{run} -o @out")), Exit::Success);
    assert_eq!(orders(&world), 2);
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    assert_eq!(world.run_polity(&format!("{run} -o @more --after last")), Exit::Success);
    assert_eq!(orders(&world), 2, "it is known by now");
}

#[test]
fn known_results_are_fetched_with_those_of_the_running_job() {
    let world = World::with(Fault::KeepsRunning, 4);
    let run = "run @program.wasm --param";
    assert_eq!(world.run_polity(&format!("{run} x=1,2 --detach")), Exit::Success);
    assert_eq!(world.run_polity("job get last -o @two"), Exit::Success);
    assert_eq!(world.run_polity(&format!("{run} x=1..4 --detach -o @four")), Exit::Success);
    assert_eq!(world.polity.orders()[1].0.tasks, 2);
    assert!(!world.path("four/x=1").exists());
    assert_eq!(world.run_polity("job get last -o @four"), Exit::Success);
    for name in ["x=1", "x=4"] {
        assert_eq!(world.read(&format!("four/{name}")), format!("{name} of {name}\n"));
    }
    assert_eq!(world.run_polity("verify @four"), Exit::Success);
}

#[test]
fn failed_tasks_run_again_and_other_results_are_kept() {
    let world = world_with_results(&["a.csv", "b.csv", "exit3.csv", "lost.csv"]);
    assert_eq!(world.run_polity("rerun --failed --dry-run"), Exit::Success);
    assert_eq!(world.run_polity("rerun last --failed --fuel 5G -o @out"), Exit::NotAgreed);
    let jobs = world.polity.orders();
    assert_eq!((jobs.len(), jobs[1].0.tasks, jobs[1].0.limits.fuel), (2, 2, 5_000_000_000));
    assert_eq!(jobs[1].0.verification, jobs[0].0.verification);
    assert_eq!((jobs[1].0.program, jobs[1].0.seed), (jobs[0].0.program, jobs[0].0.seed));
    assert_eq!(world.run_polity("verify @out"), Exit::Success, "four tasks, two receipts");
    fs::remove_file(world.path("out/a.csv")).unwrap();
    assert_eq!(world.run_polity("verify @out"), Exit::Unverified);
    let id = jobs[0].0.id().to_string();
    let begin = format!("rerun {} --verify 3of3 -o @all", &id[..30]);
    assert_eq!(world.run_polity(&begin), Exit::NotAgreed);
    let jobs = world.polity.orders();
    assert_eq!((jobs.len(), jobs[2].0.tasks, jobs[2].0.verification.k), (3, 4, 3));
    assert!(world.path("all/a.csv").exists());
    assert_eq!(world.run_polity("rerun bafy"), Exit::Usage, "several jobs begin so");
}

#[test]
fn a_repeated_rerun_continues_with_the_tasks_that_failed_again() {
    let world = world_with_results(&["a.csv", "exit3.csv", "large.csv"]);
    assert_eq!(world.run_polity("rerun last --failed --fuel 5T -o @out"), Exit::Program(3));
    assert_eq!(world.run_polity("rerun last --failed -o @out"), Exit::Program(3));
    let jobs = world.polity.orders();
    assert_eq!(jobs.iter().map(|(job, _)| job.tasks).collect::<Vec<_>>(), [3, 2, 1]);
    assert_eq!(jobs[2].0.limits, jobs[1].0.limits, "it keeps the limits of the last job");
    assert_eq!(world.run_polity("verify @out"), Exit::Success, "three tasks, three receipts");
    // Another directory gets the results of all jobs, too.
    assert_eq!(world.run_polity("rerun last --failed -o @all"), Exit::Program(3));
    for name in ["a.csv", "large.csv"] {
        assert_eq!(world.read(&format!("all/{name}")), format!("{name} of {name}\n"));
    }
}

#[test]
fn a_refused_order_keeps_complete_results() {
    let world = World::with(Fault::None, 2);
    world.sweep(&["a.csv", "exit3.csv"]);
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    assert_eq!(world.run_polity("rerun --failed --verify 3of5 -o @out"), Exit::Refused);
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    world.polity.refuse();
    assert_eq!(world.run_polity("rerun --failed -o @out"), Exit::Refused);
    assert_eq!(world.run_polity("verify @out"), Exit::Success, "two parts of one receipt");
    let known = "run @program.wasm --each @in/a.csv --verify 2of2 -o @known";
    assert_eq!(world.run_polity(known), Exit::Success, "what is known needs no order");
}

#[test]
fn without_failed_tasks_nothing_runs_again() {
    let world = world_with_results(&["a.csv"]);
    assert_eq!(world.run_polity("rerun --failed -o @again"), Exit::Success);
    assert_eq!(orders(&world), 1);
    assert!(!world.path("again").exists());
    assert_eq!(world.run_polity("rerun -o @again"), Exit::Success);
    assert_eq!(orders(&world), 2);
}

#[test]
fn a_running_job_cannot_be_run_again() {
    let world = World::with(Fault::KeepsRunning, 4);
    assert_eq!(world.run_polity("run @program.wasm --detach"), Exit::Success);
    assert_ne!(world.run_polity("rerun --failed"), Exit::Success);
    assert_eq!(orders(&world), 1);
}

#[test]
fn many_known_results_are_found_in_one_query() {
    let world = World::new();
    let run = "run @program.wasm --param x=1..200";
    assert_eq!(world.run_polity(&format!("{run} -o @out")), Exit::Success);
    assert_eq!(world.run_polity(&format!("{run},9999 -o @again")), Exit::Success);
    let jobs = world.polity.orders();
    assert_eq!((jobs.len(), jobs[1].0.tasks), (2, 1));
    let pins = verify::NetworkPins::one(world.polity.genesis.network(), "test");
    let checked = verify::check_at(&world.path("again"), None, &pins).unwrap();
    assert_eq!(checked.exit(), Exit::Success);
    assert!(checked.text().contains("201 tasks, 2 receipts"), "{}", checked.text());
}

fn doubts_about(checked: &verify::Checked) -> String {
    let summary = verify::Summary::of(checked, &verify::Review::default()).unwrap();
    summary.overview(true).doubts.join(" ")
}

#[test]
fn a_result_with_another_seed_or_variable_is_a_doubt() {
    for option in ["--seed 7", "--env DROP=1"] {
        let doubts = doubts_about(&with_foreign_result("", &format!("@program.wasm {option}")));
        assert!(doubts.contains("did not all have the same"), "{doubts}");
    }
}

#[test]
fn a_task_that_is_left_out_is_a_doubt_and_a_replaced_one_is_not() {
    let world = world_with_results(&["a.csv", "b.csv", "c.csv"]);
    world.write("in/b.csv", b"corrected");
    fs::remove_file(world.path("in/c.csv")).unwrap();
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @more"), Exit::Success);
    let checked = verify::check_at(&world.path("more"), None, &verify::NetworkPins::default());
    let doubts = doubts_about(&checked.unwrap());
    assert!(doubts.contains("leave out 1 of 3 signed tasks"), "{doubts}");
}

#[test]
fn a_new_sample_runs_alone() {
    for tasks in ["--samples @sheet.csv", "--each @smp/*/"] {
        let world = World::new();
        world.write("smp/README", b"not a sample");
        let mut rows = String::new();
        let mut add = |sample: &str| {
            world.write(&format!("smp/{sample}/1.fq"), sample.as_bytes());
            world.write(&format!("smp/{sample}/2.fq"), b"mate");
            rows.insert_str(0, &format!("{sample},smp/{sample}/1.fq,smp/{sample}/2.fq\n"));
            world.write("sheet.csv", format!("sample,fastq_1,fastq_2\n{rows}").as_bytes());
        };
        add("b");
        add("c");
        let run = format!("run @program.wasm {tasks} --param k=1,2 -o @out --save @job.toml");
        assert_eq!(world.run_polity(&run), Exit::Success);
        add("a");
        assert_eq!(world.run_polity("run @job.toml"), Exit::Success);
        let ordered: Vec<_> = world.polity.orders().iter().map(|(job, _)| job.tasks).collect();
        assert_eq!(ordered, [4, 2], "{tasks}");
        let mixed = "run @program.wasm --each @smp/a @smp/README --dry-run";
        assert_eq!(world.run_polity(mixed), Exit::Usage);
    }
}
