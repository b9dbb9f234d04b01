//! A home that restarts from a state that is older than the ledger.

use crate::{
    worker::Behaviour::{Honest, Liar},
    world::{Message, World},
};
use protocol::{Agreements, Height, JobId, NotAgreed, Tx};
use work::{Input, Progress, Work};

const TASKS: u32 = 12;

/// A job and its agreements on the ledger.
struct Before {
    job: JobId,
    /// The state of the home when it admitted the job.
    admitted: Work,
    agreements: Vec<(Agreements, Height)>,
}

/// Runs a job until at least `most` tasks are final, or to its end.
fn run(world: &mut World, most: usize) -> Before {
    world.connect_all();
    let job = world.submit(TASKS, "2of3");
    let admitted = world.work.clone();
    let mut agreements = Vec::new();
    while world.ledger.finals.len() < most {
        let Some(message) = world.messages.pop_front() else { break };
        if let Message::ToLedger(offered) = &message {
            agreements.push((**offered).clone());
        }
        world.deliver(message);
    }
    let height = |a: Agreements| {
        let height = world.ledger.accepted[&Tx::Agree(Box::new(a.clone())).digest()];
        (a, height)
    };
    Before { job, admitted, agreements: agreements.into_iter().map(height).collect() }
}

/// Restarts the home with an older state.
fn restore(world: &mut World, work: Work) {
    world.work = work;
    world.messages.clear();
    world.events.clear();
    world.restart();
    world.connect_all();
}

fn find(world: &mut World, before: &Before) {
    for (agreements, height) in &before.agreements {
        let agreements = Box::new(agreements.clone());
        world.step(Input::Found { agreements, height: *height });
    }
}

#[test]
fn agreements_on_the_ledger_count_and_are_not_sent_again() {
    for most in [1, 5, TASKS as usize] {
        let mut world = World::new(&[Honest; 4]);
        let before = run(&mut world, most);
        let finals = world.ledger.finals.len();
        assert!(finals >= most.min(TASKS as usize));
        restore(&mut world, before.admitted.clone());
        find(&mut world, &before);
        // The ledger of this test panics if it gets a task twice.
        world.finish(before.job);
        let record = world.work.job(&before.job).unwrap();
        assert_eq!(record.progress(), Progress { settled: TASKS, ..Progress::default() });
        assert_eq!(world.ledger.finals.len(), TASKS as usize);
        let included = world.included(before.job);
        for (agreements, height) in &before.agreements {
            let mut same = included.iter().filter(|i| i.agreements == *agreements);
            assert_eq!(same.next().map(|included| included.height), Some(*height));
        }
        let tasks: usize = included.iter().map(|i| i.agreements.tasks.len()).sum();
        assert_eq!(tasks, TASKS as usize, "each task in one transaction");
    }
}

#[test]
fn a_pending_transaction_is_withdrawn_when_the_ledger_has_its_tasks() {
    let mut world = World::new(&[Honest; 4]);
    let before = run(&mut world, 5);
    restore(&mut world, before.admitted.clone());
    // The ledger silently refuses transactions with final tasks.
    while let Some(message) = world.messages.pop_front() {
        if !matches!(message, Message::ToLedger(_)) {
            world.deliver(message);
        }
    }
    let agreed = world.work.job(&before.job).unwrap().progress().agreed;
    assert!(agreed > 0);
    find(&mut world, &before);
    world.restart();
    world.connect_all();
    find(&mut world, &before);
    world.finish(before.job);
    let record = world.work.job(&before.job).unwrap();
    assert_eq!(record.progress(), Progress { settled: TASKS, ..Progress::default() });
}

#[test]
fn a_job_ends_although_the_outcomes_of_final_tasks_are_lost() {
    let mut world = World::new(&[Honest; 4]);
    let before = run(&mut world, 5);
    restore(&mut world, before.admitted.clone());
    find(&mut world, &before);
    world.step(Input::Cancel { job: before.job });
    world.deliver_all();
    while !world.finished.contains(&before.job) {
        world.tick();
        world.deliver_all();
    }
    let record = world.work.job(&before.job).unwrap();
    assert_eq!(record.progress(), Progress { unsettled: TASKS, ..Progress::default() });
    let known = [NotAgreed::Cancelled, NotAgreed::RefusedByLedger];
    assert!(record.unsettled().iter().all(|(_, why)| known.contains(why)));
}

#[test]
fn a_home_disputes_final_outcomes_that_its_own_replicas_contradict() {
    // The liars run the same order with another draw.
    let mut liars = World::new(&[Liar(1); 4]);
    liars.beacon = identity::Digest([4; 32]);
    let foreign = run(&mut liars, TASKS as usize);
    let mut world = World::new(&[Honest; 4]);
    assert_eq!(run(&mut world, 0).job, foreign.job);
    find(&mut world, &foreign);
    world.deliver_all();
    // The world checks that each dispute has valid claims that differ.
    assert!(!world.disputes.is_empty());
    assert!(world.finished.contains(&foreign.job));
}
