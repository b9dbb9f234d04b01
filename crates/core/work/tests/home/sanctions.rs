//! Nodes whose owners are sanctioned during a job.

use crate::{
    disputes::{deliver_all_except_reveals, truth},
    ledger::Validators,
    worker::Behaviour::{self, Honest},
    world::{Message, World},
};
use identity::PublicKey;
use protocol::{
    Agreements, JobEvent, JobId, NotAgreed, Scheduling, TaskIndex, ToWorker,
    accounts::Amount,
    draw::{Skip, SkipReason},
};
use work::{Config, Input, TaskStatus};

fn bar(world: &mut World, node: &PublicKey) {
    let input = world.ledger.bar(node).expect("there was no sanction before");
    world.step(input);
}

pub(crate) fn release(world: &mut World, node: &PublicKey) {
    let owner = world.ledger.roster.node(node).unwrap().owner;
    world.ledger.roster.bar(&owner, None);
    world.ledger.height = world.ledger.height.next();
    let (height, roster) = (world.ledger.height, world.ledger.roster.clone());
    world.step(Input::Roster { height, roster });
}

fn remove(world: &mut World, node: &PublicKey) {
    world.ledger.roster.remove_node(node);
    let roster = world.ledger.roster.clone();
    world.step(Input::Roster { height: world.ledger.height, roster });
}

/// Skipped nodes and the reasons.
fn skips(world: &World) -> Vec<(PublicKey, SkipReason)> {
    let skipped = |(_, event): &(_, JobEvent)| match event {
        JobEvent::Skipped { node, reason, .. } => Some((*node, *reason)),
        _ => None,
    };
    world.events.iter().filter_map(skipped).collect()
}

#[test]
fn a_node_that_is_sanctioned_before_its_turn_is_skipped() {
    let mut world = World::new(&[Honest, Honest, Honest, Honest, Honest]);
    world.connect_all();
    let job = world.submit(1, "2of3");
    let candidate_order = world.candidate_order(job, 0);
    world.workers.get_mut(&candidate_order[0]).unwrap().behaviour = Behaviour::Silent;
    bar(&mut world, &candidate_order[2]);
    assert_eq!(skips(&world), [], "it is not the turn of the node yet");
    world.finish(job);
    let skipped = &world.settled(job, 0).skipped;
    assert!(skipped.contains(&Skip { node: candidate_order[2], reason: SkipReason::Sanctioned }));
    assert_eq!(skipped.len(), 2);
    let executors = &world.settled(job, 0).executors;
    assert!(executors.contains(&candidate_order[1]) && executors.contains(&candidate_order[3]));
}

#[test]
fn a_node_that_is_sanctioned_during_a_task_finishes_it() {
    let mut world = World::new(&[Honest; 4]);
    world.connect_all();
    let job = world.submit(1, "2of3");
    let candidate_order = world.candidate_order(job, 0);
    bar(&mut world, &candidate_order[0]);
    world.finish(job);
    assert!(world.settled(job, 0).executors.contains(&candidate_order[0]));
    let job = world.submit(1, "2of3");
    assert!(
        !world.candidate_order(job, 0).contains(&candidate_order[0]),
        "the next draw excludes the node"
    );
    world.finish(job);
    assert!(world.is_final(job, 0));
}

#[test]
fn a_task_that_waits_for_a_node_skips_it_once_the_node_is_sanctioned() {
    let config = Config { node_tasks: 1, ..Config::default() };
    let mut world = World::with(&[Honest; 4], &[0, 1, 2, 3], config);
    world.connect_all();
    let job = world.submit(40, "2of3");
    let busy = world.candidate_order(job, 0)[0];
    bar(&mut world, &busy);
    world.finish(job);
    assert!((0..40).all(|task| world.is_final(job, task)));
    assert!(skips(&world).contains(&(busy, SkipReason::Sanctioned)));
}

#[test]
fn a_task_ends_when_only_sanctioned_nodes_are_left() {
    let mut world = World::new(&[Honest; 3]);
    let others: Vec<_> = world.workers.keys().copied().filter(|n| *n != world.me()).collect();
    let job = world.submit(1, "2of3");
    world.deliver_all();
    assert!(matches!(world.status(job, 0), TaskStatus::Running { short: true, .. }));
    bar(&mut world, &others[0]);
    world.deliver_all();
    assert!(matches!(world.status(job, 0), TaskStatus::Running { short: true, .. }));
    bar(&mut world, &others[1]);
    world.deliver_all();
    assert_eq!(world.why(job, 0), Some(NotAgreed::NoCandidates));
    world.check_end(job);
}

#[test]
fn a_released_node_is_asked_again_if_no_other_node_is_left() {
    let mut world = World::new(&[Honest; 3]);
    let others: Vec<_> = world.workers.keys().copied().filter(|n| *n != world.me()).collect();
    bar_before_turn(&mut world, &others[0]);
    let job = world.submit(1, "2of3");
    release(&mut world, &others[0]);
    world.connect(others[0]);
    world.finish(job);
    assert!(
        !world.candidate_order(job, 0).contains(&others[0]),
        "the node was barred when the job was drawn"
    );
    assert_eq!(world.why(job, 0), Some(NotAgreed::Expired));

    let job = world.submit(1, "2of3");
    world.disconnect(others[0]);
    world.tick_until(world.now.after_ms(10_000));
    bar(&mut world, &others[0]);
    world.connect(others[0]);
    world.deliver_all();
    assert!(matches!(world.status(job, 0), TaskStatus::Running { short: true, .. }));
    release(&mut world, &others[0]);
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert_eq!(world.settled(job, 0).skipped.iter().filter(|s| s.node == others[0]).count(), 0);
}

/// Runs a job of one task until the home publishes its agreement, which the ledger does not get.
fn agreed(world: &mut World, verification: &str) -> (JobId, Box<Agreements>) {
    world.connect_all();
    let job = world.submit(1, verification);
    (job, published(world))
}

pub(crate) fn published(world: &mut World) -> Box<Agreements> {
    loop {
        match world.messages.pop_front().unwrap() {
            Message::ToLedger(agreements) => return agreements,
            other => world.deliver(other),
        }
    }
}

fn executors(world: &World, job: JobId) -> Vec<PublicKey> {
    world.work.job(&job).unwrap().executors(TaskIndex(0))
}

fn refuse(world: &mut World, job: JobId, agreements: &Agreements, node: PublicKey) {
    world.step(Input::ReplaceExecutors { job, tx: agreements.unsigned_digest(), node });
}

#[test]
fn only_the_executor_that_was_excluded_after_its_reveal_is_replaced() {
    let exclusions: [fn(&mut World, &PublicKey); 2] = [bar, remove];
    for exclude in exclusions {
        for (verification, position) in [("single", 0), ("2of3", 0), ("2of3", 1)] {
            let mut world = World::scored(&[Honest; 6], &[0, 0, 1, 1, 2, 2], Config::default());
            let (job, agreements) = agreed(&mut world, verification);
            let before = executors(&world, job);
            refuse(&mut world, job, &agreements, before[position]);
            assert_eq!(executors(&world, job), before, "the roster excludes nobody yet");
            exclude(&mut world, &before[position]);
            refuse(&mut world, job, &agreements, before[position]);
            refuse(&mut world, job, &agreements, before[position]);
            world.finish(job);
            assert!(!world.settled(job, 0).executors.contains(&before[position]));
            assert_eq!(world.started().len(), before.len() + 1);
        }
    }
}

#[test]
fn a_removed_executor_stays_unless_the_ledger_refuses_it() {
    let mut world = World::new(&[Honest; 4]);
    let (job, agreements) = agreed(&mut world, "2of3");
    let before = executors(&world, job);
    bar(&mut world, &before[0]);
    remove(&mut world, &before[1]);
    refuse(&mut world, job, &agreements, before[0]);
    world.finish(job);
    assert!(world.settled(job, 0).executors.contains(&before[1]));
}

#[test]
fn a_task_that_has_used_up_the_budget_still_gets_its_substitute() {
    let mut world = World::new(&[Honest; 3]);
    world.connect_all();
    let price = Some(Amount::from_units(1_000_000_000));
    let budget = Some(Amount::from_units(1));
    let job = world.submit_as(0, 1, "2of3", Scheduling { price, budget, ..Scheduling::default() });
    let agreements = published(&mut world);
    let node = executors(&world, job)[0];
    bar(&mut world, &node);
    refuse(&mut world, job, &agreements, node);
    world.finish(job);
    assert!(world.is_final(job, 0));
}

#[test]
fn a_result_without_a_substitute_waits_for_the_end_of_the_sanction() {
    let mut world = World::new(&[Honest; 2]);
    let (job, agreements) = agreed(&mut world, "2of2");
    let node = executors(&world, job)[0];
    bar(&mut world, &node);
    refuse(&mut world, job, &agreements, node);
    world.restart();
    world.connect_all();
    world.tick_until(world.now.after_ms(300_000));
    assert!(matches!(world.status(job, 0), TaskStatus::Running { short: true, .. }));
    release(&mut world, &node);
    world.finish(job);
    assert!(world.is_final(job, 0));
}

#[test]
fn a_withdrawn_agreement_counts_if_the_ledger_takes_it_later() {
    let mut world = World::new(&[Honest; 3]);
    let (job, agreements) = agreed(&mut world, "2of3");
    let node = executors(&world, job)[0];
    bar(&mut world, &node);
    refuse(&mut world, job, &agreements, node);
    release(&mut world, &node);
    world.messages.push_front(Message::ToLedger(agreements));
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert!(world.settled(job, 0).executors.contains(&node));
}

#[test]
fn a_substitute_exposes_the_lie_of_a_sanctioned_executor() {
    let mut world = World::new(&[Behaviour::Liar(1); 3]);
    let (job, agreements) = agreed(&mut world, "2of3");
    let order = world.candidate_order(job, 0);
    world.workers.get_mut(&order[2]).unwrap().behaviour = Honest;
    bar(&mut world, &order[0]);
    refuse(&mut world, job, &agreements, order[0]);
    world.finish(job);
    assert_eq!(world.ledger.refuted(job, 0), [order[0], order[1]].into());
    assert_eq!(world.why(job, 0), Some(NotAgreed::Refuted));
}

fn bar_before_turn(world: &mut World, node: &PublicKey) {
    bar(world, node);
    assert_eq!(skips(world), []);
}

/// Three parties, one of which has two nodes, both first in the draw. The first of them lies.
fn siblings() -> (World, JobId, Vec<PublicKey>) {
    let mut world = World::with(&[Honest; 4], &[0, 1, 1, 2], Config::default());
    world.connect_all();
    loop {
        let job = world.submit(1, "2of3");
        let candidate_order = world.candidate_order(job, 0);
        let party = |node| world.ledger.roster.party_of_node(node);
        if party(&candidate_order[0]) == party(&candidate_order[1]) {
            world.workers.get_mut(&candidate_order[0]).unwrap().behaviour = Behaviour::Liar(1);
            let other = |message: &Message| match message {
                Message::ToWorker(_, ToWorker::Assign { order, .. }) => order.payload.id() != job,
                _ => false,
            };
            world.messages.retain(|message| !other(message));
            return (world, job, candidate_order);
        }
    }
}

#[test]
fn other_nodes_of_a_refuted_owner_are_skipped_as_sanctioned() {
    let (mut world, job, candidate_order) = siblings();
    world.finish(job);
    let settled = world.settled(job, 0);
    assert!(!settled.decided, "two other replicas agree");
    let skipped = |at: usize, reason| Skip { node: candidate_order[at], reason };
    let mut expected = [skipped(0, SkipReason::Refuted), skipped(1, SkipReason::Sanctioned)];
    expected.sort();
    assert_eq!(settled.skipped, expected);
}

#[test]
fn an_agreement_that_the_draw_does_not_explain_rests_on_the_verdict() {
    let (mut world, job, candidate_order) = siblings();
    world.ledger.validators = Validators::Slow;
    deliver_all_except_reveals(&mut world, &[]);
    // The home does not know of the sanction yet.
    world.rule(job, 0, Some(truth(job)));
    world.finish(job);
    let settled = world.settled(job, 0);
    assert!(settled.decided);
    assert_eq!(settled.executors.len(), 2);
    assert_eq!(settled.skipped, [Skip { node: candidate_order[0], reason: SkipReason::Refuted }]);
}

#[test]
fn nodes_that_have_not_started_at_the_verdict_are_skipped_as_busy() {
    let config = Config { node_tasks: 1, gather_ms: 0, ..Config::default() };
    let mut world = World::with(&[Honest; 5], &[0, 1, 2, 3, 4], config);
    world.ledger.validators = Validators::Slow;
    world.connect_all();
    let job = world.submit(30, "2of3");
    let first = world.candidate_order(job, 0);
    world.workers.get_mut(&first[0]).unwrap().behaviour = Behaviour::Liar(1);
    // The third candidate of the first task is busy with another task for ever.
    world.workers.get_mut(&first[2]).unwrap().behaviour = Behaviour::Silent;
    world.deliver_all();
    assert_eq!(world.work.disputed().first(), Some(&(job, TaskIndex(0))));
    let TaskStatus::Running { replicas: 3, committed: 2, .. } = world.status(job, 0) else {
        panic!("{:?}", world.status(job, 0));
    };
    world.rule(job, 0, Some(truth(job)));
    assert!(skips(&world).contains(&(first[2], SkipReason::Busy)));
    world.deliver_all();
    assert!(world.is_final(job, 0));
    assert!(world.settled(job, 0).decided);
    world.ledger.validators = Validators::Prompt;
    world.finish(job);
    assert!((0..30).all(|task| world.is_final(job, task)));
}
