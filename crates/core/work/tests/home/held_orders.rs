//! Orders that are held until other jobs have succeeded.

use crate::{
    worker::Behaviour::{self, Failing, Honest},
    world::{LIFETIME_MS, Message, World},
};
use objects::{Cid, Codec};
use protocol::{
    Height, JobEvent, JobId, NotAgreed,
    Placement::{self, Fast, Sealed},
};
use work::{Input, TaskStatus};

fn world(behaviour: Behaviour) -> World {
    let mut world = World::new(&[behaviour; 5]);
    world.connect_all();
    world
}

/// Submits a job, and an order that is held for it. No message is delivered yet.
fn pair(behaviour: Behaviour, placement: Placement) -> (World, JobId, JobId) {
    let mut world = world(behaviour);
    let first = world.submit(2, "2of3");
    let second = world.hold(2, placement, &[first]);
    (world, first, second)
}

fn held(world: &World, job: JobId) -> Vec<JobId> {
    world.work.job(&job).unwrap().held().copied().collect()
}

fn drawn(world: &World, job: JobId) -> Option<Height> {
    world.work.job(&job).unwrap().drawn()
}

fn events_of(world: &World, job: JobId) -> Vec<&JobEvent> {
    world.events.iter().filter(|(of, _)| *of == job).map(|(_, event)| event).collect()
}

/// How often the home requested the draw of a job.
fn asked(world: &World, job: JobId) -> usize {
    let about = |message: &&Message| match message {
        Message::Draw(other) | Message::Order(other) => *other == job,
        _ => false,
    };
    world.messages.iter().filter(about).count()
}

#[test]
fn a_held_order_is_drawn_when_the_other_job_succeeds() {
    for placement in [Fast, Sealed] {
        let (mut world, first, second) = pair(Honest, placement);
        assert_eq!(held(&world, second), [first]);
        assert_eq!(asked(&world, second), 0);
        assert_eq!(world.work.sealed(), [], "a held sealed order does not go on the ledger");
        assert_eq!(drawn(&world, second), None);
        assert!(matches!(world.status(second, 0), TaskStatus::Waiting));
        world.finish(first);
        world.finish(second);
        assert_eq!(held(&world, second), []);
        assert!((0..2).all(|task| world.is_final(second, task)));
        let drawn = drawn(&world, second).expect("the job was drawn");
        let events = events_of(&world, second);
        assert!(matches!(events[0], JobEvent::Admitted { drawn: None, .. }));
        assert_eq!(events[1], &JobEvent::Held { after: vec![first] });
        assert_eq!(events[2], &JobEvent::Drawn { drawn });
        world.store(first);
        world.store(second);
        assert_eq!(world.work.next_deadline(), None);
    }
}

#[test]
fn a_held_order_waits_for_all_jobs_that_it_names() {
    let mut world = world(Honest);
    let done = world.submit(1, "2of3");
    world.finish(done);
    world.store(done);
    let mut open = vec![world.submit(1, "2of3"), world.submit(1, "2of3")];
    open.sort();
    let job = world.hold(1, Fast, &[open[0], done, open[1], open[1]]);
    assert_eq!(held(&world, job), open);
    while held(&world, job).len() == 2 {
        let message = world.messages.pop_front().expect("both jobs have messages in transit");
        world.deliver(message);
    }
    assert_eq!(held(&world, job).len(), 1);
    assert_eq!(asked(&world, job), 0);
    world.finish(job);
    assert!(world.is_final(job, 0));
}

#[test]
fn an_order_is_drawn_at_once_if_the_other_job_has_succeeded_already() {
    for stored in [false, true] {
        let mut world = world(Honest);
        let first = world.submit(1, "2of3");
        world.finish(first);
        if stored {
            world.store(first);
        }
        let second = world.hold(1, Fast, &[first]);
        assert_eq!(asked(&world, second), 1);
        assert!(
            !events_of(&world, second).iter().any(|event| matches!(event, JobEvent::Held { .. }))
        );
        world.finish(second);
        assert!(world.is_final(second, 0));
    }
}

#[test]
fn a_job_that_fails_ends_all_orders_that_are_held_for_it() {
    let (mut world, first, second) = pair(Failing, Fast);
    let third = world.hold(1, Sealed, &[second]);
    world.finish(first);
    assert!(world.is_final(first, 0), "the nodes agree that the program failed");
    for (job, other) in [(second, first), (third, second)] {
        assert_eq!(world.why(job, 0), Some(NotAgreed::After(other)));
        assert_eq!(held(&world, job), []);
        world.check_end(job);
    }
    world.store(first);
    let late = world.hold(1, Fast, &[first]);
    assert_eq!(
        world.why(late, 0),
        Some(NotAgreed::After(first)),
        "an order that is held later ends too"
    );
    [second, third, late].into_iter().for_each(|job| world.store(job));
    assert_eq!(world.work.next_deadline(), None);
}

#[test]
fn a_cancelled_job_ends_all_orders_that_are_held_for_it() {
    let (mut world, first, second) = pair(Honest, Fast);
    world.step(Input::Cancel { job: first });
    assert_eq!(world.why(second, 1), Some(NotAgreed::After(first)));
    world.check_end(second);
}

#[test]
fn an_order_that_is_held_for_an_unknown_job_ends() {
    let mut world = world(Honest);
    let unknown = JobId(Cid::of(Codec::Raw, b"no job"));
    let job = world.hold(1, Fast, &[unknown]);
    assert_eq!(world.why(job, 0), Some(NotAgreed::After(unknown)));
    let mut order = world.order(1, "2of3".parse().unwrap());
    order.payload.placement = Fast;
    let itself = order.payload.id();
    world.step(Input::Hold { order, after: vec![itself] });
    assert_eq!(world.why(itself, 0), Some(NotAgreed::After(itself)));
}

#[test]
fn a_restart_keeps_held_orders_and_pending_draws() {
    for placement in [Fast, Sealed] {
        let (mut world, first, second) = pair(Honest, placement);
        world.restart();
        assert_eq!(held(&world, second), [first]);
        assert_eq!(asked(&world, second), 0);
        world.connect_all();
        while held(&world, second) == [first] {
            let message =
                world.messages.pop_front().expect("the first job has messages in transit");
            world.deliver(message);
        }
        assert_eq!(asked(&world, second), 1);
        world.restart();
        assert_eq!(asked(&world, second), 1, "the next leader requests it again");
        world.messages.clear();
        world.tick();
        world.connect_all();
        world.finish(second);
        assert!(world.is_final(second, 0));
    }
}

#[test]
fn a_held_order_expires() {
    let mut world = World::new(&[Behaviour::Silent; 5]);
    let mut order = world.order(1, "2of3".parse().unwrap()).payload;
    order.expires = order.expires.after_ms(1_000);
    let later = world.sign(order);
    let first = world.submit_order(later);
    let second = world.hold(1, Fast, &[first]);
    let until = world.now.after_ms(LIFETIME_MS);
    world.tick_until(until);
    assert_eq!(world.why(second, 0), Some(NotAgreed::Expired));
    assert_eq!(held(&world, second), []);
    world.check_end(second);
}

#[test]
fn a_cancelled_held_order_stays_cancelled() {
    let (mut world, first, second) = pair(Honest, Fast);
    world.step(Input::Cancel { job: second });
    assert_eq!(world.why(second, 0), Some(NotAgreed::Cancelled));
    world.finish(first);
    assert_eq!(world.why(second, 0), Some(NotAgreed::Cancelled));
    assert_eq!(asked(&world, second), 0);
    world.check_end(second);
}

#[test]
fn a_draw_that_was_not_requested_is_ignored() {
    let (mut world, first, second) = pair(Honest, Fast);
    let (height, beacon, roster) = world.ledger.draw(second, world.beacon);
    world.step(Input::Drawn { job: second, drawn: height, beacon, roster });
    assert_eq!(drawn(&world, second), None);
    assert_eq!(held(&world, second), [first]);
}
