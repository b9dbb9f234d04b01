//! Tests of sweeps with parameters, lists, job files and collected outputs.

use super::world::{World, listing};
use client::exit::Exit;
use std::fs;

#[test]
fn every_combination_of_parameters_is_a_task_with_a_readable_name() {
    let world = World::new();
    let run = "run @program.wasm --param x=1..2,y=a,b --arg {x}{y} -o @out";
    assert_eq!(world.run_polity(run), Exit::Success);
    let results = listing(&world.path("out"));
    for name in ["x=1,y=a", "x=1,y=b", "x=2,y=a", "x=2,y=b"] {
        assert!(results.contains(&name.to_string()), "{results:?}");
    }
    let Ok(held) = world.check_receipt().result else { panic!("the receipt is invalid") };
    let table = &held.receipt.body.table;
    assert_eq!(table.args_of(&table.rows()[3]), ["2b"]);
    assert_eq!(table.rows()[3].params, [("x".into(), "2".into()), ("y".into(), "b".into())]);
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
}

#[test]
fn files_are_combined_with_the_rows_of_a_parameter_file() {
    let world = World::new();
    world.write("in/a.csv", b"a");
    world.write("in/b.csv", b"b");
    world.write("cases.csv", b"x,y\n1,2\n3,4\n");
    let run = "run @program.wasm --each @in/*.csv --param-file @cases.csv --arg {} -o @out";
    assert_eq!(world.run_polity(run), Exit::Success);
    let Ok(held) = world.check_receipt().result else { panic!("the receipt is invalid") };
    let table = &held.receipt.body.table;
    let names: Vec<_> = table.rows().iter().map(|task| task.name.as_str()).collect();
    assert_eq!(names, ["a.csv,x=1,y=2", "a.csv,x=3,y=4", "b.csv,x=1,y=2", "b.csv,x=3,y=4"]);
    assert_eq!(table.args_of(&table.rows()[2]), ["b.csv"], "arguments still name the file");
}

#[test]
fn an_array_counts_from_zero_and_another_seed_makes_new_tasks() {
    let world = World::new();
    assert_eq!(world.run_polity("run @program.wasm --array 3 -o @out"), Exit::Success);
    assert_eq!(world.read("out/index=2"), "index=2 of index=2\n");
    assert_eq!(world.run_polity("run @program.wasm --array 3 --seed more -o @more"), Exit::Success);
    let orders = world.polity.orders();
    assert_eq!(orders.len(), 2, "another seed is known to nobody");
    assert_ne!(orders[0].0.seed, orders[1].0.seed);
}

#[test]
fn files_with_the_same_name_run_under_different_names() {
    let world = World::new();
    world.write("one/x.csv", b"1");
    world.write("two/x.csv", b"2");
    assert_eq!(world.run_polity("run @program.wasm --each @*/x.csv -o @out"), Exit::Success);
    assert_eq!(world.read("out/one_x.csv"), "one_x.csv of one_x.csv\n");
    assert!(world.path("out/two_x.csv").exists());
}

#[test]
fn printed_and_written_outputs_are_collected_in_order() {
    let world = World::new();
    let collect = "--collect @out/said --collect @files={}";
    let run = &format!("run @program.wasm --param x=2,10,1 -o @out {collect}");
    assert_eq!(world.run_polity(run), Exit::Success);
    assert_eq!(world.read("out/said"), "said by x=2\nsaid by x=10\nsaid by x=1\n");
    assert_eq!(world.read("files"), "x=2 of x=2\nx=10 of x=10\nx=1 of x=1\n");
}

#[test]
fn verify_follows_collected_tables_and_fails_if_one_is_edited() {
    let world = World::new();
    // The second run has a known result between two new ones.
    for names in [&["b"][..], &["a", "c"]] {
        for name in names {
            world.write(&format!("study/raw/{name}"), name.as_bytes());
        }
        let collect = "--collect @study/out/said --collect @study/all={}";
        let run = format!("run @program.wasm --each @study/raw/* -o @study/out {collect}");
        assert_eq!(world.run_polity(&run), Exit::Success);
    }
    assert_eq!(
        world.run_polity("run @program.wasm --input @study/all -o @study/next"),
        Exit::Success
    );
    let verify = |what: &str| world.run_polity(&format!("verify {what} --inputs @program.wasm"));
    for what in ["@study --rerun", "@study --rerun --sample 2 --json", "@study/out @study/next"] {
        assert_eq!(verify(what), Exit::Success, "{what}");
    }
    assert_eq!(verify("@study --rerun --task a"), Exit::Usage);
    assert_eq!(world.run_polity("verify @study"), Exit::Unverified, "the program is elsewhere");
    world.write("study/all", b"edited");
    assert_eq!((verify("@study"), verify("@study/out")), (Exit::Unverified, Exit::Success));
    world.write("study/out/said", b"edited");
    assert_eq!(verify("@study/out"), Exit::Unverified);
}

#[test]
fn failed_tasks_are_not_collected_and_the_header_is_kept_once() {
    let world = World::new();
    for name in ["a.csv", "exit3.csv", "lost.csv", "z.csv"] {
        world.write(&format!("in/{name}"), name.as_bytes());
    }
    let run = "run @program.wasm --each @in/* -o @out --collect @all --collect-header";
    assert_eq!(world.run_polity(run), Exit::NotAgreed);
    assert_eq!(world.read("all"), "said by a.csv\nsaid by z.csv\n", "another first line is kept");
    // All successful results are known now, and are collected again.
    fs::remove_file(world.path("all")).unwrap();
    let again = "run @program.wasm --each @in/* --collect @all -o @again";
    assert_eq!(world.run_polity(again), Exit::NotAgreed);
    assert_eq!(world.read("all"), "said by a.csv\nsaid by z.csv\n");
}

#[test]
fn collecting_an_output_that_no_task_wrote_fails_and_keeps_the_file() {
    let world = World::new();
    world.write("all.csv", b"yesterday\n");
    let run = |collect: &str| world.run_polity(&format!("run @program.wasm -o @out {collect}"));
    assert_eq!(run("--collect @all.csv=rwo.csv"), Exit::Unverified);
    assert_eq!(world.read("all.csv"), "yesterday\n");
    // One of the two outputs exists, and all results are known now.
    assert_eq!(run("--collect @all.csv=rwo.csv --collect @new.csv={}"), Exit::Unverified);
    assert_eq!(
        (world.read("all.csv"), world.read("new.csv")),
        ("yesterday\n".into(), "task of task\n".into())
    );
    assert_eq!(run("--collect @all.csv={}"), Exit::Success);
    assert_eq!(world.read("all.csv"), "task of task\n");
    assert_eq!(run("--collect @all.csv --collect @all.csv={}"), Exit::Usage, "two in one");
}

#[test]
fn content_of_the_user_is_kept_beside_a_collected_file() {
    let world = World::new();
    world.write("all.csv", b"my notes\n");
    let run = |x: &str| {
        let line = format!("run @program.wasm --param x={x} --collect @all.csv -o @{x}");
        world.run_polity(&line)
    };
    assert_eq!(run("1"), Exit::Success);
    assert_eq!(world.read("all.csv"), "said by x=1\n");
    assert_eq!(world.read("all.csv.before"), "my notes\n");
    // Later runs replace what this one wrote.
    assert_eq!((run("1"), run("2")), (Exit::Success, Exit::Success));
    assert_eq!(world.read("all.csv"), "said by x=2\n");
    assert!(!world.path("all.csv.before-2").exists());
}

#[test]
fn inputs_cannot_be_the_target_of_collect() {
    let world = World::new();
    world.write("in/a.csv", b"a");
    world.write("in/b.csv", b"b");
    world.write("cases.csv", b"x\n1\n");
    let program = fs::read(world.path("program.wasm")).unwrap();
    for run in [
        "run @program.wasm --each @in/*.csv --collect @in/b.csv",
        "run @program.wasm --input @in/a.csv --collect @in/../in/a.csv",
        "run @program.wasm --param-file @cases.csv --collect @cases.csv",
        "run @program.wasm --collect @program.wasm",
    ] {
        assert_eq!(world.run_polity(&format!("{run} -o @out")), Exit::Usage, "{run}");
    }
    assert!(world.polity.orders().is_empty());
    assert_eq!((world.read("in/a.csv"), world.read("in/b.csv")), ("a".into(), "b".into()));
    assert_eq!(world.read("cases.csv"), "x\n1\n");
    assert_eq!(fs::read(world.path("program.wasm")).unwrap(), program);
}

#[test]
fn results_cannot_be_the_target_of_collect() {
    let world = World::new();
    let run =
        |file: &str| world.run_polity(&format!("run @program.wasm -o @out --collect @out/{file}"));
    assert_eq!(run("receipt.polity"), Exit::Usage);
    assert!(world.polity.orders().is_empty());
    assert_eq!(run("task"), Exit::Usage, "the task wrote a file of this name");
    assert_eq!(world.read("out/task"), "task of task\n");
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
}

#[test]
fn a_target_of_collect_with_the_name_of_a_task_is_refused_before_the_job() {
    let world = World::new();
    let run = |file: &str| {
        let run = "run @program.wasm --param x=1..3 -o @out --collect";
        world.run_polity(&format!("{run} {file}"))
    };
    assert_eq!(run("@out/x==2"), Exit::Usage);
    assert!(world.polity.orders().is_empty());
    assert!(!world.path("out").exists());
    assert_eq!(run("@out/all"), Exit::Success);
}

#[test]
fn the_lock_of_a_killed_command_is_no_unknown_file() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Success);
    world.write("out/.polity/lock", b"");
    world.write("out/.polity/other", b"");
    let text = world.check_receipt().text();
    assert!(text.contains(".polity/other") && !text.contains(".polity/lock"), "{text}");
}

#[test]
fn collecting_waits_for_files() {
    let world = World::new();
    let run = "run @program.wasm --wait outcome --collect @all -o @out";
    assert_eq!(world.run_polity(run), Exit::Success);
    assert_eq!(world.read("all"), "said by task\n");
    let single = "run @program.wasm --wait outcome --verify single --seed 2 -o @single";
    assert_eq!(world.run_polity(single), Exit::Success);
    assert!(world.path("single/task").exists(), "the first outcome is the only one");
}

#[test]
fn a_job_file_runs_like_its_command_line() {
    let world = World::new();
    world.write("in/a.csv", b"a");
    let run = "run @program.wasm --each @in/*.csv --param x=1..3 --arg {x} -o @out";
    assert_eq!(world.run_polity(&format!("{run} --save @job.toml --dry-run")), Exit::Success);
    assert!(!world.path("out").exists() && world.polity.orders().is_empty());
    assert_eq!(world.run_polity("run @job.toml"), Exit::Success);
    assert!(world.path("out/a.csv,x=3").exists());
    assert_eq!(
        world.run_polity(&format!("{run} --save @job.toml")),
        Exit::Success,
        "the same file"
    );
    assert_eq!(world.polity.orders().len(), 1, "and the same run: all is known");
    assert_eq!(world.run_polity("run @job.toml --param x=9 -o @nine"), Exit::Success);
    assert!(world.path("nine/a.csv,x=9").exists());
    assert_eq!(world.run_polity("run @job.toml --fuel 1 --save @job.toml"), Exit::Usage);
}

#[test]
fn a_job_file_of_version_0_1_0_finds_the_paths_in_its_list_beside_itself() {
    let world = World::new();
    world.write("job/data/a.csv", b"a");
    world.write("job/data/b.csv", b"b");
    world.write("job/list.txt", b"data/a.csv\ndata/b.csv\n");
    world.write("job/program.wasm", b"\0asm");
    let text = "# A job for 'polity run'. Paths are as seen from this file.\n\
                program = \"program.wasm\"\neach = [\"@list.txt\"]\narg = [\"{}\"]\n\
                output = \"results\"\n";
    world.write("job/listed.toml", text.as_bytes());
    assert_eq!(world.run_polity("run @job/listed.toml"), Exit::Success);
    assert_eq!(world.read("job/results/b.csv"), "b.csv of b.csv\n");
    // A saved copy contains the directory of the lists.
    assert_eq!(
        world.run_polity("run @job/listed.toml --save @again.toml --dry-run"),
        Exit::Success
    );
    assert!(world.read("again.toml").contains("/job\"\n"), "{}", world.read("again.toml"));
    assert_eq!(world.run_polity("run @again.toml -o @again"), Exit::Success);
    assert_eq!(world.read("again/a.csv"), "a.csv of a.csv\n");
}

#[test]
fn a_job_can_wait_for_other_jobs() {
    let world = World::new();
    assert_eq!(world.run_polity("run @program.wasm -o @out"), Exit::Success);
    let first = world.read("out/.polity/job");
    let line = format!("run @program.wasm --seed 2 --after last --after {} -o @two", first.trim());
    assert_eq!(world.run_polity(&line), Exit::Success);
    let (_, after) = &world.polity.orders()[1];
    assert_eq!(after.iter().map(ToString::to_string).collect::<Vec<_>>(), [first.trim()]);
    let line = "run @program.wasm --seed 3 --after zzzzzzzz -o @three";
    assert_eq!(world.run_polity(line), Exit::Usage);
}

#[test]
fn results_of_a_detached_job_are_fetched_later() {
    let world = World::new();
    assert_eq!(world.run_polity("run @program.wasm --detach"), Exit::Success);
    assert_eq!(world.run_polity("run @program.wasm --seed 2 --detach -o @out"), Exit::Success);
    assert_eq!(listing(&world.path("out")), [".polity/job", ".polity/run"]);
    assert_eq!(world.run_polity("job follow last -o @out"), Exit::Success);
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
    assert!(world.path("out/task").exists());
}
