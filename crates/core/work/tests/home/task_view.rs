//! The views that show users what a task waits for and where the time goes.

use crate::{
    worker::Behaviour::{Honest, Silent, Unable},
    world::{WALL_MS, World},
};
use protocol::ReplicaState;
use protocol::{NoResult, TaskIndex, draw::SkipReason};
use work::Config;

const TASK: TaskIndex = TaskIndex(0);

#[test]
fn the_view_shows_when_a_silent_replica_counts_as_lost() {
    let mut world = World::new(&[Honest, Silent]);
    world.connect_all();
    let began = world.now;
    let job = world.submit(1, "2of2");
    world.deliver_all();
    let view = world.work.task_view(&job, TASK).unwrap();
    let silent = view.replicas.iter().find(|replica| replica.node != world.me()).unwrap();
    assert_eq!((silent.state, silent.since), (ReplicaState::Assigned, Some(began)));
    let due = silent.due.unwrap();
    assert_eq!(due, began.after_ms(WALL_MS + Config::default().lease_ms));
    let answered = view.replicas.iter().find(|replica| replica.node == world.me()).unwrap();
    assert_eq!((answered.state, answered.due), (ReplicaState::Committed, None));

    world.tick_until(due);
    let lost = world.work.task_view(&job, TASK).unwrap();
    assert!(lost.replicas.iter().any(|replica| replica.state == ReplicaState::Lost));
    assert!(lost.retry.is_some(), "the view shows the next retry");
}

#[test]
fn the_view_names_nodes_that_a_task_waits_for() {
    let config = Config { node_tasks: 1, ..Config::default() };
    let mut world = World::with(&[Honest; 2], &[0, 1], config);
    world.connect_all();
    let job = world.submit(2, "2of2");
    let second = world.work.task_view(&job, TaskIndex(1)).unwrap();
    assert_eq!(second.awaited.len(), 2, "{second:?}");
    assert!(second.replicas.is_empty());
    world.finish(job);
    assert_eq!(world.work.task_view(&job, TASK), None, "the task has ended");
}

#[test]
fn the_reasons_for_missing_results_are_kept_with_the_job() {
    let mut world = World::new(&[Honest, Unable(NoResult::BadProgram), Silent]);
    world.connect_all();
    let unable = world.workers.values().find(|w| w.behaviour == Unable(NoResult::BadProgram));
    let unable = unable.unwrap().public();
    let job = world.submit(1, "3of3");
    world.deliver_all();
    let view = world.work.task_view(&job, TASK).unwrap();
    let replica = view.replicas.iter().find(|replica| replica.node == unable).unwrap();
    assert_eq!(replica.no_result, Some(NoResult::BadProgram));

    world.step(work::Input::Cancel { job });
    world.deliver_all();
    let left = world.work.job(&job).unwrap().unfinished_task(TASK).unwrap().clone();
    assert_eq!(left.no_results, [(unable, NoResult::BadProgram)]);
    assert!(left.skipped.iter().any(|s| s.node == unable && s.reason == SkipReason::NoResult));
    assert_eq!(left.silent.len(), 1);
    world.store(job);
    assert_eq!(world.work.finished().last().unwrap().left, [left]);
}

#[test]
fn the_milestones_of_a_job_are_in_order_and_are_kept() {
    let mut world = World::new(&[Honest; 3]);
    world.connect_all();
    let job = world.submit(3, "2of3");
    world.deliver_all();
    world.finish(job);
    let record = world.work.job(&job).unwrap();
    let times = record.times();
    let (first, agreed) = (times.first_commit.unwrap(), times.agreed.unwrap());
    assert!(record.admitted() <= first && first <= agreed && agreed <= times.settled.unwrap());
    let task = record.times_of(TASK);
    assert!(task.began.unwrap() <= task.agreed.unwrap());
    assert_eq!(record.pending_since(), None, "the ledger has all transactions");
    world.store(job);
    assert_eq!(world.work.finished().last().unwrap().times, times);
}

#[test]
fn a_pending_agreement_keeps_the_time_when_it_was_first_published() {
    let mut world = World::new(&[Honest; 2]);
    world.connect_all();
    let job = world.submit(1, "2of2");
    while let Some(message) = world.messages.pop_front() {
        // The ledger does not answer.
        if !matches!(message, crate::world::Message::ToLedger(_)) {
            world.deliver(message);
        }
    }
    let offered = world.work.job(&job).unwrap().pending_since();
    assert_eq!(offered, Some(world.now));
    world.tick();
    assert!(world.now > offered.unwrap(), "the transaction is published again");
    assert_eq!(world.work.job(&job).unwrap().pending_since(), offered);
}
