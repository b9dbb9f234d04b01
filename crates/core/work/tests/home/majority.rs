//! The owners of most validators settle tasks that get no verdict.

use crate::{
    disputes::truth,
    ledger::Validators,
    sanctions::{published, release},
    standing,
    worker::Behaviour::{self, Honest, Liar, Silent, Unable, Withholding},
    world::{World, key},
};
use identity::PublicKey;
use protocol::{
    Class, Distinct, Job, JobId, Kind, NoResult, NotAgreed, Roster, Scheduling, TaskIndex,
    ValidatorOwners, accounts::Amount,
};
use work::{Config, Input};

fn node(index: u8) -> PublicKey {
    key(2, index).public()
}

/// The ledger refuses disputes. Only the first two nodes are connected, so they get every task.
fn with_validators(mut world: World, nodes: &[PublicKey]) -> World {
    world.ledger.owners = ValidatorOwners::new(nodes, |node| world.ledger.roster.owner_of(node));
    world.ledger.validators = Validators::Refusing;
    world.step(Input::Validators(world.ledger.owners.clone()));
    world.connect(node(0));
    world.connect(node(1));
    world
}

/// Every owner has a validator.
pub(crate) fn world_of(behaviours: &[Behaviour]) -> World {
    let world = World::new(behaviours);
    let nodes: Vec<_> = world.workers.keys().copied().collect();
    with_validators(world, &nodes)
}

/// One owner, whose nodes count as parties.
fn laptop(behaviours: &[Behaviour]) -> World {
    let mut world = World::with(behaviours, &vec![0; behaviours.len()], Config::default());
    let mut roster = Roster::new(Distinct::Nodes);
    for (owner, record) in world.ledger.roster.owners() {
        roster.set_owner(*owner, record.clone());
    }
    for (node, record) in world.ledger.roster.nodes() {
        roster.set_node(*node, record.clone());
    }
    world.ledger.roster = roster.clone();
    world.step(Input::Roster { height: world.ledger.height, roster });
    with_validators(world, &[node(0)])
}

fn submit(world: &mut World, tasks: u32, terms: Scheduling) -> JobId {
    world.submit_as(0, tasks, "2of2", terms)
}

/// At this price a replica costs 1,000.
fn with_budget(units: u64) -> Scheduling {
    let price = Some(Amount::from_units(1_000_000_000));
    Scheduling { price, budget: Some(Amount::from_units(units)), ..Scheduling::default() }
}

/// Connects the other nodes after the first two have revealed.
pub(crate) fn finish(world: &mut World, job: JobId) {
    world.deliver_all();
    world.connect_all();
    world.finish(job);
}

#[track_caller]
fn assert_contested(world: &mut World, job: JobId, why: NotAgreed) {
    finish(world, job);
    assert_eq!(world.why(job, 0), Some(why));
    assert_eq!(world.work.job(&job).unwrap().contests()[0].outcomes.len(), 2);
    assert!(world.kept.contains_key(&(job, TaskIndex(0))));
}

#[test]
fn a_liar_costs_no_result_whatever_one_more_owner_does() {
    for validators in [Validators::Refusing, Validators::Unable] {
        for last in [Honest, Liar(1), Silent, Withholding] {
            let mut world = world_of(&[Honest, Liar(1), Honest, Honest, last]);
            world.ledger.validators = validators;
            let job = submit(&mut world, 3, Scheduling::default());
            finish(&mut world, job);
            assert!((0..3).all(|task| world.is_final(job, task)));
            assert_eq!(world.settled(job, 0).outcome, truth(job));
            let contests = world.work.job(&job).unwrap().contests();
            assert!(contests[0].claims.iter().any(|claim| claim.node() == node(1)));
        }
    }
}

#[test]
fn reveals_wait_for_an_offline_owner_also_across_a_restart() {
    let mut world = world_of(&[Honest, Liar(1), Honest, Honest]);
    let job = submit(&mut world, 1, Scheduling::default());
    world.connect(node(2));
    world.deliver_all();
    world.tick_until(world.now.after_ms(600_000));
    assert!(world.workers[&node(2)].shown.is_empty());
    world.restart();
    world.connect_all();
    world.finish(job);
    assert_eq!(world.settled(job, 0).outcome, truth(job));
}

#[test]
fn a_task_without_a_majority_is_contested() {
    for last in [Liar(1), Silent, Unable(NoResult::HostOutOfMemory)] {
        let mut world = world_of(&[Honest, Liar(1), Honest, last]);
        let job = submit(&mut world, 1, Scheduling::default());
        assert_contested(&mut world, job, NotAgreed::Undecided);
    }
}

#[test]
fn one_faulty_node_of_a_laptop_is_outvoted() {
    // Some lies have a smaller digest than the truth.
    for lie in 1..=8 {
        let mut world = laptop(&[Honest, Liar(lie), Honest]);
        let job = world.submit(1, "2of3");
        finish(&mut world, job);
        assert_eq!(world.settled(job, 0).outcome, truth(job));
        assert_eq!(world.settled(job, 0).executors.len(), 2);
    }
}

#[test]
fn a_task_with_two_winners_is_contested() {
    let mut world = laptop(&[Honest, Liar(1), Honest, Liar(1)]);
    world.ledger.validators = Validators::Slow;
    let job = world.submit(1, "2of4");
    world.connect_all();
    world.deliver_all();
    world.rule(job, 0, None);
    assert_contested(&mut world, job, NotAgreed::Undecided);
}

#[test]
fn the_owner_of_the_only_validator_does_not_outvote_two_parties() {
    let world = World::new(&[Honest, Liar(1), Honest, Honest, Honest]);
    let mut world = with_validators(world, &[node(1)]);
    let job = world.submit(1, "2of3");
    assert_contested(&mut world, job, NotAgreed::Undecided);
    assert_eq!(world.started().len(), 3);
}

#[test]
fn no_owner_is_asked_beyond_the_terms_of_the_job() {
    let mut owners = Scheduling::default();
    owners.needs.owners.extend([0, 1].map(|owner| key(1, owner).public()));
    let mut internal = owners.clone();
    internal.needs.class = Class::Internal;
    let mut nodes = Scheduling::default();
    nodes.needs.nodes.extend([0, 1].map(node));
    let cases = [owners, internal, nodes].map(|terms| (terms, NotAgreed::Undecided));
    for (terms, why) in cases.into_iter().chain([(with_budget(2_500), NotAgreed::OverBudget)]) {
        let mut world = world_of(&[Honest, Liar(1), Honest, Honest]);
        let job = submit(&mut world, 1, terms);
        world.connect_all();
        assert_contested(&mut world, job, why);
        assert_eq!(world.started().len(), 2);
    }
}

#[test]
fn both_outcomes_stay_after_a_cancellation_or_a_late_verdict() {
    for why in [NotAgreed::Cancelled, NotAgreed::Dissent] {
        let mut world = world_of(&[Honest, Liar(1), Honest, Honest]);
        let job = submit(&mut world, 1, Scheduling::default());
        if why == NotAgreed::Cancelled {
            world.deliver_all();
            world.step(Input::Cancel { job });
        } else {
            world.ledger.validators = Validators::Slow;
        }
        assert_contested(&mut world, job, why);
    }
}

#[test]
fn a_contest_waits_for_the_end_of_a_short_sanction() {
    let mut world = world_of(&[Honest, Liar(1), Honest]);
    let job = submit(&mut world, 1, Scheduling::default());
    world.ledger.roster.bar(&key(1, 2).public(), Some(world.now.after_ms(60_000)));
    world.step(Input::Roster { height: world.ledger.height, roster: world.ledger.roster.clone() });
    world.deliver_all();
    release(&mut world, &node(2));
    finish(&mut world, job);
    assert!(world.is_final(job, 0));
}

#[test]
fn a_standing_order_soon_gives_up_on_silent_and_offline_owners() {
    let mut world = world_of(&[Honest, Liar(1), Silent, Honest, Honest]);
    let order = Job { kind: Kind::Standing, ..world.order(0, "2of2".parse().unwrap()).payload };
    let job = world.submit_order(world.sign(order));
    standing::add(&mut world, job, 1);
    world.connect(node(2));
    world.connect(node(3));
    world.deliver_all();
    world.tick_until(world.now.after_ms(600_000));
    assert_eq!(world.why(job, 0), Some(NotAgreed::Undecided));
}

#[test]
fn an_agreed_task_survives_the_undecided_dispute_of_another_member() {
    let mut world = world_of(&[Honest; 4]);
    let job = submit(&mut world, 1, with_budget(3_000));
    let tx = published(&mut world).unsigned_digest();
    world.connect_all();
    world.rule(job, 0, None);
    world.step(Input::NeedsMajority { job, tx, task: TaskIndex(0) });
    world.finish(job);
    assert!(world.ledger.has_majority(world.settled(job, 0)));
    assert_eq!(world.started().len(), 4, "no node runs the task twice");
    assert_eq!(world.work.job(&job).unwrap().spent(), Amount::from_units(2_000));
}
