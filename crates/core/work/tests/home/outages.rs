//! Links that go down, and replicas that wait for data.

use crate::{
    worker::Behaviour::{self, Honest, Silent, Unable, Withholding},
    world::{Message, World},
};
use identity::PublicKey;
use protocol::{
    Attempt, Job, JobId, Kind, NoResult, Profile, Speed, TaskIndex, Time, ToWorker,
    service::image_engine,
};
use work::{Config, Input, REPORT_INTERVAL_MS};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Five owners, whose nodes finish nothing by themselves. The home runs no tasks.
fn world() -> World {
    let mut world = World::scored(&[Silent; 5], &[0, 1, 2, 3, 4], Config::default());
    let node = world.me();
    world.step(Input::WideArea);
    world.step(Input::Judgements(Vec::new()));
    world.step(Input::Cordon { node, reason: Some("only the others".into()) });
    // Compared with this speed, an outcome that takes no time is impossible.
    let speed = Speed { mflops: 1, memory_mib_s: 1, disk_mib_s: 1, fuel_ms: 1 };
    let profile = Box::new(Profile { speed: Some(speed), ..Profile::default() });
    world.step(Input::Profile { node, profile, rtt_ms: None });
    world.connect_all();
    world
}

fn submit(world: &mut World, verification: &str) -> (JobId, Vec<PublicKey>) {
    let mut order = world.order(1, verification.parse().unwrap()).payload;
    order.limits.wall_ms = 6 * HOUR_MS;
    order.expires = world.now.after_ms(24 * HOUR_MS);
    let job = world.submit_order(world.sign(order));
    world.deliver_all();
    (job, nodes_of(world, job))
}

/// The nodes that ever got the task, by attempt.
fn nodes_of(world: &World, job: JobId) -> Vec<PublicKey> {
    let mut nodes = Vec::new();
    for (of, _, node) in world.started() {
        if of == job && !nodes.contains(&node) {
            nodes.push(node);
        }
    }
    nodes
}

fn report_for(
    world: &mut World,
    span_ms: u64,
    report: impl Fn(PublicKey, Vec<(JobId, TaskIndex, Attempt)>) -> Input,
) {
    for _ in 0..span_ms / REPORT_INTERVAL_MS {
        for (node, replicas) in world.work.unanswered(Time(u64::MAX)) {
            world.step(report(node, replicas));
        }
        world.tick_until(world.now.after_ms(REPORT_INTERVAL_MS));
    }
}

pub(crate) fn work_for(world: &mut World, span_ms: u64) {
    report_for(world, span_ms, |node, replicas| Input::Heartbeat { node, replicas });
}

pub(crate) fn prepare_for(world: &mut World, span_ms: u64, is_uploading: bool) {
    report_for(world, span_ms, |node, replicas| Input::Preparing { node, replicas, is_uploading });
}

/// Lets the replica of a node end. Its answer stays in transit.
fn end_replica(world: &mut World, job: JobId, node: PublicKey, behaviour: Behaviour) {
    let attempt = nodes_of(world, job).iter().position(|other| *other == node).unwrap();
    let record = world.work.job(&job).unwrap();
    let assignment = ToWorker::Assign {
        order: record.order().clone(),
        drawn: record.drawn().unwrap(),
        replicas: vec![(TaskIndex(0), Attempt(attempt as u16))],
        addition: None,
    };
    world.workers.get_mut(&node).unwrap().behaviour = behaviour;
    world.deliver(Message::ToWorker(node, assignment));
}

/// Checks that the ledger accepts the outcomes of these nodes, and that nobody is blamed.
fn finish_on(world: &mut World, job: JobId, nodes: &[PublicKey]) {
    nodes.iter().for_each(|node| end_replica(world, job, *node, Honest));
    world.deliver_all();
    assert!(world.is_final(job, 0));
    assert!(world.settled(job, 0).executors.iter().all(|node| nodes.contains(node)));
    for view in world.work.nodes() {
        assert_eq!((view.load.used, view.load.history), (0, 1_000));
    }
}

#[test]
fn the_patience_grows_with_the_work_that_would_be_lost() {
    let cases =
        [(3_000, 0, 3_000), (9_000, 12_000, 3_000), (5 * HOUR_MS, 20 * MINUTE_MS, MINUTE_MS)];
    for (worked_ms, tolerated_ms, more_ms) in cases {
        let mut world = world();
        let (job, nodes) = submit(&mut world, "2of3");
        work_for(&mut world, worked_ms);
        world.disconnect(nodes[1]);
        work_for(&mut world, tolerated_ms);
        assert_eq!(nodes_of(&world, job), nodes);
        work_for(&mut world, more_ms);
        assert_eq!(nodes_of(&world, job).len(), 3);
    }
}

#[test]
fn new_tasks_do_not_wait_for_a_node_whose_long_task_does() {
    let mut world = world();
    let (job, nodes) = submit(&mut world, "2of3");
    work_for(&mut world, HOUR_MS);
    world.disconnect(nodes[0]);
    work_for(&mut world, MINUTE_MS);
    for _ in 0..8 {
        let (other, started) = submit(&mut world, "3of3");
        assert_eq!(started.len(), 3);
        world.step(Input::Cancel { job: other });
    }
    world.connect(nodes[0]);
    finish_on(&mut world, job, &nodes);
}

#[test]
fn a_late_outcome_counts_and_its_substitute_stops() {
    let mut world = world();
    for (verification, away) in [("single", 0), ("2of3", 0), ("2of3", 1)].repeat(8) {
        let (job, nodes) = submit(&mut world, verification);
        world.disconnect(nodes[away]);
        work_for(&mut world, REPORT_INTERVAL_MS);
        let substitute = nodes_of(&world, job)[nodes.len()];
        world.connect(nodes[away]);
        end_replica(&mut world, job, nodes[away], Honest);
        let commitment = world.messages.pop_back().unwrap();
        world.deliver(commitment);
        assert!(world.messages.iter().any(|message| {
            matches!(message, Message::ToWorker(to, ToWorker::Close { .. }) if *to == substitute)
        }));
        finish_on(&mut world, job, &nodes);
        world.workers.values_mut().for_each(|worker| worker.behaviour = Silent);
    }
}

#[test]
fn a_node_that_left_between_commitment_and_reveal_counts_once_it_reveals() {
    let mut world = world();
    let (job, nodes) = submit(&mut world, "2of3");
    work_for(&mut world, REPORT_INTERVAL_MS);
    end_replica(&mut world, job, nodes[0], Honest);
    end_replica(&mut world, job, nodes[1], Withholding);
    world.deliver_all();
    for behaviour in [Withholding, Honest] {
        world.disconnect(nodes[1]);
        work_for(&mut world, REPORT_INTERVAL_MS);
        world.workers.get_mut(&nodes[1]).unwrap().behaviour = behaviour;
        world.connect(nodes[1]);
        world.deliver_all();
        assert_eq!(world.work.tasks_on(&nodes[1]), []);
        assert_eq!(world.is_final(job, 0), behaviour == Honest);
    }
}

#[test]
fn a_commitment_after_a_reveal_replaces_nobody() {
    let mut world = world();
    let (job, nodes) = submit(&mut world, "2of3");
    world.disconnect(nodes[1]);
    work_for(&mut world, REPORT_INTERVAL_MS);
    world.connect(nodes[1]);
    let substitute = nodes_of(&world, job)[2];
    for (node, behaviour) in [(substitute, Honest), (nodes[0], Withholding), (nodes[1], Honest)] {
        end_replica(&mut world, job, node, behaviour);
        world.deliver_all();
    }
    assert!(world.workers[&nodes[1]].shown.is_empty());
}

#[test]
fn a_home_without_peers_blames_nobody_and_uses_up_no_attempts() {
    for worked_ms in [0, MINUTE_MS] {
        let mut world = world();
        let (job, nodes) = submit(&mut world, "2of3");
        work_for(&mut world, worked_ms);
        let peers: Vec<_> = world.up.keys().copied().filter(|node| *node != world.me()).collect();
        peers.iter().for_each(|node| world.disconnect(*node));
        work_for(&mut world, HOUR_MS);
        assert_eq!(world.work.task_view(&job, TaskIndex(0)).unwrap().retry, None);
        assert!(world.work.nodes().all(|view| view.history.lost == 0));
        world.connect_all();
        assert!(worked_ms == 0 || nodes_of(&world, job) == nodes);
        finish_on(&mut world, job, &nodes);
    }
}

#[test]
fn a_free_node_that_the_home_reaches_first_after_its_outage_replaces_nobody() {
    // The outage may end at any moment between two checks of the absent nodes.
    for checks in 0..4 {
        let mut world = world();
        let (job, nodes) = submit(&mut world, "2of3");
        work_for(&mut world, 3 * REPORT_INTERVAL_MS);
        let peers: Vec<_> = world.up.keys().copied().filter(|node| *node != world.me()).collect();
        peers.iter().for_each(|node| world.disconnect(*node));
        work_for(&mut world, MINUTE_MS + checks * REPORT_INTERVAL_MS);
        world.connect(*peers.iter().find(|node| !nodes.contains(node)).unwrap());
        work_for(&mut world, 3 * REPORT_INTERVAL_MS);
        assert_eq!(nodes_of(&world, job), nodes);
        world.connect(nodes[0]);
        work_for(&mut world, 2 * REPORT_INTERVAL_MS);
        assert_eq!(nodes_of(&world, job).len(), 3, "a node that stays away is replaced");
    }
}

#[test]
fn outcomes_that_waited_for_the_home_are_not_impossibly_fast() {
    let mut world = world();
    let (job, nodes) = submit(&mut world, "2of3");
    work_for(&mut world, MINUTE_MS);
    world.restart();
    world.connect_all();
    finish_on(&mut world, job, &nodes);
}

#[test]
fn an_input_that_was_missed_in_an_outage_is_no_fault() {
    let mut world = world();
    let (job, nodes) = submit(&mut world, "single");
    work_for(&mut world, REPORT_INTERVAL_MS);
    world.disconnect(nodes[0]);
    world.connect(nodes[0]);
    end_replica(&mut world, job, nodes[0], Unable(NoResult::MissingObject));
    world.deliver_all();
    work_for(&mut world, REPORT_INTERVAL_MS);
    let substitute = nodes_of(&world, job)[1];
    finish_on(&mut world, job, &[substitute]);
}

#[test]
fn a_node_that_prepares_for_ever_gets_a_substitute_and_no_blame() {
    for (is_uploading, limit_ms) in [(false, 5 * MINUTE_MS), (true, HOUR_MS)] {
        let mut world = world();
        let (job, nodes) = submit(&mut world, "single");
        prepare_for(&mut world, limit_ms, is_uploading);
        assert_eq!(nodes_of(&world, job), nodes);
        prepare_for(&mut world, REPORT_INTERVAL_MS, is_uploading);
        let substitute = nodes_of(&world, job)[1];
        work_for(&mut world, REPORT_INTERVAL_MS);
        finish_on(&mut world, job, &[substitute]);
    }
}

#[test]
fn a_native_task_may_install_for_an_hour_except_in_the_logs_of_earlier_versions() {
    for (is_earlier_log, tolerated_ms) in [(true, 4 * MINUTE_MS), (false, 59 * MINUTE_MS)] {
        let mut world = World::scored(&[Silent; 2], &[0; 2], Config::default());
        world.connect_all();
        if !is_earlier_log {
            world.step(Input::CoreQueues);
        }
        let job = world.order(1, "single".parse().unwrap()).payload;
        let expires = world.now.after_ms(2 * HOUR_MS);
        let order = world.sign(Job { kind: Kind::Image, engine: image_engine(), expires, ..job });
        let job = world.submit_order(order);
        world.deliver_all();
        prepare_for(&mut world, tolerated_ms, false);
        assert_eq!(nodes_of(&world, job).len(), 1);
        prepare_for(&mut world, 2 * MINUTE_MS, false);
        assert_eq!(nodes_of(&world, job).len(), 2);
    }
}
