//! Jobs with many tasks.

use crate::{
    worker::Behaviour::{Honest, Silent},
    world::World,
};
use protocol::JobId;
use work::{Config, Input, TaskStatus};

#[test]
fn steps_and_transactions_grow_linearly_with_tasks() {
    let config = Config { node_tasks: 64, open_tasks: 512, ..Config::default() };
    let mut world = World::with(&[Honest; 5], &[0, 1, 2, 3, 4], config);
    world.connect_all();
    let job = world.submit(10_000, "2of3");
    world.finish(job);
    let progress = world.work.job(&job).unwrap().progress();
    assert_eq!(progress.settled, 10_000);
    // 20,000 replicas: at least two inputs for each full batch of them, at most two for each.
    assert!(world.steps < 20_000, "{} steps", world.steps);
    let transactions = world.ledger.accepted.len();
    assert!((20..1_000).contains(&transactions), "{transactions} transactions");
    assert_eq!(world.events.len(), 1 + 20_000 + 10_000 + 10_000 + transactions);
    world.store(job);
    let left = identity::canonical::encode(&world.work).len();
    assert!(left < 10_000, "{left} bytes are kept of a finished job and five nodes");
}

#[test]
fn the_state_keeps_only_the_outcomes_of_final_tasks() {
    let mut world = crate::majority::world_of(&[Honest; 4]);
    world.connect_all();
    let job = world.submit(600, "3of3");
    world.finish(job);
    let task_bytes = identity::canonical::encode(&world.work).len() / 600;
    assert!(task_bytes < 500, "{task_bytes} bytes for each task");

    // A new leader reads the blocks again.
    world.restart();
    let before = world.work.job(&job).unwrap().included();
    let part = world.included(job).remove(0);
    world.step(Input::Found { agreements: Box::new(part.agreements), height: part.height });
    assert_eq!(world.work.job(&job).unwrap().included(), before);
    world.check_end(job);
}

/// A job some of whose tasks end at once, and the others only after their silent node is given up.
fn with_a_silent_node(gather_ms: u64) -> (World, JobId) {
    let config = Config { gather_ms, ..Config::default() };
    let behaviours = [Honest, Honest, Honest, Honest, Silent];
    let mut world = World::with(&behaviours, &[0, 1, 2, 3, 4], config);
    world.connect_all();
    let job = world.submit(100, "2of3");
    world.deliver_all();
    assert!(world.work.job(&job).unwrap().progress().running > 0);
    (world, job)
}

#[test]
fn agreed_tasks_wait_a_moment_to_share_a_transaction() {
    let agreed = |world: &World, job| {
        let waits = |task: &u32| matches!(world.status(job, *task), TaskStatus::Agreed { .. });
        (0..100).filter(waits).collect::<Vec<_>>()
    };
    let (at_once, job) = with_a_silent_node(0);
    assert_eq!(agreed(&at_once, job), [0; 0], "agreed tasks are published at once");

    let (mut world, job) = with_a_silent_node(200);
    assert!(world.ledger.accepted.len() < at_once.ledger.accepted.len());
    let waiting = agreed(&world, job);
    assert!(!waiting.is_empty());
    let moment = world.now.after_ms(200);
    world.tick_until(moment);
    assert!(waiting.into_iter().all(|task| world.is_final(job, task)));
    assert!(
        world.work.job(&job).unwrap().progress().running > 0,
        "no node was given up in the meantime"
    );
    world.finish(job);
}

#[test]
fn the_first_open_task_follows_those_that_have_ended() {
    let (mut world, job) = with_a_silent_node(0);
    let is_open = |task: &u32| {
        matches!(world.status(job, *task), TaskStatus::Waiting | TaskStatus::Running { .. })
    };
    assert_eq!((0..100).find(is_open), Some(world.work.job(&job).unwrap().first_open_task().0));
    world.finish(job);
    assert_eq!(world.work.job(&job).unwrap().first_open_task().0, 100);
}
