//! Tests of the verdicts of validators on disputes.

use super::fixture::{World, lie, other_lie};
use crate::rerun;
use execution::{Engine, GuestInterface};
use identity::Digest;
use node_core::chain::Submit;
use protocol::{OutcomeDigest, Tx, port::Clock};
use std::sync::Arc;
use tokio::sync::mpsc;

/// The outcome in a single verdict with a single ruling.
fn found(sent: &[Tx]) -> Option<OutcomeDigest> {
    let [Tx::Verdict(verdicts)] = sent else { panic!("one verdict was expected: {sent:?}") };
    assert_eq!(verdicts.payload.rulings.len(), 1);
    verdicts.payload.rulings[0].outcome
}

/// Node 102 claims the right outcome, node 103 a wrong one, and the home disputes.
async fn disputed() -> (World, OutcomeDigest) {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let honest = world.honest(&order).await;
    world.block(vec![world.dispute(&order, &[(102, honest), (103, lie())])]).await;
    (world, honest)
}

#[tokio::test]
async fn a_validator_signs_its_outcome_and_repeats_the_same_verdict_after_a_restart() {
    let (world, honest) = disputed().await;
    let mut rerun = world.rerun(104);
    assert!(rerun.step().await.unwrap());
    assert!(!rerun.step().await.unwrap(), "a validator rules once");
    let sent = world.sent();
    assert_eq!(found(&sent), Some(honest));
    let mut restarted = world.rerun(104);
    while restarted.step().await.unwrap() {}
    assert_eq!(world.sent(), sent, "the same bytes");
    world.block(sent).await;
    let mut restarted = world.rerun(104);
    assert!(!restarted.step().await.unwrap(), "the ledger has the ruling of this node");
    assert_eq!(world.sent(), []);
}

#[tokio::test]
async fn a_verdict_is_submitted_again_until_the_ledger_has_it() {
    let (world, _) = disputed().await;
    let mut rerun = world.rerun(104);
    while rerun.step().await.unwrap() {}
    let sent = world.sent();
    rerun.step().await.unwrap();
    assert_eq!(world.sent(), [], "not yet submitted again");
    let wake = rerun.next_wake().expect("it is submitted again even without a new block");
    world.clock.set(wake);
    rerun.step().await.unwrap();
    assert_eq!(world.sent(), sent);
    world.block(sent).await;
    world.clock.set(wake.after_ms(60_000));
    rerun.step().await.unwrap();
    assert_eq!((world.sent(), rerun.next_wake()), (Vec::new(), None));
}

#[tokio::test]
async fn a_node_that_is_not_a_validator_does_not_rule() {
    let (world, _) = disputed().await;
    assert!(!world.rerun(105).step().await.unwrap());
    assert_eq!(world.sent(), []);
}

#[tokio::test]
async fn a_validator_looks_for_missing_inputs_until_a_third_of_the_time_is_left() {
    let world = World::new().await;
    let order = world.order();
    world.block(vec![world.dispute(&order, &[(102, lie()), (103, other_lie())])]).await;
    let deadline = world.chain.ledger().disputes().next().unwrap().deadline;
    let mut rerun = world.rerun(104);
    let mut tried = 0;
    while world.chain.ledger().params().verdict_ms / 3 <= deadline.since_ms(world.clock.now()) {
        while rerun.step().await.unwrap() {
            tried += 1;
        }
        assert_eq!(world.sent(), [], "the validator has not ruled yet");
        world.clock.set(rerun.next_wake().expect("the task is tried again"));
    }
    assert!(tried > 1, "{tried}");
    while rerun.step().await.unwrap() {}
    assert_eq!(found(&world.sent()), None);
}

#[tokio::test]
async fn a_validator_rules_when_missing_inputs_arrive_later() {
    let world = World::new().await;
    let order = world.order();
    world.block(vec![world.dispute(&order, &[(102, lie()), (103, other_lie())])]).await;
    let mut rerun = world.rerun(104);
    while rerun.step().await.unwrap() {}
    world.store_inputs().await;
    world.clock.set(rerun.next_wake().expect("the task is tried again"));
    while rerun.step().await.unwrap() {}
    assert_eq!(found(&world.sent()), Some(world.honest(&order).await));
}

#[tokio::test]
async fn a_validator_rules_on_orders_for_every_released_engine() {
    for interface in [GuestInterface::V3, GuestInterface::V4, GuestInterface::V5] {
        let world = World::new().await;
        world.store_inputs().await;
        let order = world.order_for(Engine::fingerprint_with(interface));
        let honest = world.honest(&order).await;
        world.block(vec![world.dispute(&order, &[(102, honest), (103, lie())])]).await;
        let mut rerun = world.rerun(104);
        while rerun.step().await.unwrap() {}
        assert_eq!(found(&world.sent()), Some(honest), "{interface:?}");
    }
}

#[tokio::test]
async fn a_validator_with_another_engine_rules_without_an_outcome_at_once() {
    let world = World::new().await;
    let order = world.order_for(Digest([3; 32]));
    world.block(vec![world.dispute(&order, &[(102, lie()), (103, other_lie())])]).await;
    let mut rerun = world.rerun(104);
    while rerun.step().await.unwrap() {}
    assert_eq!(found(&world.sent()), None);
}

#[tokio::test]
async fn a_running_validator_rules_on_new_disputes() {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let honest = world.honest(&order).await;
    let (sender, mut submitted) = mpsc::channel(8);
    let submit: Submit = Arc::new(move |tx| {
        let sender = sender.clone();
        Box::pin(async move { sender.send(tx).await.map_err(|error| error.to_string()) })
    });
    let disputing = async {
        world.block(vec![world.dispute(&order, &[(102, honest), (103, lie())])]).await;
        submitted.recv().await.expect("the role submits a verdict")
    };
    tokio::select! {
        biased;
        ended = rerun::run(world.parts_with(104, submit)) => panic!("the role ended: {ended:?}"),
        tx = disputing => assert_eq!(found(&[tx]), Some(honest)),
    }
}
