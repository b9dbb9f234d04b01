//! The lifecycle of a job without disputes.

use crate::{
    worker::Behaviour::{self, Honest, Unable},
    world::{Message, World},
};
use protocol::{JobEvent, NoResult, NotAgreed, TaskIndex, Time, ToWorker, draw::SkipReason};
use work::{Config, Input, TaskStatus};

#[test]
fn two_of_three_replicas_agree_and_the_ledger_accepts_it() {
    let mut world = World::new(&[Honest; 5]);
    world.connect_all();
    let job = world.submit(3, "2of3");
    world.finish(job);
    for task in 0..3 {
        assert!(world.is_final(job, task));
        let expected = &world.candidate_order(job, task)[..2];
        let mut kept = world.kept[&(job, TaskIndex(task))].clone();
        kept.sort_by_key(|node| expected.iter().position(|other| other == node));
        assert_eq!(kept, expected, "the first two candidates are the executors");
    }
    world.store(job);
    assert!(world.work.job(&job).is_none());
    let summary = world.work.finished().last().unwrap();
    assert_eq!((summary.job, summary.settled, summary.unsettled), (job, 3, 0));
    assert!(summary.is_success() && !summary.cancelled);
    assert_eq!(world.work.next_deadline(), None, "no timer is left");
}

#[test]
fn events_of_a_job_come_in_order() {
    let mut world = World::new(&[Honest; 3]);
    world.connect_all();
    let job = world.submit(1, "2of3");
    world.finish(job);
    world.store(job);
    let names: Vec<_> = world
        .events
        .iter()
        .map(|(_, event)| match event {
            JobEvent::Admitted { .. } => "admitted",
            JobEvent::Started { .. } => "started",
            JobEvent::Held { .. } => "held",
            JobEvent::Drawn { .. } => "drawn",
            JobEvent::Skipped { .. } => "skipped",
            JobEvent::Disputed { .. } => "disputed",
            JobEvent::Ruled { .. } => "ruled",
            JobEvent::Outcome { .. } => "outcome",
            JobEvent::Agreed { .. } => "agreed",
            JobEvent::Unsettled { .. } | JobEvent::UnsettledRange { .. } => "unsettled",
            JobEvent::Added { .. } => "added",
            JobEvent::Closed => "closed",
            JobEvent::Paused => "paused",
            JobEvent::Resumed => "resumed",
            JobEvent::Final { .. } => "final",
            JobEvent::Finished { .. } => "finished",
            JobEvent::Checkpoint { .. } => "checkpoint",
        })
        .collect();
    let story = ["admitted", "started", "started", "outcome", "agreed", "final", "finished"];
    assert_eq!(names, story);
}

#[test]
fn a_single_replica_is_enough_if_the_job_asks_for_one() {
    let mut world = World::new(&[Honest]);
    let job = world.submit(2, "single");
    world.finish(job);
    assert!(world.is_final(job, 0) && world.is_final(job, 1));
}

#[test]
fn two_connected_parties_are_enough_for_two_of_three() {
    for absent in 1..3 {
        let mut world = World::new(&[Honest; 3]);
        let nodes: Vec<_> = world.workers.keys().copied().filter(|n| *n != world.me()).collect();
        world.connect(nodes[absent - 1]);
        let job = world.submit(8, "2of3");
        world.finish(job);
        assert!((0..8).all(|task| world.is_final(job, task)));
    }
}

#[test]
fn two_nodes_of_one_owner_count_as_one_party() {
    let mut world = World::with(&[Honest; 4], &[0, 0, 1, 1], Config::default());
    world.connect_all();
    let job = world.submit(20, "2of2");
    world.finish(job);
    assert!((0..20).all(|task| world.is_final(job, task)));
    let job = world.submit(1, "3of3");
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::NoCandidates), "there are only two parties");
}

#[test]
fn nodes_without_a_result_are_retried_a_few_times_only() {
    let unable = Unable(NoResult::MissingObject);
    let mut world = World::new(&[Honest, unable, unable]);
    world.connect_all();
    let job = world.submit(1, "2of3");
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::NoCandidates));
    let asked = |(_, event): &&(_, JobEvent)| matches!(event, JobEvent::Started { .. });
    assert!(world.events.iter().filter(asked).count() <= 1 + 2 * 4);
    assert!(world.now.since_ms(Time(1_000_000)) < 60_000);
}

#[test]
fn busy_nodes_are_skipped_and_retried_when_no_other_node_is_left() {
    let mut world = World::new(&[Honest, Honest, Unable(NoResult::Busy)]);
    world.connect_all();
    let job = world.submit(10, "3of3");
    world.deliver_all();
    assert!(
        (0..10)
            .all(|task| matches!(world.status(job, task), TaskStatus::Running { short: true, .. }))
    );
    let busy = world.workers.values_mut().find(|w| w.behaviour != Honest).unwrap();
    busy.behaviour = Honest;
    world.finish(job);
    assert!((0..10).all(|task| world.is_final(job, task)));
}

#[test]
fn the_home_waits_for_a_full_node_instead_of_skipping_it() {
    let config = Config { node_tasks: 1, ..Config::default() };
    let mut world = World::with(&[Honest; 3], &[0, 1, 2], config);
    world.connect_all();
    let job = world.submit(12, "2of3");
    for (to, count) in assigned(&world) {
        assert_eq!(count, 1, "{to:?} was given more than one at a time");
    }
    world.finish(job);
    assert!((0..12).all(|task| world.is_final(job, task)));
    assert!(!world.events.iter().any(|(_, event)| matches!(event, JobEvent::Skipped { .. })));
}

fn assigned(world: &World) -> Vec<(identity::PublicKey, usize)> {
    let count = |message: &Message| match message {
        Message::ToWorker(to, ToWorker::Assign { replicas, .. }) => Some((*to, replicas.len())),
        _ => None,
    };
    world.messages.iter().filter_map(count).collect()
}

#[test]
fn assignments_for_one_node_share_a_message() {
    let mut world = World::new(&[Honest; 2]);
    world.connect_all();
    world.submit(20, "2of2");
    let assigned = assigned(&world);
    assert_eq!(assigned.iter().map(|(_, count)| *count).collect::<Vec<_>>(), [20, 20]);
}

#[test]
fn a_cancelled_job_keeps_its_agreed_tasks() {
    let mut world = World::new(&[Honest, Honest, Behaviour::Silent]);
    world.connect_all();
    let job = world.submit(30, "2of3");
    world.deliver_all();
    let agreed: Vec<_> = (0..30).filter(|task| world.is_final(job, *task)).collect();
    assert!(!agreed.is_empty() && agreed.len() < 30);
    world.step(Input::Cancel { job });
    let closed = world
        .messages
        .iter()
        .any(|message| matches!(message, Message::ToWorker(_, ToWorker::Close { .. })));
    assert!(closed, "workers are told to close the tasks");
    world.finish(job);
    for task in 0..30 {
        let expected = (!agreed.contains(&task)).then_some(NotAgreed::Cancelled);
        assert_eq!(world.why(job, task), expected);
    }
    world.store(job);
    assert!(world.work.finished().last().unwrap().cancelled);
}

#[test]
fn a_job_expires_if_too_few_nodes_connect() {
    let mut world = World::new(&[Honest; 3]);
    let job = world.submit(2, "2of3");
    let expires = world.work.job(&job).unwrap().order().payload.expires;
    world.deliver_all();
    let TaskStatus::Running { replicas: 1, short: true, .. } = world.status(job, 0) else {
        panic!("{:?}", world.status(job, 0));
    };
    let skips = world.work.job(&job).unwrap().skips(TaskIndex(0));
    assert!(skips.iter().all(|skip| skip.reason == SkipReason::Offline));
    world.finish(job);
    assert_eq!(world.now, expires);
    assert_eq!(world.why(job, 0), Some(NotAgreed::Expired));
    assert_eq!(world.why(job, 1), Some(NotAgreed::Expired));
}

#[test]
fn the_receipt_of_a_finished_job_is_requested_until_it_is_stored() {
    let mut world = World::new(&[Honest; 2]);
    world.connect_all();
    let job = world.submit(1, "2of2");
    world.deliver_all();
    assert_eq!(world.finished, [job]);
    world.tick();
    assert_eq!(world.finished, [job, job]);
    world.step(Input::Lead);
    assert_eq!(world.finished, [job, job, job]);
    world.store(job);
    world.store(job);
    let finished = |(_, event): &&(_, JobEvent)| matches!(event, JobEvent::Finished { .. });
    assert_eq!(world.events.iter().filter(finished).count(), 1);
}

#[test]
fn a_repeated_order_is_ignored_and_an_order_beyond_the_limit_is_refused() {
    let config = Config { jobs: 1, finished_jobs: 1, ..Config::default() };
    let mut world = World::with(&[Honest], &[0], config);
    let order = world.order(1, "single".parse().unwrap());
    world.submit_order(order.clone());
    let job = world.submit_order(order.clone());
    let other = world.submit(1, "single");
    assert_eq!(world.refused, [other]);
    assert!(world.work.check_capacity(1).is_err());
    world.finish(job);
    world.store(job);
    world.submit_order(order);
    assert!(world.work.job(&job).is_none(), "the job does not run again");
    assert_eq!(world.work.counts().repeated, 2);
}
