//! Standing orders: the home adds tasks to a signed order until it is closed or expires.

use crate::{
    worker::{
        Behaviour::{self, Honest, Liar, Silent},
        outcome_of,
    },
    world::{LIFETIME_MS, NETWORK, World, key},
};
use objects::{Cid, Codec};
use protocol::{
    Addition, Attempt, CommitBatch, Commitment, JobEvent, JobId, Kind, NotAgreed, TaskIndex,
    ToWorker, commitment_of,
};
use work::{Config, Error, Input, TaskStatus};

/// A world with an open standing order.
fn open(behaviours: &[Behaviour], verification: &str) -> (World, JobId) {
    let mut world = World::new(behaviours);
    world.connect_all();
    let mut order = world.order(0, verification.parse().unwrap()).payload;
    order.kind = Kind::Standing;
    let order = world.sign(order);
    let job = world.submit_order(order);
    (world, job)
}

fn addition(job: JobId, first: u32, name: &str) -> Addition {
    let table = Cid::of(Codec::DagCbor, name.as_bytes());
    Addition::signed(job, (TaskIndex(first), table), NETWORK, &key(2, 0))
}

/// Adds tasks at the end.
pub(crate) fn add(world: &mut World, job: JobId, tasks: u32) {
    let first = world.work.job(&job).unwrap().task_count();
    let addition = addition(job, first, &format!("{tasks} tasks from {first}"));
    world.step(Input::AddTasks { job, addition, tasks, size_bytes: 100, cover: None });
}

fn agreed(world: &World, job: JobId) -> Vec<u32> {
    let task = |(of, event): &(JobId, JobEvent)| match event {
        JobEvent::Agreed { outcome, .. } if *of == job => Some(outcome.task.0),
        _ => None,
    };
    world.events.iter().filter_map(task).collect()
}

#[test]
fn tasks_that_are_added_run_at_once_and_the_order_ends_after_it_is_closed() {
    let (mut world, job) = open(&[Honest; 3], "2of3");
    world.deliver_all();
    assert_eq!(world.finished, [], "an order without tasks is open");
    for (tasks, all) in [(1, 1), (2, 3), (1, 4)] {
        add(&mut world, job, tasks);
        world.deliver_all();
        assert_eq!(agreed(&world, job).len(), all, "no time has to pass until they are agreed on");
    }
    assert_eq!(agreed(&world, job), [0, 1, 2, 3]);
    let until = world.now.after_ms(10_000);
    world.tick_until(until);
    assert!(world.is_final(job, 3) && world.finished.is_empty());
    world.step(Input::Close { job });
    world.finish(job);
    let included = world.included(job);
    assert!(included.len() < 4, "tasks that are agreed on soon after others share a transaction");
    let additions: usize = included.iter().map(|part| part.agreements.additions.len()).sum();
    assert_eq!(additions, 3);
    world.store(job);
    assert_eq!(world.work.next_deadline(), None);
    let names = |(_, event): &(JobId, JobEvent)| match event {
        JobEvent::Added { first, tasks } => Some((first.0, *tasks)),
        JobEvent::Closed => Some((u32::MAX, 0)),
        _ => None,
    };
    let story: Vec<_> = world.events.iter().filter_map(names).collect();
    assert_eq!(story, [(0, 1), (1, 2), (3, 1), (u32::MAX, 0)]);
}

#[test]
fn a_home_that_was_killed_goes_on_with_the_tasks_that_it_had() {
    let (mut world, job) = open(&[Honest; 4], "2of3");
    add(&mut world, job, 3);
    for _ in 0..3 {
        let message = world.messages.pop_front().unwrap();
        world.deliver(message);
    }
    add(&mut world, job, 2);
    world.restart();
    world.connect_all();
    add(&mut world, job, 1);
    world.deliver_all();
    assert_eq!(agreed(&world, job).len(), 6);
    world.restart();
    world.connect_all();
    world.step(Input::Close { job });
    world.finish(job);
    assert_eq!(world.work.job(&job).unwrap().progress().settled, 6);
}

#[test]
fn every_member_of_a_cluster_has_the_same_order_and_another_one_can_lead() {
    let (mut world, job) = open(&[Honest; 4], "2of3");
    add(&mut world, job, 2);
    let bytes = identity::canonical::encode(&world.work);
    // From here on, both get the same inputs and must have the same effects.
    world.restored_copy = Some(identity::canonical::decode(&bytes, usize::MAX).unwrap());
    add(&mut world, job, 2);
    world.deliver_all();
    let other = key(2, 1).public();
    world.step(Input::Led { by: other });
    world.connect_all();
    add(&mut world, job, 1);
    world.step(Input::Close { job });
    world.finish(job);
    assert_eq!(world.work.job(&job).unwrap().progress().settled, 5);
}

#[test]
fn an_order_that_expires_ends_with_its_running_tasks() {
    let (mut world, job) = open(&[Silent; 2], "2of2");
    add(&mut world, job, 2);
    world.deliver_all();
    let end = world.now.after_ms(LIFETIME_MS);
    world.tick_until(end);
    world.finish(job);
    let record = world.work.job(&job).unwrap();
    assert!(!record.is_open());
    assert_eq!(world.why(job, 0), Some(NotAgreed::Expired));
    assert_eq!(record.unsettled().len(), 2);
    add(&mut world, job, 1);
    assert_eq!(world.work.job(&job).unwrap().task_count(), 2, "it takes no more tasks");
}

#[test]
fn a_cancelled_order_ends_also_without_tasks() {
    let (mut world, job) = open(&[Honest; 2], "2of2");
    world.step(Input::Cancel { job });
    world.finish(job);
    world.store(job);
    assert_eq!(world.work.finished().next().unwrap().settled, 0);
    assert_eq!(world.work.next_deadline(), None);
}

#[test]
fn a_wrong_result_of_an_added_task_is_disputed_under_the_id_of_its_addition() {
    let (mut world, job) = open(&[Honest, Liar(1), Honest, Honest], "3of4");
    add(&mut world, job, 1);
    add(&mut world, job, 20);
    world.deliver_all();
    world.step(Input::Close { job });
    world.finish(job);
    let record = world.work.job(&job).unwrap();
    let ruled = record.ruled();
    assert!(!ruled.is_empty(), "the liar was drawn for some of 21 tasks");
    for ruling in &ruled {
        let id = record.statement_id(ruling.task);
        assert_ne!(id, job);
        assert_eq!(ruling.outcome, outcome_of(id, ruling.task, 0).digest());
    }
    assert!(world.disputes.iter().all(|dispute| {
        dispute.addition.is_some_and(|addition| addition.first.0 == dispute.task.0.min(1))
    }));
    assert_eq!(record.progress().settled, 21);
}

#[test]
fn tasks_are_added_only_at_the_end_of_an_open_order() {
    let (mut world, job) = open(&[Honest; 2], "2of2");
    let sweep = world.submit(1, "2of2");
    add(&mut world, job, 3);
    let check =
        |world: &World, job, first| world.work.check_addition(&job, TaskIndex(first), 1, 100);
    assert_eq!(check(&world, job, 3), Ok(()));
    let next = Error::NotNext { next: TaskIndex(3) };
    assert_eq!([2, 4].map(|first| check(&world, job, first).unwrap_err()), [next.clone(), next]);
    assert_eq!(check(&world, sweep, 1), Err(Error::Closed));
    for first in [2, 4] {
        let addition = addition(job, first, "elsewhere");
        world.step(Input::AddTasks { job, addition, tasks: 1, size_bytes: 9, cover: None });
    }
    assert_eq!(world.work.job(&job).unwrap().task_count(), 3);
    let too_large = world.work.check_addition(&job, TaskIndex(3), 1, u32::MAX);
    assert_eq!(too_large, Err(Error::FullOrder { tasks: 3 }));
    let too_many = world.work.check_addition(&job, TaskIndex(3), u32::MAX, 1);
    assert_eq!(too_many, Err(Error::FullOrder { tasks: 3 }));
    world.step(Input::Close { job });
    assert_eq!(check(&world, job, 3), Err(Error::Closed));
    assert_eq!(world.work.check_capacity(Config::default().tasks - 4), Ok(()));
    assert!(world.work.check_capacity(Config::default().tasks - 3).is_err(), "added tasks count");
}

#[test]
fn a_statement_about_other_tasks_than_those_that_were_added_does_not_count() {
    let (mut world, job) = open(&[Honest; 2], "2of2");
    add(&mut world, job, 1);
    add(&mut world, job, 1);
    let node = key(2, 1).public();
    let record = world.work.job(&job).unwrap();
    let (first, second) = (record.statement_id(TaskIndex(0)), record.statement_id(TaskIndex(1)));
    assert_ne!(first, second);
    let before = world.work.counts().malformed;
    for id in [second, job] {
        let digest = outcome_of(id, TaskIndex(0), 0).digest();
        let hidden = commitment_of(&node, &protocol::Salt([1; 16]), &digest);
        let leaf = Commitment { task: TaskIndex(0), attempt: Attempt(0), hidden };
        let batch = CommitBatch::sign(id, vec![leaf], world.network, &key(2, 1));
        world.step(Input::Committed { node, batch });
    }
    assert_eq!(world.work.counts().malformed, before + 2);
    let status = world.status(job, 0);
    assert!(matches!(status, TaskStatus::Running { committed: 0, .. }), "{status:?}");
}

#[test]
fn each_message_to_a_worker_is_about_one_addition() {
    let (mut world, job) = open(&[Honest; 2], "2of2");
    world.disconnect(key(2, 1).public());
    add(&mut world, job, 2);
    add(&mut world, job, 3);
    world.messages.clear();
    world.connect(key(2, 1).public());
    let additions: Vec<_> = world
        .messages
        .iter()
        .filter_map(|message| match message {
            crate::world::Message::ToWorker(_, ToWorker::Assign { addition, replicas, .. }) => {
                Some((addition.unwrap().first.0, replicas.len()))
            }
            _ => None,
        })
        .collect();
    assert_eq!(additions, [(0, 2), (2, 3)]);
}
