//! Replicas that disagree, before and after the ruling of the validators.

use crate::{
    ledger::Validators,
    worker::{Behaviour, outcome_of},
    world::{Message, World},
};
use identity::PublicKey;
use protocol::{
    Claim, JobEvent, JobId, NotAgreed, OutcomeDigest, TaskIndex, ToHome,
    draw::{Skip, SkipReason},
};
use std::collections::BTreeSet;
use work::{Input, TaskStatus};

const TASK: TaskIndex = TaskIndex(0);

/// Submits one task to this many owners. `lies` says how each candidate lies, in the order of the
/// draw; 0 is honest.
pub(crate) fn start(
    owners: usize,
    verification: &str,
    lies: &[u8],
) -> (World, JobId, Vec<PublicKey>) {
    let mut world = World::new(&vec![Behaviour::Honest; owners]);
    world.connect_all();
    let job = world.submit(1, verification);
    let candidate_order = world.candidate_order(job, 0);
    for (node, lie) in candidate_order.iter().zip(lies).filter(|(_, lie)| **lie > 0) {
        world.workers.get_mut(node).unwrap().behaviour = Behaviour::Liar(*lie);
    }
    (world, job, candidate_order)
}

pub(crate) fn truth(job: JobId) -> OutcomeDigest {
    outcome_of(job, TASK, 0).digest()
}

/// Delivers all messages except the reveals of these nodes, which it returns.
pub(crate) fn deliver_all_except_reveals(world: &mut World, silent: &[PublicKey]) -> Vec<Message> {
    let mut held = vec![];
    while let Some(message) = world.messages.pop_front() {
        match &message {
            Message::ToHome(node, ToHome::Revealed { .. }) if silent.contains(node) => {
                held.push(message);
            }
            _ => world.deliver(message),
        }
    }
    held
}

fn claimants(claims: &[Claim]) -> Vec<PublicKey> {
    claims.iter().map(Claim::node).collect()
}

fn sorted(nodes: &[PublicKey]) -> Vec<PublicKey> {
    let mut nodes = nodes.to_vec();
    nodes.sort();
    nodes
}

fn executors(world: &World, job: JobId) -> BTreeSet<PublicKey> {
    world.settled(job, 0).executors.iter().copied().collect()
}

fn set(nodes: &[PublicKey]) -> BTreeSet<PublicKey> {
    nodes.iter().copied().collect()
}

fn disputed_events(world: &World) -> usize {
    let disputed = |(_, event): &&(_, JobEvent)| matches!(event, JobEvent::Disputed { .. });
    world.events.iter().filter(disputed).count()
}

fn rulings(world: &World) -> Vec<(Option<OutcomeDigest>, Vec<PublicKey>)> {
    let ruled = |(_, event): &(_, JobEvent)| match event {
        JobEvent::Ruled { outcome, refuted, .. } => Some((*outcome, refuted.clone())),
        _ => None,
    };
    world.events.iter().filter_map(ruled).collect()
}

#[test]
fn the_verdict_names_a_liar_and_the_other_replicas_agree() {
    for liar in 0..2 {
        let lies = if liar == 0 { [1, 0, 0] } else { [0, 1, 0] };
        let (mut world, job, candidate_order) = start(5, "2of3", &lies);
        world.finish(job);
        let honest = set(&[candidate_order[1 - liar], candidate_order[2]]);
        assert_eq!(executors(&world, job), honest);
        let settled = world.settled(job, 0);
        assert!(!settled.decided, "two replicas agree, which is enough without the verdict");
        let refuted = Skip { node: candidate_order[liar], reason: SkipReason::Refuted };
        assert_eq!(settled.skipped, [refuted]);
        let ruled = world.work.job(&job).unwrap().ruled();
        assert_eq!(ruled.len(), 1);
        assert_eq!(claimants(&ruled[0].claims), sorted(&candidate_order[..3]));
        assert_eq!(rulings(&world), [(Some(truth(job)), vec![candidate_order[liar]])]);
        assert_eq!(disputed_events(&world), 1);
        world.store(job);
        assert_eq!(world.work.next_deadline(), None);
    }
}

#[test]
fn no_task_is_settled_with_a_liar_as_executor() {
    let behaviours = [
        Behaviour::Honest,
        Behaviour::Honest,
        Behaviour::Honest,
        Behaviour::Liar(1),
        Behaviour::Honest,
    ];
    let mut world = World::new(&behaviours);
    world.connect_all();
    let job = world.submit(40, "2of3");
    world.finish(job);
    let liar = world.workers.values().find(|w| w.behaviour == Behaviour::Liar(1)).unwrap().public();
    for task in 0..40 {
        assert!(world.is_final(job, task), "task {task}");
        assert!(!world.settled(job, task).executors.contains(&liar));
        let lied = world.candidate_order(job, task)[..2].contains(&liar);
        let refuted = world.ledger.refuted(job, task);
        assert!(refuted.is_empty() || refuted == set(&[liar]));
        assert!(!lied || !refuted.is_empty() || world.settled(job, task).skipped.len() == 1);
    }
    assert!(!world.work.job(&job).unwrap().ruled().is_empty());
}

#[test]
fn a_dispute_is_filed_at_once_and_again_with_each_new_claim() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[0, 1, 0]);
    world.ledger.validators = Validators::Slow;
    let held = deliver_all_except_reveals(&mut world, &candidate_order[2..3]);
    assert_eq!(world.disputes.len(), 1, "the home does not wait for the third replica");
    assert_eq!(claimants(&world.disputes[0].claims), sorted(&candidate_order[..2]));
    assert_eq!(world.disputes[0].task, TASK);
    assert_eq!(world.work.disputed(), [(job, TASK)]);
    assert_eq!(held.len(), 1);
    held.into_iter().for_each(|message| world.deliver(message));
    assert_eq!(world.disputes.len(), 2);
    assert_eq!(claimants(&world.disputes[1].claims), sorted(&candidate_order[..3]));
    world.deliver_all();
    assert!(
        matches!(world.status(job, 0), TaskStatus::Running { .. }),
        "the home waits for the verdict, not for a majority"
    );
    for mentioned in 3..6 {
        world.tick();
        assert_eq!(world.disputes.len(), mentioned);
        assert_eq!(world.disputes[mentioned - 1], world.disputes[1]);
    }
    world.restart();
    assert_eq!(world.disputes.len(), 6, "the next leader requests it again");
    world.connect_all();
    world.ledger.validators = Validators::Prompt;
    world.finish(job);
    assert_eq!(executors(&world, job), set(&[candidate_order[0], candidate_order[2]]));
    assert_eq!(disputed_events(&world), 1);
    let filed = world.disputes.len();
    world.store(job);
    assert_eq!((world.disputes.len(), world.work.next_deadline()), (filed, None));
}

#[test]
fn after_a_verdict_the_home_waits_for_running_replicas() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[0, 1, 0]);
    world.ledger.validators = Validators::Slow;
    let held = deliver_all_except_reveals(&mut world, &candidate_order[2..3]);
    world.rule(job, 0, Some(truth(job)));
    world.deliver_all();
    assert!(matches!(world.status(job, 0), TaskStatus::Running { replicas: 2, revealed: 1, .. }));
    assert_eq!(world.work.disputed(), []);
    world.messages.extend(held);
    world.finish(job);
    assert_eq!(executors(&world, job), set(&[candidate_order[0], candidate_order[2]]));
    assert!(!world.settled(job, 0).decided);
}

#[test]
fn after_a_verdict_one_replica_is_enough_and_no_new_node_is_asked() {
    let (mut world, job, candidate_order) = start(6, "2of3", &[0, 1, 0]);
    world.ledger.validators = Validators::Slow;
    deliver_all_except_reveals(&mut world, &candidate_order[2..3]);
    world.rule(job, 0, Some(truth(job)));
    let started = |(_, event): &&(_, JobEvent)| matches!(event, JobEvent::Started { .. });
    assert_eq!(world.events.iter().filter(started).count(), 3);
    // The third node never reveals, so its lease ends.
    world.finish(job);
    assert_eq!(world.events.iter().filter(started).count(), 3);
    assert_eq!(executors(&world, job), set(&candidate_order[..1]));
    assert!(world.settled(job, 0).decided, "the agreement needs the verdict");
}

#[test]
fn without_further_replicas_the_verdict_alone_decides() {
    for lies in [[0, 1], [1, 0]] {
        let (mut world, job, candidate_order) = start(4, "2of2", &lies);
        world.ledger.validators = Validators::Slow;
        world.deliver_all();
        assert!(matches!(world.status(job, 0), TaskStatus::Running { replicas: 2, .. }));
        world.rule(job, 0, Some(truth(job)));
        world.finish(job);
        let (honest, liar) = if lies[0] == 0 { (0, 1) } else { (1, 0) };
        assert_eq!(executors(&world, job), set(&[candidate_order[honest]]));
        assert!(world.settled(job, 0).decided);
        assert_eq!(rulings(&world), [(Some(truth(job)), vec![candidate_order[liar]])]);
    }
}

#[test]
fn two_liars_of_five_are_named_at_any_position_in_the_draw() {
    for first in 0..5 {
        for second in 0..first {
            let mut lies = [0; 5];
            (lies[first], lies[second]) = (1, 2);
            let (mut world, job, candidate_order) = start(7, "3of5", &lies);
            world.finish(job);
            let honest = candidate_order.iter().zip(lies).filter(|(_, lie)| *lie == 0);
            let honest: BTreeSet<_> = honest.map(|(node, _)| *node).collect();
            let settled = world.settled(job, 0);
            assert!(!settled.decided && executors(&world, job).is_subset(&set(&candidate_order)));
            // Liars that were not asked, because the first three nodes agreed, have not lied.
            if world.disputes.is_empty() {
                assert!(second >= 3, "{lies:?}");
                continue;
            }
            assert_eq!(executors(&world, job), honest, "{lies:?}");
            assert_eq!(
                world.ledger.refuted(job, 0),
                set(&[candidate_order[first], candidate_order[second]])
            );
        }
    }
}

#[test]
fn a_lying_majority_does_not_win() {
    for lies in [[1, 0, 1], [0, 1, 1]] {
        let (mut world, job, candidate_order) = start(5, "2of3", &lies);
        world.finish(job);
        let honest = lies.iter().position(|lie| *lie == 0).unwrap();
        assert_eq!(executors(&world, job), set(&[candidate_order[honest]]));
        assert!(world.settled(job, 0).decided);
        let refuted: BTreeSet<_> =
            (0..3).filter(|at| *at != honest).map(|at| candidate_order[at]).collect();
        assert_eq!(world.ledger.refuted(job, 0), refuted);
    }
}

#[test]
fn a_verdict_that_refutes_all_replicas_ends_the_task() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[1, 2, 2]);
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::Refuted));
    let record = world.work.job(&job).unwrap();
    assert_eq!(record.dissent(), [], "the verdict refutes them instead");
    let ruled = record.ruled();
    assert_eq!(claimants(&ruled[0].claims), sorted(&candidate_order[..3]));
    assert_eq!(ruled[0].outcome, truth(job));
    assert_eq!(world.ledger.refuted(job, 0), set(&candidate_order[..3]));
}

#[test]
fn the_last_replica_after_a_verdict_still_gets_a_complete_set() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[1, 2, 0]);
    world.ledger.validators = Validators::Slow;
    let mut late = vec![];
    // The third node has not even committed when the verdict comes.
    while let Some(message) = world.messages.pop_front() {
        match &message {
            Message::ToHome(node, _) if *node == candidate_order[2] => late.push(message),
            _ => world.deliver(message),
        }
    }
    world.rule(job, 0, Some(truth(job)));
    world.deliver_all();
    assert!(matches!(world.status(job, 0), TaskStatus::Running { replicas: 1, .. }));
    world.messages.extend(late);
    world.finish(job);
    assert_eq!(executors(&world, job), set(&candidate_order[2..3]));
    assert!(world.settled(job, 0).decided);
}

#[test]
fn a_lie_that_is_revealed_after_the_verdict_is_refuted_too() {
    let (mut world, job, candidate_order) = start(6, "2of3", &[0, 1, 2]);
    world.ledger.validators = Validators::Slow;
    let held = deliver_all_except_reveals(&mut world, &candidate_order[2..3]);
    world.rule(job, 0, Some(truth(job)));
    world.deliver_all();
    let filed = world.disputes.len();
    held.into_iter().for_each(|message| world.deliver(message));
    assert_eq!(world.disputes.len(), filed + 1, "the later claim is filed once");
    assert_eq!(claimants(&world.disputes[filed].claims), sorted(&candidate_order[..3]));
    world.finish(job);
    world.tick();
    assert_eq!(world.disputes.len(), filed + 1);
    assert_eq!(world.ledger.refuted(job, 0), set(&candidate_order[1..3]));
    assert_eq!(executors(&world, job), set(&candidate_order[..1]));
    assert!(world.settled(job, 0).decided);
    assert_eq!(rulings(&world).len(), 1);
}

/// The verdict may come while a claim is on its way to the ledger, where it may be lost.
#[test]
fn the_home_files_all_claims_again_when_the_verdict_comes() {
    let (mut world, job, candidate_order) = start(6, "2of3", &[0, 1, 2]);
    world.ledger.validators = Validators::Slow;
    world.deliver_all();
    let filed = world.disputes.len();
    world.rule(job, 0, Some(truth(job)));
    assert_eq!(world.disputes.len(), filed + 1);
    assert_eq!(claimants(&world.disputes[filed].claims), sorted(&candidate_order[..3]));
}

#[test]
fn a_task_that_the_validators_cannot_decide_is_undecided() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[0, 1, 0]);
    world.ledger.validators = Validators::Unable;
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::Undecided));
    let record = world.work.job(&job).unwrap();
    let senders: BTreeSet<_> = record.dissent().iter().map(|batch| batch.statement.by).collect();
    assert!(senders.is_superset(&set(&candidate_order[..2])), "the receipt shows the disagreement");
    assert_eq!(record.ruled(), []);
    assert_eq!(rulings(&world), [(None, vec![])]);
}

#[test]
fn a_task_whose_dispute_the_ledger_refuses_is_undecided() {
    let (mut world, job, _) = start(5, "2of3", &[0, 1, 0]);
    world.ledger.validators = Validators::Refusing;
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::Undecided));
    let record = world.work.job(&job).unwrap();
    let refusals: Vec<_> = record.dispute_refusals().collect();
    assert_eq!(refusals, [(TASK, "too much fuel")]);
    assert_eq!(rulings(&world), [(None, vec![])]);
}

#[test]
fn unexpected_rulings_change_nothing() {
    let (mut world, job, _) = start(5, "2of3", &[0, 1, 0]);
    let unknown = world.order(1, "single".parse().unwrap()).payload.id();
    let ruled = |job, task, outcome| Input::Ruled { job, task: TaskIndex(task), outcome };
    let refused =
        |job, task| Input::DisputeRefused { job, task: TaskIndex(task), reason: "no".into() };
    let useless = |world: &mut World| {
        let before = world.work.job(&job).cloned();
        let events = world.events.len();
        for input in [
            ruled(unknown, 0, Some(truth(job))),
            ruled(unknown, 0, None),
            ruled(job, 7, Some(truth(job))),
            ruled(job, 7, None),
            refused(unknown, 0),
            refused(job, 0),
            refused(job, 7),
        ] {
            world.step(input);
        }
        assert_eq!(world.work.job(&job).cloned(), before);
        assert_eq!(world.events.len(), events);
    };
    useless(&mut world);
    world.step(ruled(job, 0, None));
    world.finish(job);
    useless(&mut world);
    for outcome in [Some(truth(job)), Some(outcome_of(job, TASK, 7).digest()), None] {
        world.step(ruled(job, 0, outcome));
    }
    world.check_end(job);
    world.store(job);
    world.step(ruled(job, 0, None));
    useless(&mut world);
    assert_eq!(rulings(&world).len(), 1);
}

#[test]
fn only_the_first_ruling_counts() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[0, 1, 0]);
    world.ledger.validators = Validators::Slow;
    let held = deliver_all_except_reveals(&mut world, &candidate_order[2..3]);
    world.rule(job, 0, Some(truth(job)));
    let before = world.work.job(&job).cloned();
    for outcome in [Some(truth(job)), None, Some(outcome_of(job, TASK, 1).digest())] {
        world.step(Input::Ruled { job, task: TASK, outcome });
    }
    world.step(Input::DisputeRefused { job, task: TASK, reason: "nothing new".into() });
    assert_eq!(world.work.job(&job).cloned(), before);
    world.messages.extend(held);
    world.finish(job);
    assert_eq!(executors(&world, job), set(&[candidate_order[0], candidate_order[2]]));
}

#[test]
fn a_verdict_on_a_dispute_of_another_home_is_remembered() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[0, 1, 0]);
    world.rule(job, 0, Some(truth(job)));
    assert_eq!(rulings(&world), []);
    world.finish(job);
    assert_eq!(
        executors(&world, job),
        set(&candidate_order[..1]),
        "no further node starts the task"
    );
    assert!(world.settled(job, 0).decided);
    assert_eq!(world.disputes.len(), 1, "the home files the claims");
    assert_eq!(rulings(&world), [(Some(truth(job)), vec![candidate_order[1]])]);

    let (mut world, job, candidate_order) = start(5, "2of3", &[1, 1]);
    world.rule(job, 0, Some(truth(job)));
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::Refuted));
    assert_eq!(
        claimants(&world.work.job(&job).unwrap().ruled()[0].claims),
        sorted(&candidate_order[..2])
    );

    let (mut world, job, candidate_order) = start(5, "2of3", &[]);
    world.rule(job, 0, Some(truth(job)));
    world.finish(job);
    assert_eq!(
        executors(&world, job),
        set(&candidate_order[..2]),
        "the verdict made no difference"
    );
    assert!(!world.settled(job, 0).decided);
    assert_eq!(world.work.job(&job).unwrap().ruled(), []);
}

#[test]
fn a_disputed_task_that_ends_before_the_ruling_keeps_the_conflicting_reveals() {
    for cancel in [false, true] {
        let (mut world, job, candidate_order) = start(5, "2of3", &[0, 1, 0]);
        world.ledger.validators = Validators::Slow;
        world.deliver_all();
        if cancel {
            world.step(Input::Cancel { job });
        }
        world.finish(job);
        assert_eq!(world.why(job, 0), Some(NotAgreed::Dissent));
        let dissent = world.work.job(&job).unwrap().dissent();
        assert_eq!(dissent.len(), candidate_order[..3].len());
        let before = world.work.job(&job).cloned();
        world.step(Input::Ruled { job, task: TASK, outcome: Some(truth(job)) });
        assert_eq!(world.work.job(&job).cloned(), before, "the ruling comes too late");
        world.store(job);
        assert_eq!(world.work.next_deadline(), None);
    }
}

#[test]
fn a_task_that_is_cancelled_after_its_verdict_keeps_the_verdict() {
    let (mut world, job, candidate_order) = start(5, "2of3", &[0, 1, 0]);
    world.ledger.validators = Validators::Slow;
    deliver_all_except_reveals(&mut world, &candidate_order[2..3]);
    world.rule(job, 0, Some(truth(job)));
    world.step(Input::Cancel { job });
    world.finish(job);
    assert_eq!(world.why(job, 0), Some(NotAgreed::Cancelled));
    let ruled = world.work.job(&job).unwrap().ruled();
    assert_eq!(claimants(&ruled[0].claims), sorted(&candidate_order[..2]));
}

/// Disconnects a node after it committed, and returns its reveals.
fn disconnect_after_commit(world: &mut World, node: PublicKey) -> Vec<Message> {
    let held = deliver_all_except_reveals(world, &[node]);
    world.disconnect(node);
    while world.up.values().all(|up| *up) || world.work.next_deadline().is_some() {
        let skipped = world.events.iter().any(
            |(_, event)| matches!(event, JobEvent::Skipped { node: other, .. } if *other == node),
        );
        if skipped {
            break;
        }
        world.tick();
    }
    held
}

#[test]
fn a_late_lie_of_a_lost_node_still_opens_a_dispute() {
    let mut tried = 0;
    for (owners, next) in [(5, 2), (6, 2)] {
        let (mut world, job, candidate_order) = start(owners, "2of3", &[0, 1, 0]);
        if candidate_order[1] == world.me() {
            continue;
        }
        tried += 1;
        let late = disconnect_after_commit(&mut world, candidate_order[1]);
        // Another node has replaced it and has not finished.
        late.into_iter().for_each(|message| world.deliver(message));
        assert_eq!(disputed_events(&world), 1);
        world.finish(job);
        assert_eq!(world.ledger.refuted(job, 0), set(&candidate_order[1..2]));
        assert!(
            executors(&world, job).is_superset(&set(&[candidate_order[0], candidate_order[next]]))
        );
        assert!(!executors(&world, job).contains(&candidate_order[1]));
        let refuted = Skip { node: candidate_order[1], reason: SkipReason::Refuted };
        assert!(world.settled(job, 0).skipped.contains(&refuted));
    }
    assert!(tried > 0);
}

#[test]
fn a_lost_node_counts_again_if_the_verdict_confirms_its_outcome() {
    let mut nonce = 0;
    let (mut world, job, candidate_order) = loop {
        let (mut world, _, _) = start(3 + nonce, "2of3", &[]);
        world.messages.clear();
        let job = world.submit(1, "2of3");
        let candidate_order = world.candidate_order(job, 0);
        if candidate_order[1] != world.me() {
            break (world, job, candidate_order);
        }
        nonce += 1;
    };
    world.ledger.validators = Validators::Slow;
    for (node, lie) in [(candidate_order[0], 1), (candidate_order[2], 2)] {
        world.workers.get_mut(&node).unwrap().behaviour = Behaviour::Liar(lie);
    }
    let late = disconnect_after_commit(&mut world, candidate_order[1]);
    world.deliver_all();
    late.into_iter().for_each(|message| world.deliver(message));
    world.deliver_all();
    world.rule(job, 0, Some(truth(job)));
    world.finish(job);
    let all = executors(&world, job);
    assert!(all.contains(&candidate_order[1]), "{all:?}");
    assert!(!all.contains(&candidate_order[0]) && !all.contains(&candidate_order[2]));
}

/// Runs a dispute to its end, with a restart after `restart` messages. Returns false if it ended
/// before that.
fn play(owners: usize, verification: &str, lies: &[u8], restart: usize) -> bool {
    let (mut world, job, candidate_order) = start(owners, verification, lies);
    let mut delivered = 0;
    while let Some(message) = world.messages.pop_front() {
        world.deliver(message);
        delivered += 1;
        if delivered == restart {
            world.restart();
            world.connect_all();
        }
    }
    world.finish(job);
    assert!(world.is_final(job, 0));
    assert_eq!(world.settled(job, 0).outcome, truth(job));
    assert_eq!(disputed_events(&world), 1);
    for (node, lie) in candidate_order.iter().zip(lies) {
        let named = world.ledger.refuted(job, 0).contains(node);
        assert_eq!(named, *lie > 0, "{lies:?}, restart after {restart} messages");
    }
    world.store(job);
    assert_eq!(world.work.next_deadline(), None);
    delivered >= restart
}

#[test]
fn a_restart_at_any_step_of_a_dispute_does_not_change_its_result() {
    for (owners, verification, lies) in [
        (4, "2of3", &[1, 0, 0][..]),
        (4, "2of3", &[0, 1, 1][..]),
        (3, "2of2", &[0, 1][..]),
        (6, "3of5", &[1, 0, 2, 0, 0][..]),
    ] {
        let steps = (1..).take_while(|at| play(owners, verification, lies, *at)).count();
        assert!(steps > 8, "{steps}");
    }
}
