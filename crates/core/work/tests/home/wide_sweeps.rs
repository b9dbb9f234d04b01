//! The tasks of a wide sweep start in groups that share both executors, and long ones spread evenly.

use crate::{
    worker::Behaviour::{Failing, Honest, Silent},
    world::{Message, World, key},
};
use identity::PublicKey;
use protocol::{Ineligible, Job, JobId, Priority, Profile, TaskIndex, Time, ToWorker};
use std::collections::{BTreeMap, BTreeSet};
use work::{Config, Input};

const NODES: u8 = 12;
const TASKS: u32 = 400;

fn world(has_rules: bool) -> World {
    let config = Config { node_tasks: 8, ..Config::default() };
    let mut world = World::scored(&[Honest; NODES as usize], &Vec::from_iter(0..NODES), config);
    if has_rules {
        world.step(Input::WideSweeps);
    }
    world.connect_all();
    world
}

/// The mean number of partners that a node has among the tasks of one assignment.
fn partners_in_an_assignment(mut world: World) -> f64 {
    let job = world.submit(TASKS, "2of3");
    let mut assignments = Vec::new();
    for _ in 0..100_000 {
        let Some(message) = world.messages.pop_front() else { break };
        if let Message::ToWorker(_, ToWorker::Assign { replicas, .. }) = &message {
            assignments.push(replicas.clone());
        }
        world.deliver(message);
    }
    world.finish(job);
    assert_eq!(world.work.job(&job).unwrap().progress().settled, TASKS);
    let pairs = executors(&world, job);
    let partners = assignments
        .iter()
        .map(|replicas| BTreeSet::from_iter(replicas.iter().map(|(task, _)| &pairs[task])).len());
    partners.sum::<usize>() as f64 / assignments.len() as f64
}

fn executors(world: &World, job: JobId) -> BTreeMap<TaskIndex, BTreeSet<PublicKey>> {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for (_, task, node) in world.started().into_iter().filter(|(of, ..)| *of == job) {
        all.entry(task).or_default().insert(node);
    }
    all
}

#[test]
fn an_assignment_has_few_partners_once_the_cluster_knows_groups() {
    let [without, with] = [false, true].map(world).map(partners_in_an_assignment);
    assert!(without > 4.0 && with < 2.5, "{without}, {with}");
}

#[test]
fn other_nodes_take_the_group_of_one_that_left() {
    let mut world = world(true);
    let job = world.submit(TASKS, "2of3");
    let left = world.workers.keys().copied().filter(|node| *node != world.me()).take(3);
    for node in Vec::from_iter(left) {
        world.disconnect(node);
    }
    world.finish(job);
    assert_eq!(world.work.job(&job).unwrap().progress().settled, TASKS);
}

/// Runs tasks of a second on nodes with two cores, in simulated time.
fn share_of_ideal_rate(nodes: u8, tasks: u32, has_rules: bool) -> f64 {
    let owners = Vec::from_iter(0..nodes);
    let mut world = World::scored(&vec![Honest; owners.len()], &owners, Config::default());
    if has_rules {
        world.step(Input::WideSweeps);
    }
    world.connect_all();
    let start = world.now;
    let mut free_at: BTreeMap<_, _> = world.workers.keys().map(|it| (*it, [start; 2])).collect();
    for (rtt_ms, node) in (1..).step_by(5).zip(free_at.keys()) {
        let profile = Box::new(Profile { cores: 2, ..Profile::default() });
        world.step(Input::Profile { node: *node, profile, rtt_ms: Some(rtt_ms) });
    }
    let mut order = world.order(tasks, "2of3".parse().unwrap()).payload;
    order.limits.wall_ms = 3_600_000;
    let job = world.submit_order(world.sign(order));
    let mut ends = BTreeMap::<(Time, usize), Message>::new();
    for number in 0..100_000 {
        match world.messages.pop_front() {
            Some(Message::ToWorker(to, ToWorker::Assign { order, drawn, replicas, addition })) => {
                for (place, replica) in replicas.into_iter().enumerate() {
                    let core = free_at.get_mut(&to).unwrap().iter_mut().min().unwrap();
                    *core = world.now.max(*core).after_ms(1_000);
                    let (order, replicas) = (order.clone(), vec![replica]);
                    let assignment = ToWorker::Assign { order, drawn, replicas, addition };
                    ends.insert((*core, 64 * number + place), Message::ToWorker(to, assignment));
                }
            }
            Some(message) => world.deliver(message),
            None => {
                let Some(((end, _), assignment)) = ends.pop_first() else { break };
                world.now = end;
                world.deliver(assignment);
            }
        }
    }
    let seconds = world.now.since_ms(start) as f64 / 1e3;
    world.finish(job);
    f64::from(tasks) / f64::from(nodes) / seconds
}

#[test]
fn long_tasks_keep_all_nodes_busy_until_the_end() {
    for (nodes, tasks, least) in [(4, 24, 0.85), (20, 200, 0.8)] {
        let [without, with] = [false, true].map(|it| share_of_ideal_rate(nodes, tasks, it));
        assert!(without < least && with >= least, "{nodes} nodes: {without}, {with}");
    }
}

#[test]
fn slots_that_a_job_has_left_free_go_to_it_before_a_less_urgent_one() {
    let mut world = world(true);
    let running = |world: &World, job| world.work.job(&job).unwrap().progress().running;
    let submit = |world: &mut World, priority| {
        let mut order = world.order(60, "single".parse().unwrap()).payload;
        order.terms.priority = priority;
        world.submit_order(world.sign(order))
    };
    let urgent = submit(&mut world, Priority::High);
    assert!(running(&world, urgent) < 60);
    let later = submit(&mut world, Priority::Low);
    assert_eq!(running(&world, urgent), 60);
    assert!(running(&world, later) > 0);
}

#[test]
fn only_a_quick_success_lets_the_nodes_take_all_tasks() {
    for (behaviour, took_ms, is_lifted) in
        [(Honest, 999, true), (Honest, 1_000, false), (Failing, 999, false)]
    {
        let mut world = world(true);
        world.workers.values_mut().for_each(|worker| worker.behaviour = behaviour);
        let job = world.submit(60, "single");
        let progress = |world: &World| world.work.job(&job).unwrap().progress();
        world.now = world.now.after_ms(took_ms);
        while progress(&world).agreed == 0 {
            let message = world.messages.pop_front().unwrap();
            world.deliver(message);
        }
        assert_eq!(progress(&world).waiting == 0, is_lifted, "{behaviour:?} in {took_ms} ms");
    }
}

#[test]
fn a_node_with_its_share_counts_as_busy_even_beside_a_paused_job() {
    let mut world = world(true);
    let paused = world.submit(60, "single");
    world.step(Input::Pause { job: paused });
    let job = world.submit(48, "single");
    assert!(world.started().len() < 8 * usize::from(NODES), "some slots are free");
    let view = world.work.placement(&job, TaskIndex(47)).unwrap();
    assert_eq!((view.first, view.nodes.len(), view.passed.len()), (None, 0, NODES.into()));
    assert!(view.passed.iter().all(|(_, why)| *why == Ineligible::Busy), "{:?}", view.passed);
}

#[test]
fn the_pause_between_transactions_grows_with_the_nodes_unless_the_order_expires_soon() {
    let long_ms = 20 * u64::from(NODES);
    for (has_rules, life_ms, pause_ms) in
        [(false, 3_600_000, 200), (true, 3_600_000, long_ms), (true, 9_000, 200)]
    {
        let mut world = world(has_rules);
        let me = world.me();
        world.workers.iter_mut().find(|(node, _)| **node != me).unwrap().1.behaviour = Silent;
        let order = world.order(TASKS, "2of3".parse().unwrap()).payload;
        let job =
            world.submit_order(world.sign(Job { expires: world.now.after_ms(life_ms), ..order }));
        world.deliver_all();
        let (start, sent) = (world.now, world.ledger.accepted.len());
        world.tick_until(start.after_ms(pause_ms - 1));
        assert_eq!(world.ledger.accepted.len(), sent, "{pause_ms} ms");
        world.tick_until(start.after_ms(pause_ms));
        assert!(world.ledger.accepted.len() > sent, "{pause_ms} ms");
        assert!(world.work.job(&job).unwrap().progress().running > 0, "it was not the last one");
    }
}

#[test]
fn tasks_without_a_partner_go_on_when_another_party_connects() {
    let mut world = World::scored(&[Honest; 3], &[0, 0, 1], Config::default());
    world.step(Input::WideSweeps);
    let [own, other] = [1, 2].map(|n| key(2, n).public());
    let job = world.submit(2, "2of3");
    world.deliver_all();
    world.tick_until(world.now.after_ms(60_000));
    assert_eq!(world.started().len(), 2);
    for (node, replicas) in [(own, 2), (other, 4)] {
        world.connect(node);
        assert_eq!(world.started().len(), replicas);
    }
    world.finish(job);
}
