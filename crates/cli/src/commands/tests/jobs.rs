//! Tests of jobs, from the command line to the result files, with every exit code.

use super::{
    polity::Fault,
    world::{World, listing},
};
use client::exit::Exit;
use std::fs;

#[test]
fn a_sweep_writes_its_results_and_a_valid_receipt() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "b.csv", "two.csv"]), Exit::Success);
    let expected = [
        ".polity/job",
        ".polity/run",
        ".polity/stdout/a.csv",
        ".polity/stdout/b.csv",
        ".polity/stdout/two.csv",
        "a.csv",
        "b.csv",
        "receipt.polity",
        "two.csv/two.csv",
        "two.csv/zz/more",
    ];
    assert_eq!(listing(&world.path("out")), expected);
    assert_eq!(world.read("out/a.csv"), "a.csv of a.csv\n");
    assert_eq!(world.read("out/.polity/stdout/b.csv"), "said by b.csv\n");
    assert_eq!(world.check_receipt().exit(), Exit::Success);
    assert_eq!(world.run_polity("verify @out/receipt.polity"), Exit::Success);
    assert_eq!(world.run_polity("verify @out --json"), Exit::Success);
}

#[test]
fn a_single_task_writes_at_the_top() {
    let world = World::new();
    world.write("x.csv", b"1");
    assert_eq!(world.run_polity("run @program.wasm --input @x.csv -o @out"), Exit::Success);
    let expected =
        [".polity/job", ".polity/run", ".polity/stdout/x.csv", "receipt.polity", "x.csv"];
    assert_eq!(listing(&world.path("out")), expected);
    assert_eq!(world.run_polity("run @program.wasm --json -o @out2"), Exit::Success);
}

#[test]
fn the_exit_code_of_the_program_is_returned() {
    assert_eq!(World::new().sweep(&["a.csv", "exit3.csv"]), Exit::Program(3));
}

#[test]
fn a_trap_has_the_exit_code_for_stopped_programs() {
    assert_eq!(World::new().sweep(&["a.csv", "exit3.csv", "trap.csv"]), Exit::Stopped);
}

#[test]
fn a_task_without_agreement_fails_the_run_and_other_results_are_kept() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "lost.csv"]), Exit::NotAgreed);
    assert_eq!(world.read("out/a.csv"), "a.csv of a.csv\n");
    assert_eq!(world.check_receipt().exit(), Exit::Success, "the receipt holds and says so");
}

#[test]
fn an_expired_job_is_a_timeout() {
    assert_eq!(World::new().sweep(&["a.csv", "late.csv"]), Exit::Timeout);
}

#[test]
fn a_refused_order_leaves_no_directory() {
    let world = World::with(Fault::Refuses, 4);
    assert_eq!(world.sweep(&["a.csv"]), Exit::Refused);
    assert!(!world.path("out").exists());
}

#[test]
fn too_few_owners_for_the_verification_are_refused() {
    let world = World::with(Fault::None, 2);
    let run = "run @program.wasm -o @out";
    assert_eq!(world.run_polity(&format!("{run} --verify 3of5")), Exit::Refused);
    assert_eq!(world.run_polity(run), Exit::Success, "the best available");
    let Ok(held) = world.check_receipt().result else { panic!("the receipt is invalid") };
    assert_eq!(held.receipt.body.order.payload.verification.to_string(), "2of2");
}

#[test]
fn without_a_running_node_the_command_fails() {
    let world = World::new();
    world.data.remove_api().unwrap();
    assert_eq!(world.sweep(&["a.csv"]), Exit::NoNode);
    // A node that was killed leaves its address behind.
    // Nothing listens on the port of a client, and no other test can take it.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    world.data.set_api(client.local_addr().unwrap(), "token").unwrap();
    assert_eq!(world.sweep(&["a.csv"]), Exit::NoNode);
    assert!(!world.path("out").exists());
}

#[test]
fn a_wrong_api_token_is_refused() {
    let world = World::new();
    let place = world.data.api().unwrap().unwrap();
    world.data.set_api(place.addr, "another token").unwrap();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Refused);
}

#[test]
fn an_invalid_or_contradicting_receipt_is_unverified() {
    for fault in [Fault::ForgesReceipt, Fault::ContradictsReceipt] {
        assert_eq!(World::with(fault, 4).sweep(&["a.csv"]), Exit::Unverified, "{fault:?}");
    }
}

#[test]
fn lost_results_are_unverified_and_the_receipt_is_kept() {
    let world = World::with(Fault::LosesResults, 4);
    assert_eq!(world.sweep(&["a.csv"]), Exit::Unverified);
    assert!(world.path("out/receipt.polity").exists());
    assert_eq!(world.run_polity("job get last -o @out"), Exit::Unverified);
}

#[test]
fn a_broken_event_stream_is_reopened() {
    let world = World::with(Fault::BreaksStream, 4);
    assert_eq!(world.sweep(&["a.csv", "b.csv", "c.csv"]), Exit::Success);
    assert_eq!(world.check_receipt().exit(), Exit::Success);
}

#[test]
fn a_job_is_followed_if_the_connection_broke_after_its_admission() {
    let world = World::with(Fault::BreaksAfterAdmission, 4);
    assert_eq!(world.sweep(&["a.csv", "b.csv"]), Exit::Success);
    assert_eq!(world.check_receipt().exit(), Exit::Success);
    let world = World::with(Fault::BreaksBeforeAdmission, 4);
    assert_eq!(world.sweep(&["a.csv", "b.csv"]), Exit::NoNode);
}

#[test]
fn invalid_input_is_refused_before_anything_is_sent() {
    let world = World::new();
    world.write("text.wasm", b"text");
    world.write("one/x.csv", b"1");
    world.write("two/x.csv", b"2");
    world.write("one_x.csv", b"3");
    world.write("job.toml", b"program = \"program.wasm\"\nfule = 1\n");
    world.write("full/something", b"1");
    let lines = [
        "run @missing.wasm",
        "run @text.wasm",
        "run @program.wasm --each @nothing/*.csv",
        "run @program.wasm --each @one/x.csv @one_x.csv @two/x.csv",
        "run @program.wasm --each @one @one_x.csv",
        "run @program.wasm --param x=1..1000001",
        "run @program.wasm --collect @none/all.csv",
        "run @job.toml",
        "run @program.wasm --input @missing.csv",
        "run @program.wasm --env =fast",
        "run @program.wasm -o @full",
        "run @program.wasm --timeout 365d -o @out",
    ];
    for line in lines {
        assert_eq!(world.run_polity(line), Exit::Usage, "{line}");
    }
    assert!(!world.path("out").exists());
}

#[test]
fn an_order_needs_the_key_of_the_nodes_owner_and_its_network() {
    let world = World::new();
    fs::remove_file(world.data.root().join("owner.key")).unwrap();
    world.data.owner_key_or_new([9; 32]).unwrap();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Usage);
    fs::remove_file(world.data.root().join("genesis.polity")).unwrap();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Usage);
}

#[test]
fn a_dry_run_orders_nothing() {
    let world = World::new();
    let line = "run @program.wasm --arg {} -o @out --dry-run";
    assert_eq!(world.run_polity(line), Exit::Success);
    assert_eq!(world.run_polity(&format!("{line} --json")), Exit::Success);
    assert!(!world.path("out").exists());
    assert_eq!(world.run_polity("job get last"), Exit::Usage, "there is no job");
}

#[test]
fn waiting_for_an_earlier_stage_writes_fewer_files() {
    let world = World::new();
    let run = "run @program.wasm --fresh --wait";
    assert_eq!(world.run_polity(&format!("{run} agreed -o @agreed")), Exit::Success);
    assert!(world.path("agreed/task").exists() && !world.path("agreed/receipt.polity").exists());
    assert_eq!(world.run_polity(&format!("{run} outcome -o @outcome")), Exit::Success);
    assert!(!world.path("outcome/task").exists());
}

#[test]
fn a_job_can_be_inspected_and_fetched_again() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv", "b.csv", "lost.csv"]), Exit::NotAgreed);
    let id = world.read("out/.polity/job");
    let id = id.trim();
    let short = &id[id.len() - 8..];
    fs::remove_file(world.path("out/a.csv")).unwrap();
    world.write("out/b.csv", b"damaged");
    assert_eq!(world.run_polity(&format!("job get {short} -o @out")), Exit::NotAgreed);
    assert_eq!(world.read("out/a.csv"), "a.csv of a.csv\n");
    assert_eq!(world.check_receipt().exit(), Exit::Success, "what was damaged is fetched again");
    for line in [
        "job list",
        "job list --json",
        "job describe last",
        &format!("job describe {id} --json"),
        "job logs last",
        "job logs last a.csv --json",
        "job logs last a.csv --stderr",
        "job logs last a.csv b.csv --stdout",
        "job logs last --follow",
        "job logs last --follow --json",
        "job describe --tasks",
        "node list",
        "node describe",
        "node list --json",
        "ledger head",
        "ledger block 0",
        "ledger block 0 --json",
    ] {
        assert_eq!(world.run_polity(line), Exit::Success, "{line}");
    }
    for line in [
        "job logs last nothing.csv",
        "job describe zzzzzzzz",
        "job describe x",
        "node describe zzzzzzzz",
        "ledger block 7",
    ] {
        assert_eq!(world.run_polity(line), Exit::Usage, "{line}");
    }
    assert_eq!(world.run_polity("job get last -o @in"), Exit::Usage, "something else is there");
    assert_eq!(world.run_polity("job cancel last"), Exit::Refused, "it is finished");
    assert_eq!(world.run_polity("job pause last"), Exit::Refused, "it is finished");
    assert_eq!(world.run_polity("job resume last"), Exit::Refused, "it is finished");
    assert_eq!(world.run_polity("job explain last --nodes"), Exit::Success);
    assert_eq!(world.run_polity("top --once"), Exit::Success);
    assert_eq!(world.run_polity("top --once --json"), Exit::Success);
    assert_eq!(world.run_polity("top"), Exit::Usage, "there is no terminal");
}

#[test]
fn the_same_inputs_are_not_sent_twice() {
    let world = World::new();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Success);
    // The node already has every block, so the second job sends nothing but its table.
    assert_eq!(world.run_polity("run @program.wasm --each @in/* -o @again"), Exit::Success);
    assert_eq!(world.read("again/a.csv"), world.read("out/a.csv"));
}

#[test]
fn a_key_that_others_can_read_is_refused() {
    use std::os::unix::fs::PermissionsExt;
    let world = World::new();
    let key = world.data.root().join("owner.key");
    fs::set_permissions(key, fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(world.sweep(&["a.csv"]), Exit::Usage);
}
