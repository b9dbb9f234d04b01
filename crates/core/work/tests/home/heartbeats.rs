//! Heartbeats of nodes with long tasks, and the change to another leader.

use crate::{
    worker::Behaviour::{Honest, Silent},
    world::{Message, World},
};
use identity::PublicKey;
use protocol::{
    Attempt, JobEvent, JobId, Limits, NoResult, TaskIndex, Time, ToHome, ToWorker, draw::SkipReason,
};
use work::{Config, Input};

/// Wall time of a long task.
const LONG_MS: u64 = 300_000;
const SECOND_MS: u64 = 1_000;

/// Submits a long task of a program that is known to finish quickly. Returns the job, and the
/// assignments, which are not delivered.
fn long(verification: &str) -> (World, JobId, Vec<Message>) {
    many_long(3, 1, verification)
}

/// The same with `nodes` nodes and several long tasks.
fn many_long(nodes: usize, tasks: u32, verification: &str) -> (World, JobId, Vec<Message>) {
    assigned(nodes, tasks, verification, LONG_MS)
}

fn assigned(
    nodes: usize,
    tasks: u32,
    verification: &str,
    wall_ms: u64,
) -> (World, JobId, Vec<Message>) {
    let mut world = World::scored(&[Honest; 3][..nodes], &[0, 1, 2][..nodes], Config::default());
    world.connect_all();
    let warm = world.submit(60, verification);
    world.finish(warm);
    world.store(warm);
    let mut order = world.order(tasks, verification.parse().unwrap()).payload;
    order.limits = Limits { wall_ms, ..order.limits };
    order.expires = order.expires.after_ms(100 * LONG_MS);
    let order = world.sign(order);
    let job = world.submit_order(order);
    let held = std::mem::take(&mut world.messages).into();
    (world, job, held)
}

/// The nodes that have the first task of a job.
fn given(world: &World, job: JobId) -> Vec<(PublicKey, Attempt)> {
    let replicas = world.work.job(&job).unwrap().replicas(TaskIndex(0));
    replicas.into_iter().map(|(attempt, node, _)| (node, attempt)).collect()
}

fn lost(world: &World) -> Vec<PublicKey> {
    let lost = |(_, event): &(JobId, JobEvent)| match event {
        JobEvent::Skipped { node, reason: SkipReason::Lost, .. } => Some(*node),
        _ => None,
    };
    world.events.iter().filter_map(lost).collect()
}

/// Sends heartbeats of all nodes every few seconds until then, or until a node is lost.
fn work_until(world: &mut World, job: JobId, until: Time) {
    let nodes = given(world, job);
    while world.now < until && lost(world).is_empty() {
        for (node, attempt) in &nodes {
            let replicas = vec![(job, TaskIndex(0), *attempt)];
            world.step(Input::Heartbeat { node: *node, replicas });
        }
        world.tick_until(world.now.after_ms(3 * SECOND_MS));
    }
}

/// The same for all replicas of all nodes.
fn all_work_until(world: &mut World, until: Time) {
    while world.now < until && lost(world).is_empty() {
        for (node, replicas) in world.work.unanswered(world.now.after_ms(1)) {
            world.step(Input::Heartbeat { node, replicas });
        }
        world.tick_until(world.now.after_ms(3 * SECOND_MS));
    }
}

#[test]
fn a_node_that_sends_heartbeats_is_not_lost_on_a_long_task() {
    let (mut world, job, held) = long("2of2");
    let end = world.now.after_ms(LONG_MS - SECOND_MS);
    work_until(&mut world, job, end);
    assert_eq!(lost(&world), []);
    world.messages.extend(held);
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert_eq!(lost(&world), []);
}

/// The home hears of a node that prepares a program by an answer without replicas.
#[test]
fn a_node_that_prepares_the_program_of_a_short_task_for_minutes_is_not_lost() {
    let (mut world, job, held) = assigned(3, 1, "2of2", SECOND_MS);
    let nodes = given(&world, job);
    let end = world.now.after_ms(300 * SECOND_MS);
    while world.now < end {
        for (node, _) in &nodes {
            world.step(Input::NoResult { node: *node, job, replicas: Vec::new() });
        }
        world.tick_until(world.now.after_ms(3 * SECOND_MS));
    }
    assert_eq!(lost(&world), []);
    world.messages.extend(held);
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert_eq!(lost(&world), []);
}

#[test]
fn heartbeats_extend_a_lease_by_the_wall_time_of_the_assigned_tasks_at_most() {
    let (mut world, job, _) = long("2of2");
    let begun = world.now;
    work_until(&mut world, job, begun.after_ms(3 * LONG_MS));
    assert!(!lost(&world).is_empty());
    // Twice, because a node alternates between submitters.
    let max_ms = 2 * (LONG_MS + Config::default().lease_ms) + 20 * SECOND_MS;
    assert!(world.now.since_ms(begun) <= max_ms, "{}", world.now.since_ms(begun));
}

#[test]
fn a_node_that_sends_heartbeats_is_not_lost_when_the_clock_jumps() {
    let (mut world, job, _) = long("2of2");
    let soon = world.now.after_ms(10 * SECOND_MS);
    work_until(&mut world, job, soon);
    world.now = world.now.after_ms(10 * LONG_MS);
    let end = world.now.after_ms(60 * SECOND_MS);
    work_until(&mut world, job, end);
    assert_eq!(lost(&world), []);
}

#[test]
fn a_node_that_finishes_nothing_is_lost_despite_its_heartbeats() {
    let (mut world, ..) = many_long(3, 30, "2of2");
    world.workers.values_mut().for_each(|worker| worker.behaviour = Silent);
    let begun = world.now;
    all_work_until(&mut world, begun.after_ms(100 * LONG_MS));
    assert!(!lost(&world).is_empty());
    // The node may spend the time of six of its longest tasks on other homes.
    let max_ms = 6 * (LONG_MS + Config::default().lease_ms) + 60 * SECOND_MS;
    assert!(world.now.since_ms(begun) <= max_ms, "{}", world.now.since_ms(begun));
}

#[test]
fn a_missing_result_counts_as_progress_of_its_node() {
    let (mut world, job, _) = many_long(2, 20, "single");
    world.workers.values_mut().for_each(|worker| worker.behaviour = Silent);
    let begun = world.now;
    all_work_until(&mut world, begun.after_ms(5 * LONG_MS));
    for (node, replicas) in world.work.unanswered(world.now) {
        let (_, task, attempt) = replicas[0];
        let replicas = vec![(task, attempt, NoResult::WallTime)];
        world.step(Input::NoResult { node, job, replicas });
    }
    all_work_until(&mut world, begun.after_ms(8 * LONG_MS));
    assert_eq!(lost(&world), []);
}

#[test]
fn a_silent_node_is_lost_after_its_lease() {
    let (mut world, ..) = long("2of2");
    world.tick_until(world.now.after_ms(30 * SECOND_MS));
    assert!(!lost(&world).is_empty());
}

#[test]
fn the_home_does_not_wait_for_a_node_that_is_gone() {
    let mut world = World::scored(&[Honest; 3], &[0, 1, 2], Config::default());
    world.connect_all();
    let job = world.submit(1, "2of2");
    let gone = given(&world, job).into_iter().map(|(node, _)| node).find(|n| *n != world.me());
    let gone = gone.expect("two nodes have the task");
    let now = world.now;
    world.messages.retain(|message| !matches!(message, Message::ToWorker(to, _) if *to == gone));
    world.up.insert(gone, false);
    world.step(Input::Gone(gone));
    world.deliver_all();
    assert!(world.is_final(job, 0));
    assert_eq!((lost(&world), world.now), (vec![gone], now));
    // The node can work again after it returns.
    world.connect(gone);
    let job = world.submit(1, "3of3");
    world.finish(job);
    assert!(world.is_final(job, 0));
}

/// Sends the last messages again to all nodes that owe an answer, as the node's adapter does.
fn ask_again(world: &mut World, unasked_ms: u64) {
    let until = Time(world.now.0 - unasked_ms);
    for (node, replicas) in world.work.unanswered(until) {
        let replicas: Vec<_> = replicas.into_iter().map(|(job, task, _)| (job, task)).collect();
        for message in world.work.messages_to_resend(&node, &replicas) {
            world.messages.push_back(Message::ToWorker(node, message));
        }
    }
}

/// Machines 0 to 2 belong to one owner, and machine 0 leads until it dies under load. The answers
/// on their way to it are lost, and so are the first ones to the next leader.
#[test]
fn started_tasks_finish_soon_after_their_leader_dies() {
    for seed in 0..16 {
        let mut random = sim::Random::new(seed);
        let config = Config { node_tasks: 4, ..Config::default() };
        let mut world = World::scored(&[Honest; 6], &[0, 0, 0, 1, 2, 3], config);
        world.connect_all();
        world.step(Input::Heartbeat { node: world.me(), replicas: Vec::new() });
        let jobs = [world.submit(60, "single"), world.submit(60, "2of3")];
        for _ in 0..random.between(20, 400) {
            let Some(message) = world.messages.pop_front() else { break };
            world.deliver(message);
        }
        let begun: Vec<_> = world.started().iter().map(|(job, task, _)| (*job, *task)).collect();

        let dead = world.me();
        let by = crate::world::key(2, 1).public();
        world.messages.retain(|message| matches!(message, Message::FromLedger(_)));
        world.up.iter_mut().for_each(|(node, up)| *up = *node == by);
        let death = world.now;
        // An election takes one second.
        world.now = death.after_ms(SECOND_MS);
        world.step(Input::Led { by });
        let others: Vec<_> = world.workers.keys().copied().filter(|n| *n != dead).collect();
        others.into_iter().for_each(|node| world.connect(node));
        let is_answer = |message: &Message| {
            matches!(message, Message::ToHome(_, ToHome::Committed(_) | ToHome::Revealed { .. }))
        };
        let mut withheld = random.between(0, 60);
        while let Some(message) = world.messages.pop_front() {
            if withheld > 0 && is_answer(&message) {
                withheld -= 1;
            } else {
                world.deliver(message);
            }
        }
        world.now = world.now.after_ms(SECOND_MS);
        world.step(Input::Gone(dead));
        world.deliver_all();
        while world.now < death.after_ms(5 * SECOND_MS) {
            ask_again(&mut world, 1_500);
            world.deliver_all();
            world.tick_until(world.now.after_ms(500));
        }
        for (job, task) in &begun {
            let is_done = world.is_final(*job, task.0);
            assert!(
                is_done,
                "seed {seed}: {task} is not final: {:?}",
                world.work.task_view(job, *task)
            );
        }
        assert!(
            lost(&world).iter().all(|node| *node == dead),
            "seed {seed}: only the dead node is lost"
        );
        for job in jobs {
            world.finish(job);
        }
    }
}

#[test]
fn only_nodes_that_owe_an_answer_get_their_messages_again() {
    let mut world = World::scored(&[Honest; 3], &[0, 1, 2], Config::default());
    world.connect_all();
    let job = world.submit(1, "2of2");
    let nodes = given(&world, job);
    assert!(world.work.unanswered(world.now).is_empty(), "the nodes were asked just now");
    let later = world.now.after_ms(1);
    assert_eq!(world.work.unanswered(later).len(), 2);
    // One node commits, and waits for the other one.
    let quick = nodes[0].0;
    while let Some(at) = world.messages.iter().position(|message| match message {
        Message::ToWorker(node, _) | Message::ToHome(node, _) => *node == quick,
        _ => false,
    }) {
        let message = world.messages.remove(at).expect("the position is valid");
        world.deliver(message);
    }
    let unanswered = world.work.unanswered(later);
    assert_eq!(unanswered.keys().copied().collect::<Vec<_>>(), [nodes[1].0]);
    let messages = world.work.messages_to_resend(&nodes[1].0, &[(job, TaskIndex(0))]);
    assert!(matches!(&messages[..], [ToWorker::Assign { replicas, .. }] if replicas.len() == 1));
    world.finish(job);
    assert!(
        world.work.messages_to_resend(&nodes[1].0, &[(job, TaskIndex(0))]).is_empty(),
        "the node has answered"
    );
}

#[test]
fn an_unlimited_task_lasts_as_long_as_its_heartbeats() {
    let (mut world, job, _) = assigned(3, 1, "2of2", Limits::UNLIMITED.wall_ms);
    let end = world.now.after_ms(3 * 3_600 * SECOND_MS);
    work_until(&mut world, job, end);
    assert_eq!(lost(&world), []);
    world.tick_until(end.after_ms(30 * SECOND_MS));
    assert!(!lost(&world).is_empty());
}
