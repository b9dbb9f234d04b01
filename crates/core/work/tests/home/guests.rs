//! The jobs of guests stay within the limits of their grants.

use crate::{
    majority,
    worker::Behaviour::{Honest, Liar},
    world::World,
};
use identity::{Digest, PublicKey};
use protocol::{Job, JobId, Time, accounts::Amount};
use work::{
    Input,
    guests::{Allowance, Guest, GuestInput, GuestRefusal},
};

/// In this world a replica uses a little over 1,000 fuel, and so costs a little over one unit.
const PRICE: u64 = 1_000_000;

fn allowance(id: u8, budget: u64) -> Allowance {
    Allowance {
        grant: Digest([id; 32]),
        budget: Some(Amount::from_units(budget)),
        until: Time(1 << 50),
    }
}

fn guest(budget: u64) -> Guest {
    Guest {
        holder: PublicKey([1; 32]),
        root: allowance(1, budget),
        derived: Vec::new(),
        price: Amount::from_units(PRICE),
        storage_bytes: 100,
    }
}

pub(crate) fn specimens(job: JobId) -> [Input; 3] {
    let root = allowance(1, 1);
    [
        GuestInput::Stored { root, bytes: 100 },
        GuestInput::Revoked { grant: root.grant },
        GuestInput::Job { job, guest: guest(1) },
    ]
    .map(Input::Guest)
}

fn world() -> World {
    let mut world = World::new(&[Honest; 3]);
    world.connect_all();
    world
}

fn order(world: &mut World, tasks: u32) -> Job {
    world.order(tasks, "2of2".parse().unwrap()).payload
}

fn submit(world: &mut World, guest: &Guest, job: Job) -> JobId {
    world.step(Input::Guest(GuestInput::Job { job: job.id(), guest: guest.clone() }));
    world.submit_order(world.sign(job))
}

fn final_tasks(world: &mut World, job: JobId) -> u32 {
    world.finish(job);
    world.work.job(&job).unwrap().progress().settled
}

#[test]
fn derived_grants_and_parallel_jobs_share_one_budget_across_a_restart() {
    let mut world = world();
    let jobs = [2, 3].map(|id| {
        let order = order(&mut world, 20);
        submit(&mut world, &Guest { derived: vec![allowance(id, 9)], ..guest(9) }, order)
    });
    let own = world.submit(20, "2of2");
    assert_eq!(jobs.map(|job| final_tasks(&mut world, job)).iter().sum::<u32>(), 5);
    assert_eq!(final_tasks(&mut world, own), 20);
    world.restart();
    let order = order(&mut world, 1);
    let late = submit(&mut world, &guest(9), order);
    assert_eq!(final_tasks(&mut world, late), 0);
}

#[test]
fn a_price_never_makes_the_owner_owe_more_than_the_budget() {
    let mut world = world();
    let mut order = order(&mut world, 20);
    (order.terms.price, order.limits.fuel) = (Some(Amount::from_units(2 * PRICE)), 1_100);
    let job = submit(&mut world, &guest(10), order.clone());
    assert_eq!(final_tasks(&mut world, job), 2);
    let unlimited = Guest {
        root: Allowance { budget: None, ..allowance(2, 0) },
        derived: vec![allowance(3, 1_000)],
        ..guest(0)
    };
    assert_eq!(
        world.work.guests().check_task(&unlimited, &order, Time(0)),
        Err(GuestRefusal::PriceWithoutBudget)
    );
}

#[test]
fn simultaneous_contests_stay_within_the_budget() {
    let mut world = majority::world_of(&[Honest, Liar(1), Honest, Honest]);
    let mut order = order(&mut world, 2);
    order.terms.price = Some(Amount::from_units(2 * PRICE));
    order.limits.fuel = 1_100;
    // The three replicas of a majority cost 6.
    let job = submit(&mut world, &guest(11), order);
    majority::finish(&mut world, job);
    assert_eq!(final_tasks(&mut world, job), 1);
}

#[test]
fn full_storage_and_revocation_stop_a_job() {
    for case in 0..2 {
        let mut world = world();
        let order = order(&mut world, 3);
        let job = submit(&mut world, &guest(100), order);
        world.step(specimens(job)[case].clone());
        assert_eq!(final_tasks(&mut world, job), 0);
    }
}

#[test]
fn a_guest_neither_takes_over_nor_displaces_the_jobs_of_the_owner() {
    let mut world = world();
    let own = world.submit(1, "2of2");
    world.step(Input::Guest(GuestInput::Job { job: own, guest: guest(1) }));
    assert_eq!(world.work.guests().of_job(&own), None);
    for _ in 0..110 {
        let order = order(&mut world, 1);
        let job = submit(&mut world, &guest(0), order);
        world.store(job);
    }
    assert_eq!(world.work.finished().count(), 101);
    for _ in 0..16 {
        assert_eq!(world.work.check_guest_room(&guest(1), 1, 1), Ok(()));
        let order = order(&mut world, 1);
        submit(&mut world, &guest(1), order);
    }
    assert_eq!(world.work.check_guest_room(&guest(1), 1, 1), Err(GuestRefusal::Queue));
}
