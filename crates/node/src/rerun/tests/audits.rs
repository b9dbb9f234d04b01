//! Tests of audits.

use super::fixture::{TASK, World, lie};
use crate::api_service::jobs::witnesses::confirm;
use protocol::{Dispute, Tx};

#[tokio::test]
async fn an_auditor_that_finds_the_same_outcome_confirms_it_once() {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let honest = world.honest(&order).await;
    let auditor = world.audited(&order, honest).await;
    let mut rerun = world.rerun(auditor);
    assert!(rerun.step().await.unwrap());
    assert!(!rerun.step().await.unwrap());
    let sent = world.sent();
    let [Tx::Audit(audit)] = &sent[..] else { panic!("one audit was expected: {sent:?}") };
    assert_eq!((audit.payload.task, audit.payload.outcome), (TASK, honest));
    world.block(sent).await;
    assert_eq!(world.chain.ledger().audit_count(&order.payload.id()).audited, 1);
    assert!(!world.rerun(auditor).step().await.unwrap(), "the ledger has the audit of this node");
}

#[tokio::test]
async fn an_auditor_that_finds_another_outcome_disputes_the_agreement() {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let executors = world.candidates(&order);
    let auditor = world.audited(&order, lie()).await;
    assert!(!executors[..2].contains(&auditor));
    let mut rerun = world.rerun(auditor);
    while rerun.step().await.unwrap() {}
    let sent = world.sent();
    let [Tx::Dispute(dispute)] = &sent[..] else { panic!("a dispute was expected: {sent:?}") };
    let claimed = Dispute::check(dispute, world.chain.network()).unwrap();
    assert_eq!(claimed.executors.len(), 2);
    assert!(claimed.executors.values().all(|outcome| *outcome == lie()));
    let honest = world.honest(&order).await;
    assert_eq!(claimed.auditors.into_values().collect::<Vec<_>>(), [honest]);
    world.block(sent).await;
    assert!(world.chain.ledger().dispute(&order.payload.id(), TASK).unwrap().after_final);
}

#[tokio::test]
async fn a_node_that_was_not_drawn_audits_nothing() {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let auditor = world.audited(&order, lie()).await;
    for node in (101..=105).filter(|node| *node != auditor) {
        assert!(!world.rerun(node).step().await.unwrap(), "{node}");
    }
    assert_eq!(world.sent(), []);
}

#[tokio::test]
async fn an_auditor_gives_up_a_task_that_cannot_be_run() {
    let world = World::new().await;
    let order = world.order();
    let auditor = world.audited(&order, lie()).await;
    let mut rerun = world.rerun(auditor);
    let mut tried = 0;
    while rerun.step().await.unwrap() {
        tried += 1;
        let Some(wake) = rerun.next_wake() else { break };
        world.clock.set(wake);
    }
    assert_eq!((tried, world.sent()), (3, Vec::new()));
}

#[tokio::test]
async fn a_verdict_goes_before_an_audit() {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let auditor = world.audited(&order, lie()).await;
    assert_ne!(auditor, 105, "this test needs an auditor that is a validator");
    let mut filer = world.rerun(auditor);
    while filer.step().await.unwrap() {}
    let dispute = world.sent();
    world.block(dispute).await;
    // After a restart the node has to do both again.
    let mut rerun = world.rerun(auditor);
    assert!(rerun.step().await.unwrap());
    assert!(rerun.ruled.len() == 1 && rerun.audited.is_empty());
    while rerun.step().await.unwrap() {}
    assert_eq!(rerun.audited.len(), 1);
    let sent = world.sent();
    assert!(matches!(&sent[..], [Tx::Verdict(_)]), "the ledger has the dispute already: {sent:?}");
}

#[tokio::test]
async fn a_node_files_the_finding_of_witnesses_only_if_it_computes_the_same() {
    let world = World::new().await;
    let order = world.order();
    let dispute = Dispute::of(&world.agreed(&order, lie()), TASK);
    let refusal = confirm(&world.executor, &dispute, lie(), &[]).await.unwrap_err();
    assert!(refusal.message.contains("could not run"), "{refusal:?}");
    world.store_inputs().await;
    let refusal = confirm(&world.executor, &dispute, lie(), &[]).await.unwrap_err();
    assert!(refusal.message.contains("did not get"), "{refusal:?}");
    confirm(&world.executor, &dispute, world.honest(&order).await, &[]).await.unwrap();
}
