//! Nodes that disconnect at any point of a task, and return.

use crate::{
    worker::Behaviour::{self, Honest, Silent, Withholding},
    world::{Message, WALL_MS, World},
};
use identity::PublicKey;
use protocol::{
    JobEvent, JobId, NotAgreed, TaskIndex, ToHome, ToWorker,
    draw::{Skip, SkipReason},
};
use work::{Config, Input, TaskStatus};

/// Submits one task with 2of3 to five owners, and returns its candidates in the order of the draw.
fn start(behaviour: Behaviour) -> (World, JobId, Vec<PublicKey>) {
    let config = Config { poison: 50, ..Config::default() };
    let mut world = World::with(&[Honest; 5], &[0, 1, 2, 3, 4], config);
    world.connect_all();
    let mut job = world.submit(1, "2of3");
    // The home's own node never disconnects, so take a job whose first candidates are others.
    while world.candidate_order(job, 0)[..3].contains(&world.me()) {
        world.messages.clear();
        job = world.submit(1, "2of3");
    }
    let candidate_order = world.candidate_order(job, 0);
    world.workers.get_mut(&candidate_order[0]).unwrap().behaviour = behaviour;
    (world, job, candidate_order)
}

fn skipped_on_the_ledger(world: &World, job: JobId) -> Vec<Skip> {
    let included = world.included(job);
    included[0].agreements.tasks[0].skipped.clone()
}

fn executors(world: &World, job: JobId) -> Vec<PublicKey> {
    world.kept[&(job, TaskIndex(0))].clone()
}

#[test]
fn a_node_lost_before_it_commits_is_replaced() {
    let (mut world, job, candidate_order) = start(Honest);
    world.disconnect(candidate_order[0]);
    world.deliver_all();
    assert!(!world.is_final(job, 0), "the node may reconnect soon");
    world.finish(job);
    assert!(world.is_final(job, 0));
    let lost = Skip { node: candidate_order[0], reason: SkipReason::Lost };
    assert_eq!(skipped_on_the_ledger(&world, job), [lost]);
    assert_eq!(executors(&world, job), candidate_order[1..3]);
}

#[test]
fn a_node_that_reconnects_in_time_gets_its_messages_again() {
    let (mut world, job, candidate_order) = start(Honest);
    world.disconnect(candidate_order[0]);
    world.deliver_all();
    world.connect(candidate_order[0]);
    world.deliver_all();
    assert!(world.is_final(job, 0));
    assert_eq!(skipped_on_the_ledger(&world, job), []);
}

#[test]
fn a_silent_node_loses_its_lease() {
    let (mut world, job, candidate_order) = start(Silent);
    let before = world.now;
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert_eq!(executors(&world, job), candidate_order[1..3]);
    assert_eq!(world.now.since_ms(before), WALL_MS + Config::default().lease_ms);
}

#[test]
fn after_one_lease_the_home_stops_waiting_for_a_silent_node() {
    let config = Config { node_tasks: 2, open_tasks: 50, ..Config::default() };
    let lease_ms = WALL_MS + config.lease_ms;
    let mut world = World::with(&[Honest, Honest, Silent, Honest], &[0, 1, 2, 3], config);
    world.connect_all();
    let before = world.now;
    let job = world.submit(300, "2of3");
    world.finish(job);
    assert!((0..300).all(|task| world.is_final(job, task)));
    assert_eq!(world.now.since_ms(before), lease_ms, "the home waits for one lease only");
}

#[test]
fn a_node_lost_after_it_committed_is_replaced() {
    let (mut world, job, candidate_order) = start(Honest);
    // Only the first node commits, and disconnects before the second one does.
    let later: Vec<_> = take(&mut world, |message| to_worker(message, &candidate_order[1]));
    world.deliver_all();
    world.disconnect(candidate_order[0]);
    world.tick();
    world.messages.extend(later);
    world.finish(job);
    assert_eq!(executors(&world, job), candidate_order[1..3]);
    let lost = Skip { node: candidate_order[0], reason: SkipReason::Lost };
    assert_eq!(skipped_on_the_ledger(&world, job), [lost]);
}

#[test]
fn a_node_that_never_reveals_is_replaced_and_only_its_replacement_gets_the_new_set() {
    let (mut world, job, candidate_order) = start(Withholding);
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert_eq!(executors(&world, job), candidate_order[1..3]);
    let included = world.included(job);
    let agreed = &included[0].agreements.tasks[0];
    assert_eq!(agreed.sets.len(), 2, "one reveal names the first set, one the further set");
    let leaves: Vec<_> =
        included[0].agreements.reveals.iter().flat_map(|batch| &batch.leaves).collect();
    assert_eq!(leaves.len(), 2, "no node revealed twice");
    assert_ne!(leaves[0].set, leaves[1].set);
}

#[test]
fn a_late_reveal_of_a_lost_node_changes_nothing() {
    let (mut world, job, candidate_order) = start(Honest);
    let mut late = vec![];
    while let Some(message) = world.messages.pop_front() {
        match &message {
            Message::ToHome(node, ToHome::Revealed { .. }) if *node == candidate_order[0] => {
                late.push(message)
            }
            _ => world.deliver(message),
        }
    }
    world.disconnect(candidate_order[0]);
    world.tick();
    world.deliver_all();
    assert_eq!(executors(&world, job), candidate_order[1..3]);
    late.into_iter().for_each(|message| world.deliver(message));
    world.finish(job);
    assert_eq!(executors(&world, job), candidate_order[1..3]);
    assert!(world.work.counts().late > 0);
}

#[test]
fn a_task_waits_for_nodes_to_come_back() {
    let mut world = World::new(&[Honest; 3]);
    let job = world.submit(5, "2of3");
    world.deliver_all();
    let node = *world.workers.keys().find(|node| **node != world.me()).unwrap();
    world.tick_until(world.now.after_ms(100_000));
    world.connect(node);
    world.deliver_all();
    for task in 0..5 {
        assert!(world.is_final(job, task));
    }
    for part in world.included(job) {
        for agreed in &part.agreements.tasks {
            assert!(
                agreed.skipped.iter().all(|skip| skip.node != node),
                "the node was not skipped"
            );
        }
    }
}

#[test]
fn a_lost_node_that_is_needed_again_keeps_its_attempt() {
    let mut world = World::new(&[Honest; 2]);
    world.connect_all();
    let job = world.submit(1, "2of2");
    let other = *world.workers.keys().find(|node| **node != world.me()).unwrap();
    // The node commits, gets the commitment set, and disconnects before it reveals.
    let mut withheld = vec![];
    while let Some(message) = world.messages.pop_front() {
        match &message {
            Message::ToHome(node, ToHome::Revealed { .. }) if *node == other => {
                withheld.push(message)
            }
            _ => world.deliver(message),
        }
    }
    world.disconnect(other);
    world.tick();
    assert_eq!(world.work.job(&job).unwrap().skips(TaskIndex(0)).len(), 1);
    world.connect(other);
    world.deliver_all();
    assert!(world.is_final(job, 0));
    assert_eq!(skipped_on_the_ledger(&world, job), []);
    let started = world.events.iter().filter_map(|(_, event)| match event {
        JobEvent::Started { attempt, node, .. } if *node == other => Some(attempt.0),
        _ => None,
    });
    let attempts: Vec<_> = started.collect();
    assert_eq!(attempts[0], attempts[1], "one node, one attempt");
}

#[test]
fn a_restarted_worker_that_forgot_everything_can_still_reveal() {
    let mut world = World::new(&[Honest; 2]);
    world.connect_all();
    let job = world.submit(3, "2of2");
    let other = *world.workers.keys().find(|node| **node != world.me()).unwrap();
    let lost = take_until_sets(&mut world, &other);
    assert!(lost > 0);
    world.workers.get_mut(&other).unwrap().restart();
    world.disconnect(other);
    world.connect(other);
    world.finish(job);
    assert!((0..3).all(|task| world.is_final(job, task)));
    assert_eq!(world.work.counts().contradictory, 0);
}

/// Delivers all messages except the commitment sets for one node, which are lost. Returns their
/// number.
fn take_until_sets(world: &mut World, node: &PublicKey) -> usize {
    let mut lost = 0;
    while let Some(message) = world.messages.pop_front() {
        match &message {
            Message::ToWorker(to, ToWorker::Sets { .. }) if to == node => lost += 1,
            _ => world.deliver(message),
        }
    }
    lost
}

#[test]
fn a_restarted_home_sends_all_messages_again() {
    let mut world = World::new(&[Honest; 3]);
    world.connect_all();
    let job = world.submit(6, "2of3");
    world.messages.clear();
    let bytes = identity::canonical::encode(&world.work);
    world.work = identity::canonical::decode(&bytes, usize::MAX).unwrap();
    world.step(Input::Lead);
    world.connect_all();
    world.deliver_all();
    assert!((0..6).all(|task| world.is_final(job, task)));
    assert!(!world.events.iter().any(|(_, event)| matches!(event, JobEvent::Skipped { .. })));
}

#[test]
fn a_restarted_home_publishes_unanswered_transactions_again() {
    let mut world = World::new(&[Honest; 2]);
    world.connect_all();
    let job = world.submit(2, "2of2");
    while let Some(message) = world.messages.pop_front() {
        if !matches!(message, Message::ToLedger(_)) {
            world.deliver(message);
        }
    }
    assert!(matches!(world.status(job, 0), TaskStatus::Agreed(_)));
    world.step(Input::Lead);
    world.connect_all();
    world.deliver_all();
    assert!(world.is_final(job, 0) && world.is_final(job, 1));
}

#[test]
fn no_worker_is_lost_because_the_home_was_down_for_long() {
    let mut world = World::new(&[Honest; 3]);
    world.connect_all();
    let job = world.submit(4, "2of3");
    let messages = std::mem::take(&mut world.messages);
    world.now = world.now.after_ms(500_000);
    world.step(Input::Lead);
    world.connect_all();
    world.step(Input::Tick);
    world.messages.extend(messages);
    world.deliver_all();
    assert!((0..4).all(|task| world.is_final(job, task)));
    assert!(!world.events.iter().any(|(_, event)| matches!(event, JobEvent::Skipped { .. })));
}

#[test]
fn when_the_only_other_owner_stays_silent_the_job_expires() {
    let mut world = World::new(&[Honest, Silent]);
    world.connect_all();
    let job = world.submit(1, "2of2");
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::Expired));
}

fn to_worker(message: &Message, node: &PublicKey) -> bool {
    matches!(message, Message::ToWorker(to, _) if to == node)
}

fn take(world: &mut World, wanted: impl Fn(&Message) -> bool) -> Vec<Message> {
    let (taken, rest) = std::mem::take(&mut world.messages).into_iter().partition(|l| wanted(l));
    let rest: Vec<_> = rest;
    world.messages = rest.into();
    taken
}

/// The home retries silent nodes in turn instead of the first one again and again.
#[test]
fn a_silent_node_does_not_keep_others_from_a_task() {
    let (mut world, job, candidate_order) = start(Silent);
    world.workers.values_mut().for_each(|worker| worker.behaviour = Silent);
    world.deliver_all();
    let skips = |world: &World| world.work.job(&job).unwrap().skips(TaskIndex(0)).len();
    while skips(&world) < candidate_order.len() {
        world.tick();
    }
    for node in &candidate_order[1..] {
        world.workers.get_mut(node).unwrap().behaviour = Honest;
    }
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert!(!executors(&world, job).contains(&candidate_order[0]));
}
