//! Jobs that borrow: who gets their tasks, and what becomes of results that differ.

use crate::{
    worker::{
        Behaviour::{self, Honest, Liar, Silent, Unable, Verbose, Withholding},
        outcome_of,
    },
    world::{WALL_MS, World, key},
};
use identity::PublicKey;
use protocol::{
    Ineligible, Job, JobId, Kind, NoResult, NotAgreed, Profile, Scheduling, TaskIndex,
    lending::{Offer, OfferProblem},
    service::image_engine,
};
use std::collections::BTreeMap;
use work::{Config, Input};

fn node(number: u8) -> PublicKey {
    key(2, number).public()
}

fn offer(cores: u16) -> Offer {
    Offer {
        borrower: key(1, 0).public(),
        cores,
        memory_bytes: 1 << 30,
        disk_bytes: 1 << 30,
        daily_core_ms: None,
        used_core_ms: 0,
        lacks_gvisor: false,
    }
}

fn publish(world: &mut World, number: u8, offer: Option<Offer>) {
    let offers = Vec::from_iter(offer);
    let profile = Box::new(Profile { cores: 8, offers, ..Profile::default() });
    world.step(Input::Profile { node: node(number), profile, rtt_ms: Some(1) });
}

/// The home's owner is number 0, and every node of `lenders` lends it two cores.
fn start(lenders: &[Behaviour], owners: &[u8]) -> World {
    let behaviours = [&[Honest], lenders].concat();
    let mut world = World::scored(&behaviours, &[&[0], owners].concat(), Config::default());
    world.connect_all();
    for number in (1..).take(lenders.len()) {
        publish(&mut world, number, Some(offer(2)));
    }
    world
}

/// The job names all other owners, so the home runs none of its tasks.
fn borrow(world: &mut World, tasks: u32, verification: &str) -> JobId {
    borrow_for(world, tasks, verification, WALL_MS)
}

fn borrow_for(world: &mut World, tasks: u32, verification: &str, wall_ms: u64) -> JobId {
    let mut terms = Scheduling { borrows: true, ..Scheduling::default() };
    terms.needs.owners = (1..8).map(|owner| key(1, owner).public()).collect();
    let mut job = world.order(tasks, verification.parse().unwrap()).payload;
    job.limits.wall_ms = wall_ms;
    let order = world.sign(Job { kind: Kind::Image, engine: image_engine(), terms, ..job });
    world.submit_order(order)
}

fn is_right(world: &World, job: JobId, task: u32) -> bool {
    let right = outcome_of(job, TaskIndex(task), 0).stdout;
    let mut outcomes = world.work.job(&job).unwrap().outcomes();
    world.is_final(job, task)
        && outcomes.any(|outcome| outcome.task.0 == task && outcome.stdout == right)
}

#[test]
fn equal_results_need_only_k_replicas_although_their_logs_differ() {
    let mut world = start(&[Honest; 4], &[1, 2, 3, 4]);
    let job = borrow(&mut world, 20, "2of3");
    assert_eq!(world.started().len(), 8, "every lent core has a task, and none has two");
    world.finish(job);
    assert!((0..20).all(|task| is_right(&world, job, task)));
    let mut by_node = BTreeMap::<_, usize>::new();
    world.started().into_iter().for_each(|(.., node)| *by_node.entry(node).or_default() += 1);
    assert_eq!((by_node.len(), by_node.values().sum()), (4, 40), "{by_node:?}");
}

#[test]
fn a_lender_that_fails_or_differs_costs_only_time() {
    for bad in [Liar(1), Silent, Withholding, Unable(NoResult::HostFailure)] {
        let mut world = start(&[bad, Honest, Honest], &[1, 2, 3]);
        let job = borrow(&mut world, 6, "2of3");
        assert!(world.started().iter().any(|(.., to)| *to == node(1)));
        world.finish(job);
        for task in 0..6 {
            assert!(is_right(&world, job, task), "{bad:?} in task {task}");
            assert!(!world.settled(job, task).executors.contains(&node(1)), "{bad:?}");
        }
        assert!(world.disputes.is_empty() && world.accused.is_empty(), "{bad:?}");
        let differing = world.work.job(&job).unwrap().contested_outcomes().count();
        assert_eq!(differing > 0, bad == Liar(1), "the receipt keeps only other results");
    }
}

#[test]
fn a_task_that_does_not_repeat_ends_after_n_parties() {
    let mut world = start(&[Liar(1), Liar(2), Liar(3), Liar(4)], &[1, 2, 3, 4]);
    let job = borrow(&mut world, 1, "2of3");
    world.finish(job);
    assert_eq!((world.why(job, 0), world.started().len()), (Some(NotAgreed::Dissent), 3));
    assert!(world.disputes.is_empty() && world.accused.is_empty());
}

#[test]
fn two_machines_of_one_owner_cannot_outvote_the_others() {
    let mut world = start(&[Liar(1), Liar(1), Honest, Honest], &[1, 1, 2, 3]);
    let job = borrow(&mut world, 8, "2of3");
    world.finish(job);
    assert!((0..8).all(|task| is_right(&world, job, task)));
}

#[test]
fn only_a_node_with_a_usable_offer_to_the_submitter_gets_tasks() {
    for (offer, problem) in [
        (None, OfferProblem::Missing),
        (Some(Offer { borrower: key(1, 2).public(), ..offer(2) }), OfferProblem::Missing),
        (Some(Offer { lacks_gvisor: true, ..offer(2) }), OfferProblem::NoGvisor),
        (Some(Offer { daily_core_ms: Some(0), ..offer(2) }), OfferProblem::HoursUsed),
        (Some(Offer { memory_bytes: 1, ..offer(2) }), OfferProblem::Memory),
    ] {
        let mut world = start(&[Honest; 2], &[1, 2]);
        publish(&mut world, 1, offer);
        let job = borrow(&mut world, 4, "single");
        let passed = world.work.placement(&job, TaskIndex(3)).unwrap().passed;
        assert!(passed.contains(&(node(1), Ineligible::Lending { problem })), "{passed:?}");
        world.finish(job);
        assert!(world.started().iter().all(|(.., to)| *to == node(2)), "{problem:?}");
    }
}

#[test]
fn a_job_ends_at_once_when_too_few_lend_any_more() {
    let mut world = start(&[Honest; 2], &[1, 2]);
    let job = borrow(&mut world, 10, "2of2");
    world.workers.get_mut(&node(1)).unwrap().behaviour = Unable(NoResult::Refused);
    publish(&mut world, 1, None);
    world.deliver_all();
    assert!((0..10).all(|task| world.why(job, task) == Some(NotAgreed::NoCandidates)));
}

#[test]
fn a_lender_that_disappears_is_replaced() {
    let mut world = start(&[Silent, Honest, Honest], &[1, 2, 3]);
    let job = borrow(&mut world, 9, "2of3");
    world.deliver_all();
    world.disconnect(node(1));
    world.finish(job);
    assert!((0..9).all(|task| is_right(&world, job, task)));
}

#[test]
fn a_lender_that_hangs_is_joined_by_another_and_may_still_finish() {
    for has_spare in [true, false] {
        let mut world = start(&[Silent, Honest, Honest], &[1, 2, 3]);
        publish(&mut world, 3, None);
        let job = borrow_for(&mut world, 1, "2of3", 500_000);
        world.deliver_all();
        if has_spare {
            publish(&mut world, 3, Some(offer(2)));
        }
        world.tick_until(world.now.after_ms(59_000));
        assert_eq!(world.started().len(), 2, "nobody is overdue yet");
        world.tick_until(world.now.after_ms(60_000));
        world.deliver_all();
        assert_eq!((world.is_final(job, 0), world.why(job, 0)), (has_spare, None));
    }
}

#[test]
fn the_outcomes_of_a_liar_leave_room_for_the_right_ones() {
    let config = Config { outcome_bytes: 0, ..Config::default() };
    let mut world = World::scored(&[Honest, Verbose, Honest, Honest], &[0, 1, 2, 3], config);
    world.connect_all();
    (1..4).for_each(|number| publish(&mut world, number, Some(offer(2))));
    let job = borrow(&mut world, 30, "2of3");
    world.finish(job);
    assert!((0..30).all(|task| is_right(&world, job, task)));
}
