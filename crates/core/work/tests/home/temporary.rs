//! Temporary nodes: they join for jobs that wait, take what fits, and leave.

use crate::{
    worker::{
        Behaviour::{self, Honest, Silent},
        Worker,
    },
    world::{WALL_MS, World, key},
};
use identity::{Digest, PublicKey};
use protocol::{
    Ineligible, JobId, Kind, Limits, NoResult, NodeRecord, NodeRequirements, NotAgreed, Profile,
    Scheduling, TEMPORARY_LABEL, TaskIndex, Verification, linux::linux_engine,
};
use std::collections::BTreeSet;
use work::{Backlog, Config, Input, Obstacle, PlannedNode};

const HOUR_MS: u64 = 3_600_000;

/// One node for each owner. The home runs no tasks itself.
fn start(owners: &[u8]) -> World {
    let mut world = World::scored(&vec![Honest; owners.len()], owners, Config::default());
    world.step(Input::VerdictFuel(u64::MAX));
    world.connect_all();
    world.step(Input::Cordon { node: world.me(), reason: Some("login node".into()) });
    world
}

/// Four cores, and memory for two tasks.
fn profile() -> Profile {
    Profile { cores: 4, memory_bytes: 1 << 30, ..Profile::default() }
}

fn send_roster(world: &mut World) {
    // The first draw of a job is at the height after the ledger's.
    world.ledger.height = world.ledger.height.next().next();
    world.step(Input::Roster { height: world.ledger.height, roster: world.ledger.roster.clone() });
}

/// A temporary node of the home's owner joins, and the home draws its jobs again.
fn join(world: &mut World, n: u8, behaviour: Behaviour, span_ms: u64) -> PublicKey {
    let worker = Worker::new(key(3, n), behaviour, world.network);
    let node = worker.public();
    world.workers.insert(node, worker);
    let record = NodeRecord { owner: key(1, 0).public(), since: world.ledger.height };
    world.ledger.roster.set_node(node, record);
    send_roster(world);
    let until = (TEMPORARY_LABEL.into(), world.now.after_ms(span_ms).0.to_string());
    let profile =
        Box::new(Profile { labels: [until, protocol::slurm_label()].into(), ..profile() });
    world.step(Input::Profile { node, profile, rtt_ms: Some(1) });
    world.connect(node);
    let (drawn, beacon) = (world.ledger.height, Digest([100 + n; 32]));
    let roster = world.ledger.roster.clone();
    world.ledger.redraws.insert(drawn, (beacon, roster.clone()));
    world.step(Input::Redraw { drawn, beacon, roster });
    assert!(!world.work.needs_redraw(&world.ledger.roster));
    node
}

fn leave(world: &mut World, node: PublicKey) {
    world.disconnect(node);
    world.step(Input::Gone(node));
    world.ledger.roster.remove_node(&node);
    send_roster(world);
}

fn backlog(world: &World, span_ms: u64, profile: Option<&Profile>) -> Backlog {
    let planned = PlannedNode { owner: key(1, 0).public(), span_ms, profile };
    world.work.backlog(planned, &world.ledger.roster)
}

fn waiting(world: &World) -> (u64, u64) {
    let Backlog { tasks, nodes, .. } = backlog(world, HOUR_MS, Some(&profile()));
    (tasks, nodes)
}

fn executors(world: &World, job: JobId, tasks: u32) -> BTreeSet<PublicKey> {
    (0..tasks).flat_map(|task| world.settled(job, task).executors.clone()).collect()
}

#[test]
fn nodes_that_join_later_run_a_job_and_replace_each_other() {
    let mut world = start(&[0]);
    let job = world.submit(7, "single");
    assert_eq!(waiting(&world), (7, 4));
    assert_eq!(backlog(&world, HOUR_MS, None).nodes, 1, "the size of a node is unknown");

    let lost = join(&mut world, 1, Silent, HOUR_MS);
    assert_eq!(world.started().len(), 2, "it has memory for two tasks");
    assert!(world.work.has_worked(&lost));
    assert_eq!(waiting(&world), (5, 3));
    leave(&mut world, lost);
    assert_eq!(waiting(&world), (7, 4));
    assert_eq!(world.work.node(&lost), None);

    world.restart();
    let next = join(&mut world, 2, Honest, HOUR_MS);
    world.finish(job);
    assert_eq!(executors(&world, job, 7), [next].into());
    assert_eq!(waiting(&world), (0, 0));
}

#[test]
fn a_task_is_settled_under_a_draw_that_has_its_executor() {
    let mut world = start(&[0]);
    let job = world.submit(6, "single");
    let first = join(&mut world, 1, Honest, WALL_MS);
    world.now = world.now.after_ms(1);
    // Its answers are still under way when the next draw no longer has it.
    world.ledger.roster.remove_node(&first);
    let second = join(&mut world, 2, Honest, HOUR_MS);
    world.finish(job);
    assert_eq!(executors(&world, job, 6), [first, second].into());
    let included = world.included(job);
    let draws: BTreeSet<_> = included.iter().map(|part| part.agreements.drawn).collect();
    assert_eq!(draws, world.ledger.redraws.keys().copied().collect());
}

#[test]
fn started_tasks_move_to_the_latest_draw_for_the_replica_of_the_own_party() {
    let mut world = start(&[0, 1]);
    let job = world.submit(12, "2of2");
    world.deliver_all();
    assert_eq!(waiting(&world), (12, 6));
    let lost = join(&mut world, 1, Silent, HOUR_MS);
    assert_eq!(waiting(&world), (10, 5), "tasks that wait for a full node still count");
    let next = join(&mut world, 2, Honest, HOUR_MS);
    world.deliver_all();
    leave(&mut world, lost);
    world.finish(job);
    assert_eq!(executors(&world, job, 12), [key(2, 1).public(), next].into());
}

#[test]
fn a_temporary_node_takes_only_what_fits_and_only_from_its_owner() {
    let mut world = start(&[0, 1]);
    world.step(Input::Cordon { node: key(2, 1).public(), reason: Some("away".into()) });
    let ending = join(&mut world, 1, Honest, WALL_MS - 1);
    let why = |world: &World, job: JobId, node: PublicKey| {
        let view = world.work.placement(&job, TaskIndex(0)).unwrap();
        view.passed.into_iter().find(|(other, _)| *other == node).map(|(_, why)| why)
    };
    let own = world.submit(1, "single");
    assert_eq!(why(&world, own, ending), Some(Ineligible::Temporary));
    assert_eq!(waiting(&world), (1, 1), "a node that ends too soon is not free");
    let too_long = Obstacle::WallTime { wall_ms: WALL_MS };
    assert_eq!(backlog(&world, WALL_MS - 1, None).obstacle, Some((own, too_long)));

    let node = join(&mut world, 2, Honest, HOUR_MS);
    world.finish(own);
    let foreign = world.submit_as(1, 1, "single", Scheduling::default());
    assert_eq!(why(&world, foreign, node), Some(Ineligible::Temporary));
    let obstacle = Some((foreign, Obstacle::Kind));
    assert_eq!(backlog(&world, HOUR_MS, None), Backlog { tasks: 0, nodes: 0, obstacle });
}

#[test]
fn jobs_that_a_further_node_could_not_run_ask_for_none() {
    let mut world = start(&[0]);
    let needs = NodeRequirements { cpus: 8, ..NodeRequirements::default() };
    let large = world.submit_as(0, 3, "single", Scheduling { needs, ..Scheduling::default() });
    assert_eq!(backlog(&world, HOUR_MS, None).tasks, 3);
    let obstacle = Some((large, Obstacle::Requirement(Ineligible::Cpus)));
    assert_eq!(
        backlog(&world, HOUR_MS, Some(&profile())),
        Backlog { tasks: 0, nodes: 0, obstacle }
    );

    let mut world = start(&[0]);
    let sealed = world.seal(3, Verification::SINGLE);
    world.deliver_all();
    join(&mut world, 1, Honest, HOUR_MS);
    assert_eq!(backlog(&world, HOUR_MS, None).obstacle, Some((sealed, Obstacle::FixedDraw)));
    assert_eq!(world.started(), []);
}

#[test]
fn a_native_task_that_outgrows_its_allocation_gets_no_second_one() {
    let mut world = start(&[0]);
    world.step(Input::CoreQueues);
    for n in 1..=2 {
        join(&mut world, n, Behaviour::Unable(NoResult::HostOutOfMemory), HOUR_MS);
    }
    let mut job = world.order(1, "single".parse().unwrap()).payload;
    (job.kind, job.engine) = (Kind::Linux, linux_engine());
    job.limits.memory_bytes = Limits::UNLIMITED.memory_bytes;
    job.terms.needs.labels.extend([protocol::slurm_label()]);
    let order = world.sign(job);
    let job = world.submit_order(order);
    world.finish(job);
    assert_eq!((world.why(job, 0), world.started().len()), (Some(NotAgreed::Poison), 1));
}

#[test]
fn a_job_for_slurm_asks_for_a_worker_before_any_has_joined() {
    for (label, tasks) in [(protocol::slurm_label(), 3), (("gpu".into(), "yes".into()), 0)] {
        let mut world = start(&[0]);
        let needs = NodeRequirements { labels: [label].into(), ..NodeRequirements::default() };
        world.submit_as(0, 3, "single", Scheduling { needs, ..Scheduling::default() });
        assert_eq!(backlog(&world, HOUR_MS, None).tasks, tasks);
    }
}

#[test]
fn a_temporary_node_takes_unlimited_tasks_like_those_with_the_defaults() {
    let mut world = start(&[0]);
    let mut order = world.order(4, protocol::Verification::SINGLE).payload;
    order.limits = protocol::Limits::UNLIMITED;
    order.terms.needs.cpus = 1;
    let order = world.sign(order);
    let job = world.submit_order(order);
    assert_eq!(backlog(&world, 3_600_000, Some(&profile())).obstacle, None);
    let node = join(&mut world, 1, Honest, 3_600_000);
    world.finish(job);
    assert_eq!(executors(&world, job, 4), [node].into());
}
