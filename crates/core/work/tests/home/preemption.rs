//! Critical jobs stop background replicas, and nobody is blamed.

use crate::{worker::Behaviour::Honest, world::World};
use protocol::{JobEvent, JobId, Priority, Scheduling};
use std::collections::BTreeMap;
use work::{Config, FAIR_TURN, Input};

fn world(is_updated: bool) -> World {
    let config = Config { node_tasks: 2, ..Config::default() };
    let mut world = World::scored(&[Honest; 4], &[0, 1, 2, 3], config);
    if is_updated {
        world.step(Input::VerdictFuel(u64::MAX));
    }
    world
}

fn submit(world: &mut World, tasks: u32, verification: &str, priority: Priority) -> JobId {
    world.submit_as(1, tasks, verification, Scheduling { priority, ..Scheduling::default() })
}

fn starts(world: &World, job: JobId) -> usize {
    world.started().iter().filter(|(of, ..)| *of == job).count()
}

#[test]
fn only_critical_jobs_stop_others_and_only_background_ones() {
    use Priority::{Background, Critical, High, Low};
    for (is_updated, running, new, expected) in [
        (true, Background, Critical, 1),
        (true, Background, High, 0),
        (true, Low, Critical, 0),
        (false, Background, Critical, 0),
    ] {
        let mut world = world(is_updated);
        submit(&mut world, 5, "single", running);
        let job = submit(&mut world, 1, "single", new);
        assert_eq!(starts(&world, job), expected, "{running:?} and {new:?}");
    }
}

#[test]
fn a_replica_is_stopped_once_at_most_and_never_skipped() {
    for (verification, replicas) in [("single", 1), ("3of4", 3)] {
        let mut world = world(true);
        world.connect_all();
        let slow = submit(&mut world, 30, verification, Priority::Background);
        for _ in 0..10 {
            submit(&mut world, 2, verification, Priority::Critical);
            for _ in 0..25 {
                let Some(message) = world.messages.pop_front() else { break };
                world.deliver(message);
            }
        }
        world.finish(slow);
        assert!((0..30).all(|task| world.is_final(slow, task)));
        assert!(!world.events.iter().any(|(_, event)| matches!(event, JobEvent::Skipped { .. })));
        let mut counts = BTreeMap::new();
        for replica in world.started().into_iter().filter(|(job, ..)| *job == slow) {
            *counts.entry(replica).or_insert(0) += 1;
        }
        assert_eq!((counts.len(), counts.values().max()), (30 * replicas, Some(&2)));
    }
}

#[test]
fn a_background_job_keeps_its_turn_beside_a_long_critical_one() {
    let mut world = world(true);
    let slow = submit(&mut world, 3, "single", Priority::Background);
    let urgent = submit(&mut world, 5 * FAIR_TURN as u32, "single", Priority::Critical);
    world.finish(urgent);
    assert_eq!(starts(&world, slow), 3 + 2);
    assert_eq!(world.started().last().unwrap().0, urgent);
}

#[test]
fn a_stopped_replica_goes_elsewhere_if_its_node_leaves() {
    let mut world = world(true);
    world.connect_all();
    let slow = submit(&mut world, 8, "single", Priority::Background);
    submit(&mut world, 4, "single", Priority::Critical);
    world.disconnect(*world.workers.keys().find(|node| **node != world.me()).unwrap());
    world.finish(slow);
    assert!((0..8).all(|task| world.is_final(slow, task)));
}
