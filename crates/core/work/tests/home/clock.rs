//! Clock jumps while the home waits for a replica: its clock is set, or its machine sleeps.

use crate::{
    worker::Behaviour::{Honest, Silent},
    world::World,
};
use protocol::{JobEvent, JobId, Time};
use work::Input;

const HOUR_MS: u64 = 3_600_000;

/// A job whose only task waits for one silent node.
fn waiting() -> (World, JobId) {
    let mut world = World::new(&[Honest, Silent]);
    world.now = Time(100 * HOUR_MS);
    world.connect_all();
    world.step(Input::Heartbeat { node: world.me(), replicas: Vec::new() });
    let job = world.submit(1, "2of2");
    world.deliver_all();
    (world, job)
}

fn left_ms(world: &World) -> u64 {
    world.work.next_deadline().unwrap().since_ms(world.now)
}

fn was_lost(world: &World) -> bool {
    world.events.iter().any(|(_, event)| matches!(event, JobEvent::Skipped { .. }))
}

#[test]
fn a_lease_keeps_its_length_when_the_clock_is_set_back() {
    let (mut world, _) = waiting();
    let before_ms = left_ms(&world);
    world.now = Time(world.now.0 - 30 * HOUR_MS);
    world.step(Input::Tick);
    assert_eq!(left_ms(&world), before_ms);
    world.tick();
    assert!(was_lost(&world));
}

#[test]
fn time_stands_still_after_the_clock_is_set_back_until_all_members_support_jumps() {
    let mut world = World::new(&[Honest, Silent]);
    world.now = Time(100 * HOUR_MS);
    world.connect_all();
    world.submit(1, "2of2");
    world.deliver_all();
    let due = world.work.next_deadline();
    world.now = Time(world.now.0 - 30 * HOUR_MS);
    world.step(Input::Tick);
    assert_eq!(world.work.next_deadline(), due);
}

#[test]
fn no_replica_is_lost_because_the_home_slept_or_its_clock_was_set_ahead() {
    let (mut world, _) = waiting();
    let before_ms = left_ms(&world);
    // Longer than a lease, and shorter than the lifetime of the order.
    for jump_ms in [400_000, 300_000] {
        world.now = world.now.after_ms(jump_ms);
        world.step(Input::Tick);
        assert!(!was_lost(&world) && left_ms(&world) > 0);
    }
    assert!(left_ms(&world) <= before_ms, "time advances");
    world.tick();
    assert!(was_lost(&world));
}

#[test]
fn an_order_expires_at_its_expiry_time_even_after_a_clock_jump() {
    let (mut world, job) = waiting();
    let expires = world.work.job(&job).unwrap().order().payload.expires;
    world.now = expires.after_ms(HOUR_MS);
    world.step(Input::Tick);
    world.deliver_all();
    assert!(world.work.job(&job).is_none_or(|record| record.progress().unsettled == 1));
}
