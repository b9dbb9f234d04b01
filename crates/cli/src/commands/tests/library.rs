//! Jobs of other programs, which use the crate `client` without the command line.

use super::{polity::Fault, values, world::World};
use api::{KernelEngine, Status};
use client::{
    Exit, Failure, Session, connect,
    job::{engine::EngineNeed, follow::Observer, order::Plan},
    run::{Reuse, Run, RunDraft, RunRequest},
    session::FinishedJob,
};
use identity::Digest;
use protocol::{End, InputPlace};
use tokio::runtime::Runtime;

struct Messages(Vec<String>);

impl Observer for Messages {
    fn message(&mut self, text: &str) {
        self.0.push(text.into());
    }
}

/// Runs the program once for each input, as a program in Rust would.
fn run(world: &World, inputs: &[&str]) -> Result<FinishedJob, Failure> {
    inputs.iter().for_each(|name| world.write(&format!("in/{name}"), name.as_bytes()));
    let files = [world.text("in/*")];
    let plan = Plan::sweep(&world.path("program.wasm"), &["{}"], &files)?;
    Runtime::new().unwrap().block_on(async {
        let session = Session::connect(&world.data).await?;
        let options = session.default_options()?;
        assert_eq!(options.verification.to_string(), "2of3");
        session.run(plan, &options, &world.path("out"), &mut Messages(Vec::new())).await
    })
}

#[test]
fn a_program_gets_the_end_of_every_task_and_a_receipt() {
    let world = World::new();
    let done = run(&world, &["a", "exit3"]).unwrap();
    let ends: Vec<_> =
        done.tasks.iter().map(|(name, outcome)| (name.as_str(), outcome.end)).collect();
    assert_eq!(ends, [("a", End::Exit(0)), ("exit3", End::Exit(3))]);
    assert_eq!(done.report.settled.len(), 2);
    assert_eq!(world.run_polity("verify @out"), Exit::Success);
}

#[test]
fn a_task_without_agreement_is_an_error_and_the_other_results_stay() {
    let world = World::new();
    let failure = run(&world, &["a", "lost"]).unwrap_err();
    assert_eq!(failure.exit, Exit::NotAgreed);
    assert!(failure.message.starts_with("no result for 1 of 2 tasks; lost: "), "{failure:?}");
    assert!(format!("{failure:?}").contains("polity job explain"), "{failure:?}");
    assert!(world.path("out/a").exists() && world.path("out/receipt.polity").exists());
}

#[test]
fn a_refused_job_leaves_no_directory_behind() {
    let world = World::with(Fault::Refuses, 4);
    assert_eq!(run(&world, &["a"]).unwrap_err().exit, Exit::Refused);
    assert!(!world.path("out").exists());
}

#[test]
fn a_job_that_still_runs_is_not_submitted_again() {
    let world = World::with(Fault::KeepsRunning, 4);
    world.write("in/a", b"a");
    let line = "run @program.wasm --each @in/* --arg {} --detach";
    assert_eq!(world.run_polity(line), Exit::Success);
    run(&world, &["a"]).unwrap();
    assert_eq!(world.polity.orders().len(), 1);
}

/// Orders what remains to be done for the files in `in`, unless `refusal` forbids a new job.
fn start(world: &World, reuse: Reuse, refusal: Option<Failure>) -> Result<Run, Failure> {
    let plan = Plan::sweep(&world.path("program.wasm"), &["{}"], &[world.text("in/*")])?;
    Runtime::new().unwrap().block_on(async {
        let node = connect::running(&world.data)?;
        let (session, missing) = Session::open_for(node, &world.data, &plan).await?;
        let options = session.default_options()?;
        let request = RunRequest { plan, options, after: Vec::new(), missing, refusal };
        let draft = RunDraft::prepare(&session, request, reuse, &mut ()).await?;
        let (run, remaining) = draft.decide(&mut ()).await?;
        let followed = remaining.start(&session, None, &mut ()).await?;
        assert_eq!(followed.map(|followed| followed.job), run.waits.then_some(run.job));
        Ok(run)
    })
}

#[test]
fn a_program_orders_only_the_tasks_without_known_results() {
    let world = World::new();
    run(&world, &["a", "b"]).unwrap();
    world.write("in/c", b"c");
    let tasks_of = |run: &Run| {
        let orders = world.polity.orders();
        orders.iter().find(|(job, _)| job.id() == run.job).unwrap().0.tasks
    };
    let partly_known = start(&world, Reuse::Known, None).unwrap();
    assert_eq!((partly_known.known.count(), tasks_of(&partly_known)), (2, 1));
    let fresh = start(&world, Reuse::Nothing, None).unwrap();
    assert_eq!((fresh.known.count(), tasks_of(&fresh)), (0, 3));
}

#[test]
fn a_draft_knows_that_its_order_is_invalid() {
    let world = World::new();
    world.write("in/a", b"a");
    let plan = Plan::sweep(&world.path("program.wasm"), &["{}"], &[world.text("in/*")]).unwrap();
    Runtime::new().unwrap().block_on(async {
        let node = connect::running(&world.data).unwrap();
        let (session, missing) = Session::open_for(node, &world.data, &plan).await.unwrap();
        let mut options = session.default_options().unwrap();
        options.verification.k = 4;
        let request = RunRequest { plan, options, after: Vec::new(), missing, refusal: None };
        let mut draft =
            RunDraft::prepare(&session, request, Reuse::Nothing, &mut ()).await.unwrap();
        draft.check(false).await;
        assert!(draft.request().refusal.as_ref().unwrap().message.contains("4 of 3 replicas"));
    });
}

#[test]
fn a_refusal_stops_only_a_run_that_needs_a_new_job() {
    let world = World::new();
    let first = run(&world, &["a"]).unwrap();
    let refusal = Failure::new(Exit::Refused, "too few owners");
    let known = start(&world, Reuse::Known, Some(refusal.clone())).unwrap();
    assert!(known.job == first.job && !known.waits && known.only_receipt().is_some());
    world.write("in/b", b"b");
    assert_eq!(start(&world, Reuse::Known, Some(refusal.clone())).unwrap_err(), refusal);
    assert_eq!(world.polity.orders().len(), 1);
}

#[test]
fn an_interpreter_gets_the_engine_for_scripts_and_places_only_once_all_nodes_have_it() {
    let (kernels, scripts) = (Digest([15; 32]), Digest([16; 32]));
    let status = |ready: Option<bool>| Status {
        kernel_engine: Some(KernelEngine { fingerprint: kernels, ready: true }),
        script_engine: ready.map(|ready| KernelEngine { fingerprint: scripts, ready }),
        ..values::status()
    };
    let world = World::new();
    let plan = |engine, home: &Status| {
        let places = vec![InputPlace { name: "a".into(), path: Some("data/a".into()) }];
        let plan = Plan::single(&world.path("program.wasm"), &[], &[]).unwrap();
        Plan { engine, places, ..plan }.with_places_for(home).unwrap()
    };
    let python = EngineNeed::PrefersScriptEngine { prefers_kernels: true };
    let javascript = EngineNeed::PrefersScriptEngine { prefers_kernels: false };
    let plain = values::status().fingerprint;
    for (need, ready, expected) in [
        (python, Some(true), scripts),
        (python, Some(false), kernels),
        (python, None, kernels),
        (javascript, Some(true), scripts),
        (javascript, Some(false), plain),
        (EngineNeed::PrefersKernels, Some(true), kernels),
        (EngineNeed::Plain, Some(true), plain),
        (EngineNeed::AsBefore(kernels), Some(true), kernels),
        (EngineNeed::AsBefore(scripts), Some(true), scripts),
    ] {
        let home = status(ready);
        assert_eq!(need.choose(&home).unwrap(), expected, "{need:?} {ready:?}");
        let plan = plan(need, &home);
        assert_eq!(plan.table.common().places.len(), usize::from(expected == scripts));
        assert_eq!(plan.table.cid(), plan.table_block.cid);
    }
}
